//! The deletion of a Pod that keeps a StatefulSet from being updated.

use super::*;

#[test]
fn stuck_pod_that_is_already_gone_does_not_fail_the_reconcile() {
    static REASONS: Mutex<Vec<Value>> = Mutex::new(Vec::new());
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).rollout(Rollout::new("1").replace_stuck_pods()).reconcile(|db, cx| async move {
            let ready = condition(&json!({"status": db.status}), "Ready");
            REASONS.lock().unwrap().push(ready["reason"].clone());
            cx.apply_child(&db, stateful_set("db", "db", "db")).await?;
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");

    let set = site.get("statefulsets", "db");
    let uid = &set["metadata"]["uid"];
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": uid, "controller": true});
    let labels = json!({"db": "db", "controller-revision-hash": "bad"});
    let metadata = json!({"name": "db-0", "namespace": site.namespace, "labels": labels, "ownerReferences": [owner]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": set["spec"]["template"]["spec"]});
    site.cluster.apply(&pod.to_string()).unwrap();
    site.cluster.inject(Fault::delay(Duration::from_millis(500)).method("DELETE").resource("pods"));
    let stalled = json!({
        "currentRevision": "good", "updateRevision": "good", "updatedReplicas": 0, "readyReplicas": 0,
        "availableReplicas": 0,
    });
    site.cluster.patch("statefulsets", &site.key("db"), &json!({"status": stalled})).unwrap();

    until("the operator's delete", || site.cluster.pending_faults() == 0);
    // On a slow machine, the operator may be first after all.
    _ = site.cluster.delete("pods", &site.key("db-0"));

    until("Ready to be false", || site.ready("db").starts_with("False"));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(!site.ready("db").contains("ReconcileFailed"), "{}", site.ready("db"));
    let reasons = REASONS.lock().unwrap();
    assert!(!reasons.contains(&json!("ReconcileFailed")), "{reasons:?}");
}
