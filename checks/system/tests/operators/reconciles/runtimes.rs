//! The same operator on threads, on smol, in shards and in several namespaces.

use super::*;

#[test]
fn thread_that_hangs_is_reported_before_it_returns() {
    use informer_blocking::Operator;

    let site = Site::simulated();
    let lock = Arc::new(Mutex::new(()));
    let held = Arc::clone(&lock);
    let operator = Operator::new("db-operator", "1").crd(crd()).controller(move |dbs| {
        let lock = Arc::clone(&held);
        dbs.reconcile_deadline(Duration::from_millis(300)).reconcile(move |db: Obj<Db>, _| {
            drop(lock.lock());
            if db.spec["panics"] == true {
                std::panic::resume_unwind(Box::new("no quorum"));
            }
            Ok(End::complete())
        })
    });
    let guard = lock.lock().unwrap();
    let _running = site.cluster.run(&operator).unwrap();
    site.create("a", json!({}));
    site.await_ready("a", "False ReconcileFailed: the reconcile timed out after 300ms");
    drop(guard);
    site.await_ready("a", "True Ready");
    site.edit("a", json!({"panics": true}));
    site.await_ready("a", "False ReconcileFailed: the reconciler panicked: no quorum");
}

#[test]
fn operator_runs_on_smol() {
    use informer_smol::{ContextExt, Operator};

    let site = Site::simulated();
    let operator = Operator::new("db-operator", "1").crd(crd()).controller(|dbs| {
        dbs.manages_kind::<ConfigMap>().reconcile(|db: Obj<Db>, cx| async move {
            ContextExt::apply_child(&cx, &db, config_map("a", "")).await?;
            Ok(End::complete())
        })
    });
    let _running = site.cluster.run(&operator).unwrap();
    site.create("a", json!({}));
    site.await_ready("a", "True Ready");
    assert!(!site.get("configmaps", "a").is_null());
}

#[test]
fn shards_and_a_second_controller_follow_the_namespaces() {
    let site = Site::simulated();
    let operator = site.operator().namespaces(["shop", "billing"]);
    let operator = operator.sharded(Sharding::new("dbs", 3), InformerSpec::new, |dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            cx.apply_child(&db, config_map(db.key().name(), "")).await?;
            Ok(End::complete())
        })
    });
    let running = site.run(&operator.controller(|dbs: Controller<Db>| {
        let backups = dbs.named("backups").field_manager("db-backups");
        backups.reconcile(|_, _| async { Ok(End::waiting("NoBackup", "")) }).condition_type("BackedUp")
    }));
    for namespace in ["shop", "billing", "other"] {
        for name in ["a", "b", "c"] {
            let db = format!(
                "{{apiVersion: example.com/v1, kind: Db, metadata: {{name: {name}, namespace: {namespace}}}, spec: {{}}}}"
            );
            site.cluster.apply(&db).unwrap();
        }
    }
    assert!(site.cluster.wait_idle(running.factory()).unwrap().problems.is_empty());
    assert_eq!(site.cluster.list("configmaps").unwrap().len(), 6);
    for db in site.cluster.list("dbs").unwrap() {
        let expected =
            if db["metadata"]["namespace"] == "other" { json!([null, null]) } else { json!(["Ready", "NoBackup"]) };
        assert_eq!(json!([condition(&db, "Ready")["reason"], condition(&db, "BackedUp")["reason"]]), expected);
    }
}
