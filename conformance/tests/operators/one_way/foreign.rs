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

    #[test]
    #[ignore = "needs a live cluster"]
    fn restored_ready_stays_ours_although_the_crd_is_not_declared() {
        log::capture_warnings();
        let site = Site::live("restored-ready");
        let declare = |dbs: Controller<Db>| dbs.reconcile(reconcile);
        let running = site.run(&site.operator().controller(declare));
        let backups = [("original", "True"), ("original-failing", "False")].map(|(name, ready)| {
            site.create(name, json!({}));
            site.await_ready(name, ready);
            site.get("dbs", name)["status"].take()
        });
        running.stop().unwrap();
        // Timestamps have whole seconds.
        std::thread::sleep(Duration::from_secs(1));
        for (name, status) in [("same", &backups[0]), ("now-failing", &backups[0]), ("recovered", &backups[1])] {
            site.create(name, json!({}));
            site.cluster.patch("dbs", &site.key(name), &json!({"status": status})).unwrap();
        }

        // Nothing shows that this one is a copy.
        site.create("lookalike-failing", json!({}));
        let mut status = backups[0].clone();
        status["conditions"][0]["lastTransitionTime"] =
            site.get("dbs", "lookalike-failing")["metadata"]["creationTimestamp"].take();
        site.cluster.patch("dbs", &site.key("lookalike-failing"), &json!({"status": status})).unwrap();

        let operator = Operator::new("db-operator", "1").namespaces([&site.namespace]).controller(declare);
        let running = site.run(&operator.options(|it| it.leader_election(LeaderElection::new("restored-ready"))));
        site.await_ready("now-failing", "False ReconcileFailed");
        site.await_ready("recovered", "True Ready");
        site.create("in-place", json!({}));
        site.await_ready("in-place", "True Ready");
        let created = site.get("dbs", "in-place")["metadata"]["creationTimestamp"].take();
        std::thread::sleep(Duration::from_secs(1));
        site.edit("in-place", json!({"size": 2}));
        site.await_ready("in-place", "True Ready");
        let waiting = json!({"type": "Ready", "status": "False", "reason": "NoBucket", "observedGeneration": 2, "lastTransitionTime": created});
        site.cluster.patch("dbs", &site.key("in-place"), &json!({"status": {"conditions": [waiting]}})).unwrap();
        site.await_ready("in-place", "True Ready");
        site.edit("same", json!({"size": 2}));
        site.await_ready("same", "True Ready");
        until("the Event", || !site.events("lookalike-failing").is_empty());
        assert_eq!(site.get("dbs", "lookalike-failing")["status"], status);
        site.create("new", json!({}));
        site.await_ready("new", "True Ready");
        assert_eq!(log::lines_with(&["may be another operator", "Operator::crd", "without_status"]).len(), 1);
        running.stop().unwrap();

        let _running = site.run(&site.operator().controller(declare));
        site.await_ready("lookalike-failing", "False ReconcileFailed");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn ready_of_another_operator_stays_unless_the_crd_is_declared() {
        log::capture_warnings();
        let site = Site::live("foreign-ready");
        let declare = |dbs: Controller<Db>| dbs.reconcile(reconcile);
        let owner = site.operator().controller(declare);
        site.run(&owner).stop().unwrap();
        let guest = Operator::new("db-operator", "1").namespaces([&site.namespace]).controller(declare);
        let guest = guest.options(|options| options.leader_election(LeaderElection::new("guest")));
        let running = site.run(&guest);
        site.create("db-unclaimed", json!({}));
        site.await_ready("db-unclaimed", "True Ready");
        running.stop().unwrap();
        for (name, status) in [("db-failing", "True"), ("db-reporting", "False")] {
            site.create(name, json!({}));
            site.cluster.patch("dbs", &site.key(name), &json!({"status": {"conditions": [ready(status)]}})).unwrap();
        }

        let running = site.run(&guest);
        assert_one_event(&site, &running, "db-failing");
        assert_eq!(condition(&site.get("dbs", "db-failing"), "Ready"), ready("True"));
        let reporting = site.get("dbs", "db-reporting");
        assert_eq!(condition(&reporting, "Ready"), ready("False"));
        assert_eq!(condition(&reporting, "Registered")["status"], "True");
        assert_ne!(reporting["status"]["observedGeneration"], 1);
        site.create("db-new", json!({}));
        site.cluster.wait_idle(running.factory()).unwrap();
        assert_eq!(condition(&site.get("dbs", "db-new"), "Ready"), Value::Null);
        let warnings = log::lines_with(&["its condition Ready belongs to"]);
        assert_eq!(warnings.len(), 1, "{warnings:#?}");
        running.stop().unwrap();

        let _running = site.run(&owner);
        site.await_ready("db-failing", "False ReconcileFailed");
    }
}
