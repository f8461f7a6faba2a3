//! `Controller::only` and `Child::shared` on the simulator.

use super::super::*;

const FINALIZER: &str = "example.com/fields";

/// Gives the parent a Service, and sets its `spec.data` in the ConfigMap `target`.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    cx.apply_child(&db, service(db.key().name())).await?;
    if let Some(data) = db.spec.get("data") {
        let fields = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "target"}, "data": data});
        cx.apply_child(&db, Child::new(fields).shared()).await?;
    }
    Ok(End::complete())
}

fn start(site: &Site) -> RunningOperator<Factory> {
    site.run(&site.operator().controller(|dbs| {
        let members = declare(dbs).only(|db| db.spec["out"] != true);
        members.reconcile(reconcile).finalizer(FINALIZER, |_, _| async { Ok(End::complete()) })
    }))
}

fn create_target(site: &Site) {
    let mut target = config_map("target", "theirs");
    target["metadata"]["namespace"] = json!(site.namespace);
    site.cluster.apply(&target.to_string()).unwrap();
}

#[test]
fn only_ignores_a_stranger_and_prunes_a_parent_that_leaves() {
    let site = Site::simulated();
    let running = start(&site);
    site.create("stranger", json!({"out": true}));
    let stranger = site.get("dbs", "stranger");
    site.create("member", json!({}));
    site.await_ready("member", "True Ready");
    assert_eq!(site.get("dbs", "member")["metadata"]["finalizers"], json!([FINALIZER]));
    assert_eq!(site.list("services"), [site.get("services", "member")]);

    site.edit("member", json!({"out": true}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert_eq!(site.get("dbs", "member")["metadata"]["finalizers"], json!([FINALIZER]));
    assert!(site.list("services").is_empty());
    assert_eq!(site.get("dbs", "stranger"), stranger);
}

#[test]
fn shared_fields_are_withdrawn_only_by_their_own_parent() {
    let site = Site::simulated();
    create_target(&site);
    let running = start(&site);
    for name in ["edited", "left", "deleted", "stays"] {
        site.create(name, json!({"data": {name: "1"}}));
        site.await_ready(name, "True Ready");
    }
    let target = site.get("configmaps", "target");
    assert_eq!(target["data"], json!({"value": "theirs", "edited": "1", "left": "1", "deleted": "1", "stays": "1"}));
    assert_eq!(target["metadata"]["ownerReferences"], Value::Null);

    site.edit("edited", json!({"data": null}));
    site.edit("left", json!({"out": true}));
    site.cluster.delete("dbs", &site.key("deleted")).unwrap();
    until("the withdrawals", || site.get("configmaps", "target")["data"] == json!({"value": "theirs", "stays": "1"}));
    until("the deletion", || site.get("dbs", "deleted").is_null());
    running.stop().unwrap();
}

#[test]
fn shared_object_is_neither_created_nor_forced() {
    let site = Site::simulated();
    let _running = start(&site);
    site.create("a", json!({"data": {"value": "ours"}}));
    site.await_ready("a", "not found");
    assert_eq!(site.get("configmaps", "target"), Value::Null);

    create_target(&site);
    site.await_ready("a", "conflict with");
    assert_eq!(site.get("configmaps", "target")["data"], json!({"value": "theirs"}));
}
