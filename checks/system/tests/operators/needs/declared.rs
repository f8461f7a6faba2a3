//! The test kit fails a test for a request that the operator has not declared, on the simulator too.

use super::*;
use informer_testkit::{Explorer, RunningOperator};
use k8s_openapi::api::coordination::v1::Lease;
use std::panic::{AssertUnwindSafe, catch_unwind};

const UNDECLARED: &str = "outside its declared rules: get on configmaps in the namespace shop; declare them with";

/// Reads a ConfigMap directly, and declares `verbs` for that.
fn operator(verbs: &'static [&'static str]) -> Operator {
    let sites = Sites::new("declared");
    sites.base().controller_with(sites.spec(), |sites| {
        sites.needs::<ConfigMap>(verbs).reconcile(|site, cx| async move {
            _ = cx.client().api::<ConfigMap>().get(&site.key().to_key()).await;
            Ok(End::complete())
        })
    })
}

fn reconcile_once(operator: &Operator) -> (Cluster, RunningOperator<Factory>) {
    let _entered = RUNTIME.enter();
    let sites = Sites::new("declared");
    let cluster = recording::simulated_cluster();
    let running = cluster.run(operator).unwrap();
    cluster.apply(&sites.object("shop", "a")).unwrap();
    eventually("a status", || sites.get(&cluster, "shop/a")["status"]["conditions"].is_array());
    (cluster, running)
}

#[test]
fn undeclared_request_fails_the_wait_the_stop_or_the_drop() {
    let forgetful = operator(&["list"]);
    let (cluster, running) = reconcile_once(&forgetful);
    let error = cluster.wait_idle(running.factory()).unwrap_err().to_string();
    assert!(error.contains(UNDECLARED), "{error}");

    let (_cluster, running) = reconcile_once(&forgetful);
    assert!(running.stop().unwrap_err().to_string().contains(UNDECLARED));

    let (_cluster, running) = reconcile_once(&forgetful);
    let panic = catch_unwind(AssertUnwindSafe(|| drop(running))).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains(UNDECLARED));
}

#[test]
fn declared_or_unchecked_request_passes() {
    for operator in [operator(&["get"]), operator(&["list"]).options(|options| options.check_needs(false))] {
        let (cluster, running) = reconcile_once(&operator);
        cluster.wait_idle(running.factory()).unwrap();
        running.stop().unwrap();
    }
}

#[test]
fn undeclared_request_fails_an_exploration() {
    let _entered = RUNTIME.enter();
    let site = Sites::new("declared").object("shop", "a");
    let explorer = Explorer::operator(&operator(&["list"])).step("create", move |cluster| cluster.apply(&site));
    let error = explorer.run().unwrap_err().to_string();
    assert!(error.contains(UNDECLARED), "{error}");
}

#[test]
fn informer_that_a_task_requests_has_to_be_declared() {
    let _entered = RUNTIME.enter();
    for is_declared in [false, true] {
        let mut operator = Operator::new("late", "1").without_leader_election().setup(|manager| {
            let factory = manager.factory().clone();
            manager.add_task("late", RunWhen::AfterSync, move |cx| async move {
                let _maps = factory.informer::<ConfigMap>();
                factory.start();
                cx.stopped().await;
                Ok(())
            });
            Ok(())
        });
        if is_declared {
            operator = operator.need(Need::of::<ConfigMap>(&["list", "watch"]));
        }
        let cluster = recording::simulated_cluster();
        let running = cluster.run(&operator).unwrap();
        eventually("the informer", || running.factory().health().informers.iter().any(|it| it.lists > 0));
        let error = cluster.wait_idle(running.factory()).err().map(|error| error.to_string());
        assert_eq!(error.as_ref().is_some_and(|error| error.contains(" on configmaps")), !is_declared, "{error:?}");
    }
}

#[test]
fn update_that_creates_a_lease_needs_create() {
    let _entered = RUNTIME.enter();
    let operator = Operator::new("locks", "1").without_leader_election().setup(|_| Ok(()));
    let cluster = recording::simulated_cluster();
    let running = cluster.run(&operator.need(Need::of::<Lease>(&["update"]))).unwrap();
    let leases = running.factory().client().api::<Lease>();
    let lease = json!({"metadata": {"name": "lock", "namespace": "default"}});
    eventually("the Lease", || RUNTIME.block_on(leases.update(&Key::new("default", "lock"), &lease)).is_ok());
    assert!(running.stop().unwrap_err().to_string().contains("create on leases"));
}

#[test]
fn missing_namespace_of_the_lease_is_created() {
    let election = informer_tokio::LeaderElection::new("lock").namespace("operators");
    reconcile_once(&operator(&["get"]).options(move |options| options.leader_election(election.clone())));
}
