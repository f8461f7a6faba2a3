//! The optional objects that protect an operator: a NetworkPolicy for its port, and a FlowSchema for its Leases.

use informer_core::Key;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// That of the built-in `workload-leader-election`. The lowest match wins, and `service-accounts` has 9,000.
const PRECEDENCE: u32 = 200;

/// Lets only the namespace `scraper` reach `port` of the Pods that have the labels of `metadata`.
pub(super) fn network_policy(metadata: &Value, port: u16, scraper: &str) -> Value {
    // A policy closes every port that it does not list, and the program or a sidecar may have others.
    let range = |first: u16, last: u16| json!({"protocol": "TCP", "port": first, "endPort": last});
    let mut others = Vec::new();
    others.extend((port > 1).then(|| range(1, port - 1)));
    others.extend((port < u16::MAX).then(|| range(port + 1, u16::MAX)));
    others.extend([json!({"protocol": "UDP"}), json!({"protocol": "SCTP"})]);

    let scrapes = json!({
        "from": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": scraper}}}],
        "ports": [{"protocol": "TCP", "port": port}],
    });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata,
        "spec": {
            "podSelector": {"matchLabels": metadata["labels"]}, "policyTypes": ["Ingress"],
            "ingress": [scrapes, {"ports": others}],
        },
    })
}

/// Sends a ServiceAccount's requests for the Leases in `namespaces` to the built-in priority level `leader-election`.
pub(super) fn flow_schema(metadata: &Value, account: &Key, namespaces: &BTreeSet<&str>) -> Value {
    let account = json!({"name": account.name(), "namespace": account.namespace()});
    let leases = json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["*"], "namespaces": namespaces});
    json!({
        "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema", "metadata": metadata,
        "spec": {
            "priorityLevelConfiguration": {"name": "leader-election"}, "matchingPrecedence": PRECEDENCE,
            "distinguisherMethod": {"type": "ByUser"},
            "rules": [{"subjects": [{"kind": "ServiceAccount", "serviceAccount": account}], "resourceRules": [leases]}],
        },
    })
}
