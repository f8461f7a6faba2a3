use super::{ConditionView, PodView, WorkloadView, condition, metadata};
use serde_json::{Value, json};

#[test]
fn views_of_values_that_are_not_objects_have_no_members() {
    for value in [Value::Null, json!("text"), json!([1]), json!({"metadata": 1, "spec": [], "status": "x"})] {
        assert_eq!(metadata(&value).name(), "");
        assert_eq!(metadata(&value).owners().count(), 0);
        assert!(!metadata(&value).is_terminating());
        assert!(!condition(&value, "Ready").exists());
        assert!(!PodView(&value).is_ready());
        assert_eq!(WorkloadView(&value).wanted_replicas(), 1);
    }
}

#[test]
fn absent_identifier_differs_from_empty_one() {
    let absent = json!({"metadata": {"ownerReferences": [{}]}, "status": {"conditions": [{}]}});
    assert!(!metadata(&absent).has_name(""));
    assert!(!metadata(&absent).has_uid(""));
    assert!(!metadata(&absent).is_owned_by(""));
    assert!(!condition(&absent, "").exists());

    let empty = json!({"metadata": {"name": "", "uid": ""}});
    assert!(metadata(&empty).has_name(""));
    assert_ne!(metadata(&empty).uid(), metadata(&absent).uid());
}

#[test]
fn condition_without_generation_observes_only_object_without_one() {
    assert!(ConditionView::ABSENT.observes(&json!({})));
    assert!(!ConditionView::ABSENT.observes(&json!({"metadata": {"generation": 1}})));
    assert!(!ConditionView(&json!({"observedGeneration": "1"})).observes(&json!({})));
}
