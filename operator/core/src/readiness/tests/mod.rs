mod custom;
mod fixtures;
mod schema;
mod settling;

use super::memory::Judgement;
use super::*;
use crate::json::text;
use alloc::string::ToString;
use serde_json::json;

/// The reason, with `!` if it is a failure. The object's generation is 2.
fn judge(kind: &str, spec: Value, status: Value) -> String {
    let (api_version, kind) = kind.rsplit_once('/').unwrap();
    let object =
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"generation": 2}, "spec": spec, "status": status});
    let readiness = Readiness::of(&object);
    assert_eq!(readiness.is_ready(), readiness.message().is_empty(), "{object}");
    let (group, _) = api_version.split_once('/').unwrap_or_default();
    let mut masked = Judge::of_kind(group, kind).fields().to_value(&object).unwrap();
    masked["apiVersion"] = api_version.into();
    masked["kind"] = kind.into();
    assert_eq!(Readiness::of(&masked), readiness, "the mask lacks a field of {object}");
    format!("{}{}", readiness.reason(), if readiness.is_failed() { "!" } else { "" })
}

fn counts(existing: i64, updated: i64, available: i64) -> Value {
    json!({"observedGeneration": 2, "replicas": existing, "updatedReplicas": updated, "availableReplicas": available})
}

fn with_condition(mut status: Value, name: &str, value: &str, reason: &str) -> Value {
    status["conditions"] = json!([{"type": name, "status": value, "reason": reason}]);
    status
}

#[test]
fn deployment_is_ready_only_when_no_old_pod_is_left() {
    let two = json!({"replicas": 2});
    let timed_out = with_condition(counts(3, 1, 2), "Progressing", "False", "ProgressDeadlineExceeded");
    let mut timed_out_earlier = timed_out.clone();
    timed_out_earlier["observedGeneration"] = json!(1);
    for (spec, status, expected) in [
        (&two, counts(2, 2, 2), "Ready"),
        (&json!({"replicas": 0}), json!({"observedGeneration": 2}), "Ready"),
        (&json!({"replicas": 0}), Value::Null, "NotObserved"),
        (&two, with_condition(counts(3, 1, 2), "Available", "True", ""), "Updating"),
        (&two, with_condition(counts(2, 0, 2), "Progressing", "True", "NewReplicaSetAvailable"), "Updating"),
        (&two, counts(3, 2, 2), "Updating"),
        (&two, counts(2, 2, 1), "Unavailable"),
        (&two, with_condition(counts(0, 0, 0), "ReplicaFailure", "True", "FailedCreate"), "ReplicaFailure"),
        (&two, timed_out, "ProgressDeadlineExceeded!"),
        (&two, timed_out_earlier, "NotObserved"),
        (&json!({"replicas": 2, "paused": true}), counts(2, 0, 2), "Paused"),
        (&json!({"replicas": 2, "paused": true}), counts(2, 2, 2), "Ready"),
    ] {
        assert_eq!(judge("apps/v1/Deployment", spec.clone(), status.clone()), expected, "{spec} {status}");
    }
}

#[test]
fn stateful_set_counts_pods_and_ignores_revisions() {
    let strategy = |strategy: Value| json!({"replicas": 3, "updateStrategy": strategy});
    let on_delete = strategy(json!({"type": "OnDelete"}));
    let partitioned = strategy(json!({"rollingUpdate": {"partition": 2}}));
    let mut replaced = counts(3, 3, 3);
    replaced["currentRevision"] = json!("old");
    replaced["updateRevision"] = json!("new");
    for (spec, status, expected) in [
        (&on_delete, counts(3, 2, 3), "Updating"),
        (&on_delete, replaced, "Ready"),
        (&partitioned, counts(3, 1, 3), "Ready"),
        (&partitioned, counts(3, 0, 3), "Updating"),
        (&partitioned, counts(3, 1, 2), "Unavailable"),
        (&partitioned, counts(4, 2, 4), "Updating"),
    ] {
        assert_eq!(judge("apps/v1/StatefulSet", spec.clone(), status.clone()), expected, "{spec} {status}");
    }
}

#[test]
fn other_built_in_kinds_follow_their_own_rules() {
    let condition = |name, value| with_condition(json!({}), name, value, "");
    let scheduled = |updated, available| json!({"observedGeneration": 2, "desiredNumberScheduled": 2, "updatedNumberScheduled": updated, "numberAvailable": available});
    let definition = "apiextensions.k8s.io/v1/CustomResourceDefinition";
    for (kind, status, expected) in [
        ("apps/v1/DaemonSet", scheduled(2, 2), "Ready"),
        ("apps/v1/DaemonSet", scheduled(1, 2), "Updating"),
        ("apps/v1/DaemonSet", scheduled(2, 1), "Unavailable"),
        ("batch/v1/Job", json!({"active": 1}), "Running"),
        ("batch/v1/Job", condition("Complete", "True"), "Ready"),
        ("batch/v1/Job", condition("Failed", "True"), "JobFailed!"),
        ("v1/Pod", condition("Ready", "True"), "Ready"),
        ("v1/Pod", condition("Ready", "False"), "NotReady"),
        ("v1/Pod", json!({"phase": "Succeeded"}), "Ready"),
        ("v1/Pod", json!({"phase": "Failed"}), "PodFailed!"),
        ("v1/PersistentVolumeClaim", json!({"phase": "Pending"}), "NotBound"),
        ("v1/PersistentVolumeClaim", json!({"phase": "Bound"}), "Ready"),
        ("v1/PersistentVolumeClaim", json!({"phase": "Lost"}), "VolumeLost!"),
        ("v1/Service", json!({}), "NoAddress"),
        ("v1/Service", json!({"loadBalancer": {"ingress": [{"hostname": "a"}]}}), "Ready"),
        (definition, json!({}), "NotEstablished"),
        (definition, condition("Established", "True"), "Ready"),
        (definition, condition("NamesAccepted", "False"), "NamesNotAccepted!"),
        ("rbac.authorization.k8s.io/v1/Role", Value::Null, "Ready"),
        ("policy/v1/PodDisruptionBudget", json!({"observedGeneration": 1}), "NotObserved"),
    ] {
        assert_eq!(judge(kind, json!({"type": "LoadBalancer"}), status.clone()), expected, "{kind} {status}");
    }
    assert_eq!(judge("v1/Service", json!({"type": "ClusterIP"}), Value::Null), "Ready");
}

#[test]
fn custom_resource_needs_a_current_ready_condition() {
    let condition = |name: &str, value: &str, generation: Value| json!({"type": name, "status": value, "observedGeneration": generation});
    let ready = condition("Ready", "True", Value::Null);
    for (status, expected) in [
        (Value::Null, "NoReadyCondition"),
        (json!({"conditions": [ready]}), "Ready"),
        (json!({"conditions": [ready], "observedGeneration": 1}), "NotObserved"),
        (json!({"conditions": [ready], "observedGeneration": "1"}), "NotObserved"),
        (json!({"conditions": [ready], "observedGeneration": "5f8a"}), "Ready"),
        (json!({"conditions": [condition("Ready", "True", json!(1))]}), "NotObserved"),
        (json!({"conditions": [condition("Ready", "Unknown", json!(2))]}), "NotReady"),
        (json!({"conditions": [ready, condition("Reconciling", "True", json!(2))]}), "Reconciling"),
        (json!({"conditions": [ready, condition("Stalled", "True", json!(2))]}), "Stalled!"),
        (json!({"conditions": [ready, condition("Stalled", "True", json!(1))]}), "Ready"),
    ] {
        assert_eq!(judge("example.com/v1/Deployment", Value::Null, status.clone()), expected, "{status}");
    }
}

#[test]
fn terminating_pods_keep_a_workload_in_progress() {
    for kind in ["apps/v1/Deployment", "apps/v1/ReplicaSet"] {
        for (terminating, expected) in [(0, "Ready"), (1, "Updating")] {
            let mut status = counts(1, 1, 1);
            status["terminatingReplicas"] = json!(terminating);
            assert_eq!(judge(kind, json!({}), status), expected, "{kind}");
        }
    }
}

#[test]
fn replica_set_and_api_service_must_be_available() {
    let api_service = "apiregistration.k8s.io/v1/APIService";
    for (kind, status, expected) in [
        ("apps/v1/ReplicaSet", Value::Null, "NotObserved"),
        ("apps/v1/ReplicaSet", counts(2, 0, 1), "Unavailable"),
        ("apps/v1/ReplicaSet", counts(3, 0, 3), "Updating"),
        ("apps/v1/ReplicaSet", with_condition(counts(0, 0, 0), "ReplicaFailure", "True", ""), "ReplicaFailure"),
        ("v1/ReplicationController", counts(2, 0, 2), "Ready"),
        (api_service, Value::Null, "Unavailable"),
        (api_service, with_condition(json!({}), "Available", "True", ""), "Ready"),
    ] {
        assert_eq!(judge(kind, json!({"replicas": 2}), status.clone()), expected, "{kind} {status}");
    }
}

#[test]
fn claim_is_ready_only_with_the_requested_capacity() {
    let state = |state: &str| json!({"allocatedResourceStatuses": {"storage": state}});
    let mut lowered = state("ControllerResizeInfeasible");
    lowered["allocatedResources"] = json!({"storage": "9Ti"});
    for (capacity, mut status, expected) in [
        ("2048Mi", json!({}), "Ready"),
        ("3G", json!({}), "Ready"),
        ("2G", json!({}), "Resizing"),
        ("1Gi", state("ControllerResizeInProgress"), "Resizing"),
        ("1Gi", with_condition(json!({}), "FileSystemResizePending", "True", ""), "Resizing"),
        ("1Gi", state("NodeResizeInfeasible"), "ResizeFailed!"),
        ("1Gi", state("ControllerResizeFailed"), "ResizeFailed!"),
        ("1Gi", with_condition(json!({}), "ControllerResizeError", "True", ""), "ResizeFailed!"),
        ("1Gi", lowered, "NotObserved"),
        ("2Gi", json!({"modifyVolumeStatus": {"status": "InProgress"}}), "Modifying"),
        ("2Gi", json!({"modifyVolumeStatus": {"status": "Infeasible"}}), "ModifyFailed!"),
    ] {
        status["phase"] = json!("Bound");
        status["capacity"] = json!({"storage": capacity});
        let spec = json!({"resources": {"requests": {"storage": "2Gi"}}});
        assert_eq!(judge("v1/PersistentVolumeClaim", spec, status.clone()), expected, "{status}");
    }
}

#[test]
fn load_balancer_with_external_ips_is_ready() {
    assert_eq!(
        judge("v1/Service", json!({"type": "LoadBalancer", "externalIPs": ["192.0.2.1"]}), Value::Null),
        "Ready"
    );
}

#[test]
fn own_rule_is_not_asked_about_an_outdated_or_terminating_child() {
    let resource = Resource::namespaced("example.com", "v1", "things", "Thing");
    let rule: ReadinessRule = Arc::new(|object| Readiness::failed("Own", text(&object["kind"])));
    let reason = |metadata: Value| {
        let object = json!({"metadata": metadata, "status": {"observedGeneration": 1}});
        let readiness = Judge::new(&resource, Some(&rule), None).examine(&object).into_readiness();
        format!("{} {readiness}", readiness.reason())
    };
    assert_eq!(reason(json!({"generation": 1})), "Own Thing");
    assert!(reason(json!({"generation": 2})).starts_with("NotObserved"));
    assert!(reason(json!({"deletionTimestamp": "now"})).starts_with("Terminating"));
}

#[test]
fn child_elsewhere_is_named_with_its_namespace() {
    let secrets = Resource::namespaced("", "v1", "secrets", "Secret");
    let mut all = CombinedReadiness::default();
    all.add(&Key::new("home", "parent"), &secrets, &Key::new("other", "copy"), &Readiness::failed("A", "a"));
    assert_eq!(all.finish().message(), "Secret other/copy: a");
}

#[test]
fn first_failure_outranks_progress_in_the_condition() {
    let resource = Resource::namespaced("batch", "v1", "jobs", "Job");
    let mut all = CombinedReadiness::default();
    let children = [
        Readiness::ready(),
        Readiness::in_progress("A", "a"),
        Readiness::failed("B", "b"),
        Readiness::failed("C", "c"),
    ];
    for (index, child) in children.iter().enumerate() {
        all.add(&Key::new("ns", "parent"), &resource, &Key::new("ns", &index.to_string()), child);
    }
    assert_eq!(Condition::from(all.finish()), Condition::new("Ready", false, "B", "Job 2: b"));
    assert_eq!(Readiness::failed("Long", "é".repeat(2_000)).message().chars().count(), 1_000);
}
