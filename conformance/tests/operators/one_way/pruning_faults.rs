//! A failed request must not make pruning delete what a complete reconcile would keep.

use super::*;

#[test]
fn child_that_stops_being_kept_during_the_patch_of_its_owner_keeps_its_data() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            if db.spec["isWanted"] == true {
                cx.apply_child(&db, Child::new(stateful_set("db", "db", "db")).keep()).await?;
            }
            Ok(End::complete())
        })
    }));
    site.create("db", json!({"isWanted": true}));
    site.await_ready("db", "True Ready");
    site.edit("db", json!({"isWanted": false}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();

    let mut metadata = site.get("statefulsets", "db")["metadata"].take();
    let patch = |metadata: Value| site.cluster.patch("statefulsets", &site.key("db"), &json!({"metadata": metadata}));
    site.cluster.inject(Fault::delay(Duration::from_millis(500)).method("PATCH").resource("statefulsets"));
    metadata["ownerReferences"][0]["apiVersion"] = "example.com/v1beta1".into();
    patch(json!({"ownerReferences": metadata["ownerReferences"]})).unwrap();
    until("the patch of the owner", || site.cluster.pending_faults() == 0);
    let marker = metadata["annotations"]["informer-child"].as_str().unwrap().replace(" keep ", " prune ");
    patch(json!({"annotations": {"informer-child": marker}})).unwrap();

    let is_deleted = || site.get("statefulsets", "db").is_null();
    until("the decision", || is_deleted() || site.ready("db").contains("LeftoverChild"));
    assert!(!is_deleted());
}
