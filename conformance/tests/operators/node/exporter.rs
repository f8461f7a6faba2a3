//! The example `exporter` in a Pod, from its manifest. `peers/node/test` imports the image.

use super::namespace::{Namespace, wait_for};
use informer_tokio::objects::parse_quantity;
use serde_json::json;

#[test]
#[ignore = "needs a real node"]
fn exporter_runs_as_a_pod_and_agrees_with_kubectl() {
    let namespace = Namespace::new("exporter");
    let name = &namespace.name;
    namespace.apply(include_str!("../../../../examples/exporter/deploy.yaml").replace("monitoring", name));
    let container = json!({
        "name": "main", "image": "postgres:17.5", "command": ["sleep", "999"], "resources": {"requests": {"cpu": "20m"}},
    });
    let mut whole = json!({"containers": [container], "resources": {"requests": {"cpu": "70m"}}});
    whole["terminationGracePeriodSeconds"] = 0.into();
    namespace.apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "whole"}, "spec": whole}));
    let spec = json!({"containers": [container], "terminationGracePeriodSeconds": 0});
    namespace.apply(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "resized"}, "spec": spec}));
    namespace.kubectl("rollout status deployment/pod-exporter --timeout 5m");
    namespace.kubectl("wait --for=condition=Ready pods --all --timeout 5m");

    let described = namespace.kubectl("describe node");
    let rows = described.lines().filter(|line| line.trim_start().starts_with(name.as_str()));
    let cores: f64 = rows.map(|row| parse_quantity(row.split_whitespace().nth(2).unwrap()).unwrap()).sum();
    assert_eq!((cores * 1000.0).round(), 100.0);

    // The node refuses this, so the scheduler still counts the old request.
    let resize = json!({"spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": "5000"}}}]}});
    namespace.kubectl(&format!("patch pod resized --subresource resize --patch '{resize}'"));
    wait_for("the refusal", || namespace.condition("pod/resized", "PodResizePending")["reason"] == "Infeasible");
    let pod =
        namespace.kubectl("get pods -l app.kubernetes.io/name=pod-exporter -o jsonpath={.items[0].metadata.name}");
    wait_for("the sum", || {
        let page = namespace.kubectl(&format!("get --raw /api/v1/namespaces/{name}/pods/{pod}:8080/proxy/metrics"));
        page.contains(&format!("namespace_requested_cpu_cores{{namespace=\"{name}\"}} 0.1\n"))
    });
}
