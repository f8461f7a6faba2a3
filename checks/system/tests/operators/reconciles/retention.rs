//! What a workload needs stays as long as the workload, whatever the cache shows of it.

use super::*;
use informer_tokio::MetadataOnly;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    if db.spec["isWanted"] == true {
        // The unused one has the name of the workload.
        cx.apply_child(&db, config_map("db", "")).await?;
        cx.apply_child(&db, config_map("used", "")).await?;
        cx.apply_child(&db, Child::new(stateful_set("db", "db", "used")).outlive_parent()).await?;
    }
    Ok(End::complete())
}

fn assert_outliving_workload_keeps_its_input(site: &Site, operator: &Operator) {
    let _running = site.run(operator);
    site.create("db", json!({"isWanted": true}));
    until("the workload", || site.get("statefulsets", "db").is_object());

    site.edit("db", json!({"isWanted": false}));
    site.await_ready("db", "False LeftoverChild: ConfigMap used is no longer applied");
    assert!(site.get("configmaps", "used").is_object() && site.get("configmaps", "db").is_null());

    site.cluster.delete("statefulsets", &site.key("db")).unwrap();
    site.await_ready("db", "True Ready");
    assert!(site.get("configmaps", "used").is_null());
}

#[test]
fn outliving_workload_keeps_its_input() {
    let site = Site::simulated();
    let operator = site.operator().controller(|dbs| declare(dbs).reconcile(reconcile));
    assert_outliving_workload_keeps_its_input(&site, &operator);
}

#[test]
fn workload_that_is_cached_without_its_spec_keeps_its_input() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        let sets = dbs.related(InformerSpec::<MetadataOnly<StatefulSet>>::new());
        dbs.manages_kind::<ConfigMap>().manages(&sets).reconcile(reconcile).without_status()
    }));
    site.create("db", json!({"isWanted": true}));
    until("the workload", || site.get("statefulsets", "db").is_object());

    site.edit("db", json!({"isWanted": false}));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(site.get("configmaps", "used").is_object() && site.get("configmaps", "db").is_null());

    site.cluster.delete("statefulsets", &site.key("db")).unwrap();
    until("the input to go", || site.get("configmaps", "used").is_null());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn outliving_workload_keeps_its_input() {
        let site = Site::live("outliving-workload");
        let operator = site.operator().controller(|dbs| declare(dbs).reconcile(reconcile));
        assert_outliving_workload_keeps_its_input(&site, &operator);
    }
}
