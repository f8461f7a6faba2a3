use super::*;
use alloc::vec;
use alloc::vec::Vec;
use informer_core::object::Condition;
use serde_json::{Value, json};

fn object(status: Value, owned: Value) -> Value {
    let entries = [json!({"manager": "other", "fieldsV1": {"f:status": owned}})];
    json!({"metadata": {"generation": 3, "resourceVersion": "7", "managedFields": entries}, "status": status})
}

fn untracked(status: Value) -> Value {
    json!({"metadata": {"generation": 2, "resourceVersion": "7"}, "status": status})
}

fn write(fields: Value, conditions: Vec<Condition>) -> StatusWrite {
    StatusWrite::new(StatusUpdate::new(fields, conditions, Some(2), "c"), "now".into())
}

/// The status in the merge patch; null if there is none.
fn patch(write: StatusWrite, live: &Value) -> Value {
    let Some(mut patch) = write.patch(live) else { return Value::Null };
    assert_eq!(patch["metadata"], json!({"resourceVersion": "7"}));
    patch["status"].take()
}

#[test]
fn status_patch_has_only_the_stated_fields_that_differ() {
    let status = json!({"observedGeneration": 2, "same": 1, "changed": 1, "removed": 1, "omitted": 1});
    let live = object(status, Value::Null);
    let fields = json!({"same": 1, "changed": 2, "removed": null, "absent": null});
    assert_eq!(patch(write(fields, vec![]), &live), json!({"changed": 2, "removed": null}));
    assert_eq!(patch(write(json!({}), vec![]), &live), Value::Null);
}

#[test]
fn status_observed_generation_only_rises_unless_it_is_impossible() {
    for (stored, is_written) in [(None, true), (Some(1), true), (Some(2), false), (Some(3), false), (Some(4), true)] {
        let live = object(json!({"observedGeneration": stored}), Value::Null);
        let expected = if is_written { json!({"observedGeneration": 2}) } else { Value::Null };
        assert_eq!(patch(write(json!({}), vec![]), &live), expected);
    }
}

#[test]
fn status_observed_generation_can_be_left_to_another_controller() {
    let mut write = write(json!({"n": 1}), vec![]);
    write.update.writes_generation = false;
    let live = object(json!({"observedGeneration": 1}), Value::Null);
    assert_eq!(patch(write, &live), json!({"n": 1}));
}

#[test]
fn status_transition_time_changes_only_with_the_conditions_status() {
    let stored = json!({"type": "Ready", "status": "True", "reason": "A", "observedGeneration": 2, "lastTransitionTime": "then"});
    let live = untracked(json!({"observedGeneration": 2, "conditions": [{"type": "Other", "extra": 1}, stored]}));
    let set = |status, reason| write(json!({}), vec![Condition::new("Ready", status, reason, "")]);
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
    let live = untracked(json!({"observedGeneration": 2, "conditions": [{"type": "A"}, {"type": "B"}]}));
    let patch = |conditions| patch(write(json!({}), conditions), &live);
    let set_a = || Condition::new("A", true, "", "");
    assert_eq!(patch(vec![set_a(), Condition::absent("A")]), json!({"conditions": [{"type": "B"}]}));
    assert_eq!(patch(vec![Condition::absent("A"), set_a()])["conditions"][0]["status"], "True");
    assert_eq!(patch(vec![Condition::absent("A"), Condition::absent("B")]), json!({"conditions": null}));
    assert_eq!(patch(vec![Condition::absent("C")]), Value::Null);
}

#[test]
fn status_is_read_if_the_cached_type_may_hide_a_condition_to_remove() {
    let is_settled = |cached: Value| write(json!({}), vec![Condition::absent("A")]).is_settled(&cached);
    let status = || json!({"observedGeneration": 2});
    assert!(is_settled(object(status(), Value::Null)));
    assert!(!is_settled(object(status(), json!({"f:conditions": {}}))));
    assert!(!is_settled(untracked(status())));
    assert!(is_settled(untracked(json!({"observedGeneration": 2, "conditions": [{"type": "B"}]}))));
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
