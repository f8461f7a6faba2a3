//! The rules for custom resources.

use super::*;

/// A status from words such as `Ready=True` and `Synced=False@1`, where the number is the observed generation.
fn reporting(words: &str) -> Value {
    let condition = |word: &str| {
        let (word, generation) = word.split_once('@').unwrap_or((word, ""));
        let (name, status) = word.split_once('=').unwrap();
        json!({"type": name, "status": status, "observedGeneration": generation.parse::<i64>().ok()})
    };
    json!({"conditions": words.split_whitespace().map(condition).collect::<Value>()})
}

fn with(mut status: Value, more: Value) -> Value {
    crate::json::merge(&mut status, &more);
    status
}

#[test]
fn conventional_conditions_decide_for_any_kind() {
    for (status, expected) in [
        (reporting("Ready=True Synced=True"), "Ready"),
        (reporting("Ready=True Synced=False"), "NotSynced"),
        (reporting("Ready=True Synced=True@1"), "NotObserved"),
        (reporting("Ready=True@2 Healthy=False@1"), "Ready"),
        (reporting("Ready=True Degraded=True"), "Degraded"),
        (reporting("Synced=True"), "NoReadyCondition"),
        (reporting("Admitted=True"), "NoReadyCondition"),
        (reporting("Available=True"), "Ready"),
        (reporting("Available=True@1"), "NotObserved"),
        (reporting("Available=True Progressing=True"), "Progressing"),
        (reporting("Available=True Progressing=False"), "Ready"),
        (reporting("Accepted=True Programmed=Unknown"), "NotProgrammed"),
        (reporting("Accepted=False"), "NotAccepted!"),
        (reporting("Failed=True"), "Failed!"),
        (with(reporting("Available=True"), json!({"replicas": 3, "updatedReplicas": 2})), "Updating"),
        (with(reporting("Available=True"), json!({"readyReplicas": 2})), "Unavailable"),
        (with(reporting("Ready=True"), json!({"phase": "Upgrading"})), "NotReady"),
        (json!({"phase": "Running"}), "NoReadyCondition"),
        (json!({"readyToUse": true}), "Ready"),
        (json!({"ready": false}), "NotReady"),
        (json!({"conditionedStatus": reporting("Ready=True")}), "Ready"),
        (json!({"ingress": [reporting("Admitted=True")]}), "Ready"),
        (json!({"ancestors": [reporting("Accepted=True@2"), reporting("Accepted=True@1")]}), "NotObserved"),
        (json!({"conditions": "broken", "parents": [1]}), "NoReadyCondition"),
        (json!("broken"), "NoReadyCondition"),
    ] {
        assert_eq!(judge("example.com/v1/Thing", json!({"replicas": 3}), status.clone()), expected, "{status}");
    }
}

#[test]
fn route_needs_a_current_answer_from_each_gateway_that_it_names() {
    let entry = |name: &str, words| with(reporting(words), json!({"parentRef": {"name": name, "namespace": "shop"}}));
    let inner = entry("inner", "Accepted=True@2");
    for (parents, expected) in [
        (json!([inner, entry("outer", "Accepted=True@2")]), "Ready"),
        (json!([inner, entry("outer", "Accepted=True@2"), entry("former", "Accepted=False@1")]), "Ready"),
        (json!([inner]), "NotAccepted"),
        (json!([inner, entry("outer", "")]), "NotAccepted"),
        (json!([inner, entry("outer", "Accepted=True@1")]), "NotObserved"),
        (json!([inner, entry("outer", "Accepted=False@2")]), "NotAccepted!"),
        (json!([inner, entry("outer", "Accepted=True@2 ResolvedRefs=False@2")]), "NotResolvedRefs"),
    ] {
        let spec = json!({"parentRefs": [{"name": "inner"}, {"name": "outer", "sectionName": "tls"}]});
        let verdict = judge("gateway.networking.k8s.io/v1/TCPRoute", spec, json!({"parents": parents}));
        assert_eq!(verdict, expected, "{parents}");
    }
}

#[test]
fn known_kinds_follow_their_table() {
    let gateway = "gateway.networking.k8s.io/v1/Gateway";
    let rollout = "argoproj.io/v1alpha1/Rollout";
    let rabbit = "rabbitmq.com/v1beta1/RabbitmqCluster";
    for (kind, status, expected) in [
        ("monitoring.coreos.com/v1/Probe", Value::Null, "Ready"),
        ("networking.istio.io/v1/Sidecar", reporting("Reconciled=False"), "NotReconciled"),
        ("gcp.upbound.io/v1/ProviderConfig", json!({"users": 1}), "Ready"),
        ("example.com/v1/ProviderConfig", Value::Null, "NoReadyCondition"),
        (gateway, reporting("Accepted=True"), "NotReady"),
        (gateway, reporting("Accepted=True Programmed=True"), "Ready"),
        (
            gateway,
            with(reporting("Programmed=True"), json!({"listeners": [reporting("Accepted=False")]})),
            "NotAccepted!",
        ),
        (rabbit, reporting("ReconcileSuccess=True ClusterAvailable=True AllReplicasReady=True"), "Ready"),
        (rabbit, reporting("ReconcileSuccess=True ClusterAvailable=True"), "NotReady"),
        (rollout, Value::Null, "NotObserved"),
        (rollout, with(counts(1, 1, 1), json!({"phase": "Healthy"})), "Ready"),
        (rollout, with(counts(1, 1, 1), json!({"phase": "Paused"})), "Updating"),
        (rollout, with(counts(1, 1, 1), json!({"phase": "Degraded"})), "Degraded!"),
        (rollout, with(counts(2, 1, 2), reporting("Available=True")), "Updating"),
    ] {
        assert_eq!(judge(kind, json!({}), status.clone()), expected, "{kind} {status}");
    }
}

#[test]
fn argo_rollout_must_have_seen_its_workload() {
    for (observed, is_ready) in [("6", false), ("7", true)] {
        let rollout = json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout",
            "metadata": {"annotations": {"rollout.argoproj.io/workload-generation": "7"}},
            "status": with(counts(1, 1, 1), json!({"workloadObservedGeneration": observed})),
        });
        assert_eq!(Readiness::of(&rollout).is_ready(), is_ready);
    }
}
