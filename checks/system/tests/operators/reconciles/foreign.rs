//! The status of a kind that is not the operator's stays as it is, and a failure is an Event.

use super::*;
use k8s_openapi::api::core::v1::Node;

/// Fails for a name that says so, and otherwise reports a condition if the name says that.
async fn reconcile<T: Object>(object: Obj<T>, cx: Context<T>) -> Result<End, ReconcileError> {
    if object.key().name().ends_with("failing") {
        return Err("the inventory is down".into());
    }
    if object.key().name().ends_with("reporting") {
        cx.report_condition(Condition::new("Registered", true, "InInventory", ""))?;
    }
    Ok(End::complete())
}

#[track_caller]
fn assert_one_event(site: &Site, running: &RunningOperator<Factory>, name: &str) {
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems.len(), 1);
    assert_eq!(site.events(name), ["ReconcileFailed: the inventory is down"]);
}

fn ready(status: &str) -> Value {
    json!({"type": "Ready", "status": status, "reason": "Theirs", "message": "m", "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn controller_of_nodes_leaves_their_ready() {
        let site = Site::live("foreign-nodes");
        let nodes = [("node-failing", "True"), ("node-dead", "False"), ("node-reporting", "False")];
        for (name, status) in nodes {
            site.cluster
                .apply(&json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}).to_string())
                .unwrap();
            site.cluster.patch("nodes", name, &json!({"status": {"conditions": [ready(status)]}})).unwrap();
        }
        let running = site.run(&site.operator().controller(|nodes: Controller<Node>| nodes.reconcile(reconcile)));
        assert_one_event(&site, &running, "node-failing");
        for (name, status) in nodes {
            let node = site.cluster.get("nodes", name).unwrap().unwrap();
            assert_eq!(condition(&node, "Ready")["status"], status);
            assert_eq!(condition(&node, "Registered").is_object(), name == "node-reporting");
            site.cluster.delete("nodes", name).unwrap();
        }
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn secrets_can_be_parents() {
        let site = Site::live("foreign-secrets");
        site.create_secret("secret-healthy");
        site.create_secret("secret-failing");
        site.cluster.patch("secrets", &site.key("secret-failing"), &json!({"stringData": {"a": "inventory"}})).unwrap();
        let running = site.run(&site.operator().controller(|secrets: Controller<Secret>| secrets.reconcile(reconcile)));
        assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems.len(), 1);
        assert_eq!(site.events("secret-failing"), ["ReconcileFailed: the <redacted> is down"]);
    }
}
