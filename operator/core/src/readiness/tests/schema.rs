//! What a kind's schema adds, and when it is requested.

use super::*;
use informer_core::time::{Duration, Time};

const THINGS: Resource = Resource::namespaced("example.com", "v1", "things", "Thing");

fn at(seconds: u64) -> Time {
    Time::from_millis(seconds * 1_000)
}

fn conclude(memory: &mut ReadinessMemory, status: Value) -> Judgement {
    let finding = Judge::new(&THINGS, None, Some("us")).examine(&json!({"status": status}));
    memory.conclude(&Key::new("ns", "a"), finding, Clocks { now: Time::ZERO, unix: Duration::ZERO })
}

#[test]
fn schema_shows_what_a_status_can_say() {
    let with_status = |status: Value| json!({"properties": {"status": status}});
    for (mut schema, expected) in [
        (json!({"properties": {"spec": {}}}), StatusSchema::Absent),
        (with_status(json!({"type": "object"})), StatusSchema::Absent),
        (with_status(json!({"type": "object", "properties": {"phase": {}}})), StatusSchema::Opaque),
        (with_status(json!({"type": "string"})), StatusSchema::Opaque),
        (with_status(json!({"type": "object", "properties": {"conditions": {}}})), StatusSchema::Informative),
        (with_status(json!({"type": "object", "additionalProperties": true})), StatusSchema::Informative),
        (with_status(json!({"allOf": [{"$ref": "#/elsewhere"}]})), StatusSchema::Informative),
        (json!({"properties": {}, "x-kubernetes-preserve-unknown-fields": true}), StatusSchema::Informative),
        (json!({"type": "object"}), StatusSchema::Informative),
    ] {
        schema["x-kubernetes-group-version-kind"] = json!([{"group": "example.com", "version": "v1", "kind": "Thing"}]);
        let document = json!({"components": {"schemas": {"a.v1.Thing": {}, "com.example.v1.Thing": schema}}});
        assert_eq!(StatusSchema::read(document.to_string().as_bytes(), &THINGS), Some(expected), "{schema}");
    }
    assert_eq!(StatusSchema::read(br#"{"components": {"schemas": {}}}"#, &THINGS), None);
    assert_eq!(StatusSchema::read(b"", &THINGS), None);
}

#[test]
fn silent_child_is_ready_only_if_its_schema_has_no_status() {
    for (schema, status, expected) in [
        (Some(StatusSchema::Absent), Value::Null, "Ready"),
        (Some(StatusSchema::Absent), json!({"phase": "New"}), "NoReadyCondition"),
        (Some(StatusSchema::Opaque), Value::Null, "NoReadinessRule"),
        (Some(StatusSchema::Informative), Value::Null, "NoReadyCondition"),
        (None, Value::Null, "NoReadyCondition"),
    ] {
        let mut memory = ReadinessMemory::default();
        memory.schema_read(schema, Time::ZERO);
        let Judgement { readiness, recheck_after } = conclude(&mut memory, status);
        assert_eq!(readiness.reason(), expected);
        assert_eq!(readiness.message().contains("ready_when"), !readiness.is_ready());
        assert_eq!(recheck_after.is_some(), schema.is_none());
    }
}

#[test]
fn schema_is_retried_with_backoff_and_renewed_only_while_it_decides() {
    let mut memory = ReadinessMemory::default();
    let mut now = 0;
    for delay in [1, 2, 4] {
        assert!(memory.is_schema_due(at(now)));
        memory.schema_read(None, at(now));
        now += delay;
        assert!(!memory.is_schema_due(at(now - 1)));
    }
    memory.schema_read(Some(StatusSchema::Absent), at(now));
    assert!(!memory.is_schema_due(at(1_000)));
    conclude(&mut memory, Value::Null);
    assert!(!memory.is_schema_due(at(now + 299)) && memory.is_schema_due(at(now + 300)));
    memory.schema_read(None, at(1_000));
    assert!(conclude(&mut memory, Value::Null).readiness.is_ready());
}
