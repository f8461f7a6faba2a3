//! What a complete reconcile prunes, and what it keeps.

use super::*;
use crate::stored;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let text = |member: &str| db.spec[member].as_str().unwrap_or("db");
    if db.spec["paused"] == true {
        return Ok(End::paused());
    }
    if db.spec["forgets"] != "config" {
        cx.apply_child(&db, config_map(text("config"), "")).await?;
    }
    if db.spec["forgets"] != "set" {
        cx.apply_child(&db, stateful_set("db", text("image"), text("config"))).await?;
        cx.apply_child(&db, service("db")).await?;
    }
    Ok(End::complete())
}

fn assert_data_is_kept(site: &Site) {
    let operator = site.operator().controller(|dbs| declare(dbs).reconcile(reconcile));
    let running = site.run(&operator);
    let exists = |resource, name| !site.get(resource, name).is_null();
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");

    site.edit("db", json!({"forgets": "config"}));
    site.await_ready(
        "db",
        "False LeftoverChild: ConfigMap db is no longer applied, and was kept because StatefulSet db requires it",
    );
    site.edit("db", json!({"forgets": "set", "config": "renamed"}));
    site.await_ready(
        "db",
        "False LeftoverChild: StatefulSet db is no longer applied, and was kept because it may hold data",
    );
    assert!(exists("statefulsets", "db") && exists("configmaps", "db") && !exists("services", "db"));
    let plan = site.plan(&operator);
    assert!(!plan.is_complete() && plan.to_string().contains("StatefulSet db is no longer applied"), "{plan}");
    site.edit("db", json!({"paused": true}));
    let plan = site.plan(&operator);
    assert!(plan.is_complete() && plan.to_string().contains("(paused"), "{plan}");

    site.edit("db", json!({"paused": null, "forgets": null, "image": "broken"}));
    site.await_ready("db", ": StatefulSet db: ");
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(exists("configmaps", "db"), "old Pods may still read it");
    site.edit("db", json!({"image": "db"}));
    until("the corrected template", || {
        site.get("statefulsets", "db")["spec"]["template"]["spec"]["containers"][0]["image"] == "db"
    });
    _ = site.cluster.delete("pods", &site.key("db-0"));
    site.await_ready("db", "True Ready");
    assert!(!exists("configmaps", "db") && exists("configmaps", "renamed"));

    running.stop().unwrap();
    let _running =
        site.run(&site.operator().controller(|dbs| declare(dbs).reconcile(reconcile).may_prune::<StatefulSet>()));
    site.edit("db", json!({"forgets": "set"}));
    site.await_ready("db", "True Ready");
    assert!(!exists("statefulsets", "db"));
}

#[test]
fn data_and_configuration_in_use_are_kept() {
    assert_data_is_kept(&Site::simulated());
}

#[test]
fn input_of_a_running_pod_is_kept_without_polling_and_while_pods_may_not_be_listed() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs| declare(dbs).reconcile(reconcile)));
    let keeps_input_after = |edit| {
        site.edit("db", edit);
        site.await_ready("db", "True Ready");
        site.cluster.wait_idle(running.factory()).unwrap();
        !site.get("configmaps", "db").is_null()
    };
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    let metadata = json!({"name": "db-0", "namespace": site.namespace, "labels": {"db": "db"}});
    let spec = &stateful_set("db", "db", "db")["spec"]["template"]["spec"];
    site.cluster
        .apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string())
        .unwrap();
    assert!(keeps_input_after(json!({"config": "renamed"})));

    site.cluster.inject(Fault::fail(403).method("GET").resource("pods").always());
    assert!(keeps_input_after(json!({"unrelated": true})), "it has listed although the workload is the same");
    site.edit("db", json!({"image": "next"}));
    site.await_ready("db", "False ReconcileFailed");
    assert!(site.get("configmaps", "db").is_object());
}

#[test]
fn input_goes_after_its_pod_if_the_workload_is_applied_twice() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            _ = reconcile(db.clone(), cx.clone()).await?;
            reconcile(db, cx).await
        })
    }));
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    let metadata = json!({"name": "db-0", "namespace": site.namespace, "labels": {"db": "db"}});
    let spec = &stateful_set("db", "db", "db")["spec"]["template"]["spec"];
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    site.cluster.apply(&pod.to_string()).unwrap();
    site.edit("db", json!({"config": "renamed"}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(!site.get("configmaps", "db").is_null());

    site.cluster.delete("pods", &site.key("db-0")).unwrap();
    site.cluster.patch("statefulsets", &site.key("db"), &json!({"status": {"currentReplicas": 1}})).unwrap();
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(site.get("configmaps", "db").is_null());
}

#[test]
fn leftover_is_reported_only_once_its_replacement_is_ready() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            let image = db.spec["image"].as_str().unwrap();
            cx.apply_child(&db, stateful_set(image, image, "db")).await?;
            Ok(End::complete())
        })
    }));
    site.create("db", json!({"image": "good"}));
    site.await_ready("db", "True Ready");
    site.edit("db", json!({"image": "broken"}));
    site.await_ready("db", ": StatefulSet broken: ");
}

/// The fixture has the objects of a live cluster, on which a reconciler of keys ran that was built against f0307a7c. It
/// called `reconcile_finalizer`, `may_roll_out`, `apply_child`, `prune_children` and `set_status`. Never regenerate it.
#[test]
fn reconciler_takes_over_from_a_reconciler_of_keys_without_touching_a_child() {
    const CHILDREN: [&str; 3] = ["configmaps", "services", "statefulsets"];
    let recorded: stored::Objects = serde_json::from_str(include_str!("../stored/f0307a7c-keys.json")).unwrap();
    let site = Site::simulated();
    let operator = site.operator().controller(|dbs| {
        let reconciler = declare(dbs).rollout(Rollout::new("2")).reconcile(|db, cx| async move {
            let name = db.key().name();
            for child in [config_map(name, ""), stateful_set(name, "db", name), service(name)] {
                if child["kind"] != "Service" || db.spec["private"] != true {
                    cx.apply_child(&db, child).await?;
                }
            }
            cx.report(&db, |status: &mut Fields| status.members = 1)?;
            Ok(End::complete())
        });
        reconciler.finalizer("example.com/backups", |_, _| async { Ok(End::complete()) })
    });
    site.run(&operator).stop().unwrap(); // installs the CRD
    for plural in ["dbs"].into_iter().chain(CHILDREN) {
        for object in &recorded[plural] {
            stored::put(&site.cluster, plural, object);
        }
    }
    let children = || CHILDREN.map(|plural| site.list(plural));
    let before = children();

    let running = site.run(&operator);
    for name in ["a", "b", "c"] {
        until("the revision", || condition(&site.get("dbs", name), "RolledOut")["message"] == "2");
        let db = site.get("dbs", name);
        assert_eq!(db["metadata"]["finalizers"], json!(["example.com/backups"]));
        assert_eq!(db["status"]["members"], 1);
    }
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert_eq!(["a", "b", "c"].map(|name| site.ready(name)), ["True Ready: "; 3]);
    assert_eq!(children(), before);

    // The children and the finalizer are its own.
    site.edit("a", json!({"private": true}));
    site.cluster.delete("dbs", &site.key("b")).unwrap();
    until("the pruning and the cleanup", || site.get("services", "a").is_null() && site.get("dbs", "b").is_null());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn data_and_configuration_in_use_are_kept() {
        assert_data_is_kept(&Site::live("pruning"));
    }
}
