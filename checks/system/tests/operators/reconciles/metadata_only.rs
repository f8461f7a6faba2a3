//! Children whose informer caches only metadata work where nothing reads their readiness, and are refused otherwise.

use super::*;
use informer_tokio::MetadataOnly;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The StatefulSet reads the ConfigMap that `spec.config` names.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let config = db.spec["config"].as_str().unwrap();
    cx.apply_child(&db, config_map(config, "")).await?;
    cx.apply_child(&db, stateful_set("db", "db", config)).await?;
    Ok(End::complete())
}

fn manage(dbs: Controller<Db>, resource: Resource) -> Controller<Db> {
    let informer = dbs.related(InformerSpec::<MetadataOnly<DynamicObject>>::of(resource));
    dbs.manages(&informer)
}

#[test]
fn metadata_only_workload_works_without_status_and_keeps_its_input_until_it_is_ready() {
    let site = Site::simulated();
    let operator = site.operator().controller(|dbs: Controller<Db>| {
        let dbs = manage(dbs.manages_kind::<ConfigMap>().supports_plan(), StatefulSet::resource());
        dbs.reconcile(reconcile).without_status()
    });
    let settle = || {
        let running = site.run(&operator);
        assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
        running
    };
    settle().stop().unwrap();
    site.create("db", json!({"config": "old"}));
    settle().stop().unwrap();

    site.edit("db", json!({"config": "new"}));
    let plan = site.plan(&operator).to_string();
    assert!(plan.contains("delete ConfigMap old") && !plan.contains("only metadata"), "{plan}");
    let _running = settle();
    assert!(site.get("configmaps", "old").is_object());
    site.simulate_workloads();
    until("the old input to go", || site.get("configmaps", "old").is_null());
    assert_eq!(site.events("db"), [""; 0]);
}

#[test]
fn metadata_only_child_is_refused_at_the_start_only_if_its_readiness_is_needed() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    site.cluster.apply(&crd().to_string()).unwrap();
    let refusal = |resource: Resource, declare: fn(Controller<Db>) -> Reconciler<Db>| {
        let factory: Factory = site.cluster.factory().unwrap();
        let reconciler = declare(manage(Controller::new(factory.informer::<Db>()).field_manager("db"), resource));
        let panic = catch_unwind(AssertUnwindSafe(|| drop(reconciler.may_prune::<Db>().start()))).err();
        panic.map(|panic| *panic.downcast::<String>().unwrap())
    };
    let with_ready = |dbs: Controller<Db>| dbs.reconcile(reconcile).owns_status();
    let with_rollout = |dbs: Controller<Db>| dbs.rollout(Rollout::new("1")).reconcile(reconcile).without_status();
    let with_rule = |dbs: Controller<Db>| {
        dbs.ready_when(ConfigMap::resource(), |_| Readiness::ready()).reconcile(reconcile).owns_status()
    };

    assert!(refusal(StatefulSet::resource(), with_ready).unwrap().contains("without_status"));
    assert!(refusal(Service::resource(), with_ready).unwrap().contains("only metadata"));
    assert!(refusal(StatefulSet::resource(), with_rollout).unwrap().contains("rollout"));
    assert!(refusal(ConfigMap::resource(), with_rule).is_some());
    assert_eq!(refusal(ConfigMap::resource(), with_ready), None);
    // Only its schema shows whether a custom kind has a status.
    assert_eq!(refusal(Db::resource(), with_ready), None);
}
