//! Operators under their printed manifests, with kubectl and their own ServiceAccounts. The server enforces owner reference
//! permissions.

mod definitions;
mod installation;
mod laptops;
mod permissions;
mod protection;
mod refusals;
mod rivals;
mod sharing;

use super::*;
use crate::reconciles::{condition, log};
use informer_testkit::PodState;
use std::path::PathBuf;

static CLUSTER: LazyLock<Cluster> = LazyLock::new(|| {
    let cluster = Cluster::real().unwrap();
    cluster.run_pods(|_| PodState::Ready).unwrap();
    // The check of owner references learns of a later CRD only after up to 30 s.
    let printed = |name| informer_runtime::__private::crds(&Sites::new(name).operator()).unwrap();
    let mut definitions = Vec::from(["readme", "lacking", "sharded", "refusals", "rivals", "partial"].map(printed));
    definitions.push(include_str!("../../../../../../examples/deploy/crd.yaml").into());
    cluster.apply(&definitions.join("\n---\n")).unwrap();
    cluster
});

/// Runs kubectl as the administrator. `command` is split at its spaces.
#[track_caller]
fn kubectl(command: &str, input: &str) -> String {
    try_kubectl(command, input).unwrap_or_else(|error| panic!("kubectl {command}: {error}"))
}

/// Like [`kubectl`]. After a failure it returns standard error.
fn try_kubectl(command: &str, input: &str) -> Result<String, String> {
    run_kubectl(&CLUSTER, command, input)
}

#[track_caller]
fn install(manifests: &str) {
    kubectl("apply --server-side --warnings-as-errors -f -", manifests);
}

fn create_namespace(name: &str, pod_security: &str) {
    let labels =
        json!({"pod-security.kubernetes.io/enforce": pod_security, "pod-security.kubernetes.io/warn": pod_security});
    CLUSTER
        .apply(
            &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}).to_string(),
        )
        .unwrap();
}

/// Writes a kubeconfig with the token and the namespace of a ServiceAccount, as its Pod has them.
fn kubeconfig_of(namespace: &str, account: &str) -> PathBuf {
    let token = kubectl(&format!("create token {account} --namespace {namespace}"), "");
    let mut kubeconfig: Value = serde_json::from_str(&kubectl("config view --flatten --output json", "")).unwrap();
    kubeconfig["users"][0]["user"] = json!({"token": token.trim()});
    kubeconfig["contexts"][0]["context"]["namespace"] = namespace.into();
    let file = CLUSTER.kubeconfig().unwrap().with_file_name(format!("{namespace}-{account}.json"));
    std::fs::write(&file, kubeconfig.to_string()).unwrap();
    file
}

/// Installs an operator in a new namespace, and returns the configuration of its account once the check passes.
fn install_in(namespace: &str, operator: &Operator) -> Config {
    create_namespace(namespace, "restricted");
    install(&manifests(operator, &in_namespace(namespace)));
    let config = Config::from_kubeconfig(kubeconfig_of(namespace, &operator.clone().program().name), None).unwrap();
    await_report(operator, &config, PASSES);
    config
}

/// The roles of an operator, as it prints them.
fn roles(operator: &Operator, namespace: &str) -> Vec<Value> {
    parse(&manifests(operator, &ManifestOptions { only_rules: true, ..in_namespace(namespace) }))
}

fn apply(role: &Value) {
    CLUSTER.apply(&role.to_string()).unwrap();
}

fn without(role: &Value, resource: &str, verb: &str) -> Value {
    let mut role = role.clone();
    let rules = role["rules"].as_array_mut().unwrap();
    for rule in rules.iter_mut().filter(|rule| rule["resources"][0] == resource) {
        rule["verbs"].as_array_mut().unwrap().retain(|granted| granted != verb);
    }
    rules.retain(|rule| rule["verbs"] != json!([]));
    role
}

/// Waits until the `Ready` of a site has `expected` in its JSON.
#[track_caller]
fn await_ready_with(sites: &Sites, key: &str, expected: &str) {
    eventually(&format!("the Ready of {key} to have {expected}"), || {
        let ready = condition(&sites.get(&CLUSTER, key), "Ready").to_string();
        if ready.contains(expected) { Ok(()) } else { Err(ready) }
    });
}

const PASSES: &str = ": 0 errors, 0 warnings.";

#[test]
#[ignore = "needs a live cluster"]
fn dropped_field_is_named_and_repeats_no_outside_effect() {
    super::dropped::assert_dropped_field_repeats_nothing(&CLUSTER);
}
