use super::*;
use crate::object::Condition;
use alloc::vec;
use alloc::vec::Vec;
use serde_json::{Value, json};

fn object(status: Value, ours: Value, others: Value) -> Value {
    let entries = [("c-status", ours), ("other", others)]
        .map(|(name, set)| json!({"manager": name, "fieldsV1": {"f:status": set}}));
    json!({"metadata": {"generation": 3, "resourceVersion": "7", "managedFields": entries}, "status": status})
}

fn untracked(status: Value) -> Value {
    json!({"metadata": {"generation": 2, "resourceVersion": "7"}, "status": status})
}

fn update(fields: Value, conditions: Vec<Condition>) -> StatusUpdate {
    StatusUpdate::new(&fields, conditions, Some(2), "c").unwrap()
}

/// The first call of a process.
fn write(fields: Value, conditions: Vec<Condition>, cached: &Value) -> StatusWrite {
    StatusWrite::new(update(fields, conditions), None, cached, "now".into())
}

/// The status in the merge patch; null if there is none.
fn patch(mut write: StatusWrite, live: &Value) -> Value {
    match write.next(live, StatusSource::Apply) {
        StatusStep::Done => Value::Null,
        StatusStep::Patch(mut patch) => {
            assert_eq!(patch["metadata"], json!({"resourceVersion": "7"}));
            patch["status"].take()
        }
        StatusStep::Apply(apply) => panic!("a second apply: {apply}"),
    }
}

/// The status in the apply; null if there is none.
fn apply(mut write: StatusWrite, live: &Value) -> Value {
    if let StatusStep::Apply(mut apply) = write.next(live, StatusSource::Read) {
        apply["status"].take()
    } else {
        Value::Null
    }
}

#[test]
fn status_removes_only_the_fields_that_this_controller_owns() {
    let status = json!({
        "observedGeneration": 3, "old": 1, "theirs": 1, "n": 1, "both": 1, "list": [{"k": 1}],
        "shared": {"a": 1, "b": 1}, "atomic": {"a": 1, "b": 1},
    });
    let ours = json!({
        "f:old": {}, "f:both": {}, "f:shared": {".": {}, "f:a": {}}, "f:atomic": {}, "f:list": {}, "f:conditions": {},
        "f:notStored": {},
    });
    let others = json!({"f:theirs": {}, "f:both": {}, "f:shared": {"f:b": {}}, "f:list": {"k:{\"k\":1}": {}}});
    let live = object(status, ours, others);
    let fields = json!({"n": 1.0, "atomic": {"a": 1}, "absent": null});
    let expected = json!({"old": null, "both": null, "shared": {"a": null}, "atomic": {"b": null}});
    assert_eq!(patch(write(fields, vec![], &live), &live), expected);
    assert_eq!(patch(write(Value::Null, vec![], &live), &live), Value::Null);
}

#[test]
fn status_ownership_apply_has_the_stored_values_of_stated_and_dropped_fields() {
    let status =
        json!({"observedGeneration": 1, "same": 1, "changed": 1, "dropped": 1, "theirs": 1, "map": {"a": 1, "b": 1}});
    let others = json!({"f:same": {}, "f:changed": {}, "f:theirs": {}, "f:map": {"f:a": {}, "f:b": {}}});
    let live = object(status, json!({"f:dropped": {}}), others);
    let fields = json!({"same": 1, "changed": 2, "new": 1, "map": {"a": 1}});
    assert_eq!(
        apply(write(fields, vec![], &live), &live),
        json!({"same": 1, "changed": 1, "dropped": 1, "map": {"a": 1}})
    );
}

#[test]
fn status_gets_no_ownership_apply_after_a_restart_unless_it_was_never_ours() {
    let status = json!({"observedGeneration": 2, "error": "x"});
    let legacy = json!({"f:error": {}});
    let fields = json!({"error": "x"});
    for live in [object(status.clone(), json!({"f:observedGeneration": {}}), legacy.clone()), untracked(status.clone())]
    {
        assert!(write(fields.clone(), vec![], &live).is_settled(&live));
        assert_eq!(write(fields.clone(), vec![], &live).next(&live, StatusSource::Read), StatusStep::Done);

        let stated = write(fields.clone(), vec![], &live).stated_fields();
        let dropped = StatusWrite::new(update(json!({}), vec![]), stated.as_ref(), &live, "now".into());
        assert!(!dropped.is_settled(&live));
        assert_eq!(patch(dropped, &live), json!({"error": null}));
    }
    let restored = object(status, Value::Null, legacy);
    assert!(!write(fields.clone(), vec![], &restored).is_settled(&restored));
    assert_eq!(apply(write(fields.clone(), vec![], &restored), &restored), fields);
}

#[test]
fn status_without_any_record_loses_map_keys_only_after_a_change_of_the_spec() {
    for (observed, expected) in [(None, Value::Null), (Some(2), Value::Null), (Some(1), json!({"b": null}))] {
        let live = untracked(json!({"observedGeneration": observed, "theirs": 1, "map": {"a": 1, "b": 1}}));
        let patch = patch(write(json!({"map": {"a": 1}}), vec![], &live), &live);
        assert_eq!(patch["map"], expected);
        assert_eq!(patch.get("theirs"), None);
    }
}

#[test]
fn status_observed_generation_only_rises_unless_it_is_impossible() {
    for (stored, is_written) in [(None, true), (Some(1), true), (Some(2), false), (Some(3), false), (Some(4), true)] {
        let live = object(json!({"observedGeneration": stored}), Value::Null, Value::Null);
        let expected = if is_written { json!({"observedGeneration": 2}) } else { Value::Null };
        assert_eq!(patch(write(json!({}), vec![], &live), &live), expected);
    }
}

#[test]
fn status_observed_generation_can_be_left_to_another_controller() {
    let update = StatusUpdate { writes_generation: false, ..update(json!({"n": 1}), vec![]) };
    let live = object(json!({"observedGeneration": 1}), Value::Null, Value::Null);
    assert_eq!(patch(StatusWrite::new(update, None, &live, "now".into()), &live), json!({"n": 1}));
}

#[test]
fn status_transition_time_changes_only_with_the_conditions_status() {
    let stored = json!({"type": "Ready", "status": "True", "reason": "A", "observedGeneration": 2, "lastTransitionTime": "then"});
    let live = object(json!({"conditions": [{"type": "Other", "extra": 1}, stored]}), json!({}), Value::Null);
    let set = |status, reason| write(Value::Null, vec![Condition::new("Ready", status, reason, "")], &live);
    assert!(set(true, "A").is_settled(&live));
    for (status, time) in [(true, "then"), (false, "now")] {
        assert!(!set(status, "B").is_settled(&live));
        let list = &patch(set(status, "B"), &live)["conditions"];
        assert_eq!(list[0], live["status"]["conditions"][0]);
        assert_eq!(list[1]["lastTransitionTime"], time);
    }
}

#[test]
fn status_condition_is_removed_unless_a_later_one_sets_it() {
    let live = object(json!({"conditions": [{"type": "A"}, {"type": "B"}]}), json!({"f:conditions": {}}), Value::Null);
    let patch = |conditions| patch(write(Value::Null, conditions, &live), &live);
    let set_a = || Condition::new("A", true, "", "");
    assert_eq!(patch(vec![set_a(), Condition::absent("A")]), json!({"conditions": [{"type": "B"}]}));
    assert_eq!(patch(vec![Condition::absent("A"), set_a()])["conditions"][0]["status"], "True");
    assert_eq!(patch(vec![Condition::absent("A"), Condition::absent("B")]), json!({"conditions": null}));
    assert_eq!(patch(vec![Condition::absent("C")]), Value::Null);
}

#[test]
fn status_is_read_if_the_cached_type_may_hide_something_to_remove() {
    let is_settled = |cached: Value| write(json!({}), vec![Condition::absent("A")], &cached).is_settled(&cached);
    let status = || json!({"observedGeneration": 2});
    assert!(is_settled(object(status(), Value::Null, Value::Null)));
    assert!(!is_settled(object(status(), Value::Null, json!({"f:conditions": {}}))));
    assert!(!is_settled(object(status(), json!({"f:hidden": {}}), Value::Null)));
    assert!(!is_settled(untracked(status())));
    assert!(is_settled(untracked(json!({"observedGeneration": 2, "conditions": [{"type": "B"}]}))));
    assert!(!is_settled(untracked(json!({"observedGeneration": 2, "conditions": [{"type": "B"}], "whose": 1}))));
}

#[test]
fn status_rests_when_a_dropped_map_holds_only_others_keys() {
    let status = json!({"observedGeneration": 2, "outer": {"inner": {"theirs": 1}}});
    let ours = json!({"f:outer": {".": {}, "f:inner": {}}});
    let cached = object(status, ours, json!({"f:outer": {"f:inner": {"f:theirs": {}}}}));
    assert!(write(json!({}), vec![], &cached).is_settled(&cached));
}

#[test]
fn status_fields_must_be_an_object_without_conditions() {
    for fields in [json!(1), json!({"conditions": [{}]})] {
        assert!(StatusUpdate::new(&fields, vec![], None, "c").is_err());
    }
}

#[test]
fn edit_of_a_list_keeps_the_newer_values_in_its_other_items() {
    let volumes = |phases: &[(&str, &str)]| json!({"volumes": phases});
    let mut status = volumes(&[("a", "Running"), ("b", "Migrating")]);
    let mut report = StatusReport::default();
    report.fields(&status, json!({}));
    let seen = volumes(&[("a", "Running"), ("b", "Pending")]);
    report.edit(&seen, &volumes(&[("b", "Pending"), ("c", "Pending")])).unwrap();
    report.restore_unsaved(&mut status);
    assert_eq!(status, volumes(&[("b", "Migrating"), ("c", "Pending")]));
}
