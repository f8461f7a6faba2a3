//! The example `exporter` in a Pod, from its manifest. `checks/peers/node/test` imports the image.

use super::namespace::{Namespace, wait_for};
use serde_json::json;

#[test]
#[ignore = "needs a real node"]
fn exporter_runs_as_a_pod_and_agrees_with_the_quota() {
    let namespace = Namespace::new("exporter");
    let name = &namespace.name;
    namespace.apply(include_str!("../../../../../examples/exporter/deploy.yaml").replace("monitoring", name));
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

    // An older `kubectl describe node` ignores the request of a whole Pod.
    namespace.kubectl("create quota all --hard requests.cpu=10k");
    wait_for("the quota's sum", || namespace.kubectl("get quota all -o jsonpath={.status.used.*}") == "100m");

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
