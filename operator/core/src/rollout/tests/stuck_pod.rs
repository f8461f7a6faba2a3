//! Which Pod of a StatefulSet may be deleted.

use super::*;

/// A StatefulSet whose Pods all had the template `good` once, and that wants `update`.
fn set(update: &str) -> Value {
    json!({
        "metadata": {"uid": "set", "generation": 2},
        "spec": {
            "selector": {"matchLabels": {"app": "db"}, "matchExpressions": [{"key": "tier", "operator": "In", "values": ["a", "b"]}]},
            "template": {"metadata": {"labels": {"app": "db", "tier": "a", "release": update}}},
        },
        "status": {
            "observedGeneration": 2, "currentRevision": "good", "updateRevision": update, "replicas": 3, "readyReplicas": 2,
            "updatedReplicas": 2,
        },
    })
}

/// `Ready` has had this status since `seconds` after the Pod's start.
fn pod(ordinal: u32, revision: &str, ready: &str, seconds: u64) -> Value {
    let time = |seconds| informer_core::__private::wire::rfc3339(1_000 + seconds);
    json!({
        "metadata": {
            "name": format!("db-{ordinal}"), "labels": {"controller-revision-hash": revision},
            "ownerReferences": [{"controller": true, "uid": "set"}],
        },
        "status": {"startTime": time(0), "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": time(seconds)}]},
    })
}

fn with(mut object: Value, patch: Value) -> Value {
    merge(&mut object, &patch);
    object
}

fn stuck<'a>(set: &Value, pods: &'a [Value]) -> Option<&'a str> {
    StuckPod::find(set, pods).map(|(pod, _)| text(&pod["metadata"]["name"]))
}

#[test]
fn last_unready_pod_of_a_superseded_template_is_stuck() {
    assert_eq!(stuck_pod_selector(&set("good")).unwrap(), "app=db,tier in (a,b)");
    let pods = [pod(0, "bad", "False", 0), pod(1, "bad", "False", 60), pod(2, "bad", "True", 5)];
    assert_eq!(stuck(&set("good"), &pods), Some("db-1"));
    assert_eq!(stuck(&set("bad"), &pods), None);
}

#[test]
fn pod_of_the_last_good_template_is_stuck_only_if_it_was_never_ready_or_keeps_crashing() {
    let unscheduled = with(pod(0, "good", "False", 0), json!({"status": null}));
    assert_eq!(stuck(&set("new"), &[unscheduled]), Some("db-0"));
    assert_eq!(stuck(&set("new"), &[pod(0, "good", "False", 1)]), Some("db-0"));
    assert_eq!(stuck(&set("new"), &[pod(0, "good", "False", 60)]), None);
    let crashing = json!({"status": {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}});
    assert_eq!(stuck(&set("new"), &[with(pod(0, "good", "False", 60), crashing)]), Some("db-0"));
}

#[test]
fn starting_pod_does_not_get_a_template_whose_pod_is_not_ready() {
    assert_eq!(stuck(&set("new"), &[pod(0, "good", "False", 0), pod(2, "new", "False", 0)]), None);
}

#[test]
fn no_pod_is_stuck_unless_its_set_is_about_to_replace_it() {
    let bad = pod(2, "bad", "False", 0);
    for patch in [
        json!({"metadata": {"generation": 3}}),
        json!({"metadata": {"uid": "other"}}),
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
        json!({"spec": {"updateStrategy": {"type": "OnDelete"}}}),
        json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 3}}}}),
        json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": 1}}, "ordinals": {"start": 2}}}),
    ] {
        assert_eq!(stuck(&with(set("good"), patch.clone()), core::slice::from_ref(&bad)), None, "{patch}");
    }
    let terminating =
        with(pod(1, "good", "True", 5), json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}));
    assert_eq!(stuck(&set("good"), &[terminating, bad]), None);
}
