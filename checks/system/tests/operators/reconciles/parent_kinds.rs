//! A controller of a custom kind starts only if something shows whose `Ready` its parents have.

use super::*;
use std::panic::{AssertUnwindSafe, catch_unwind};

type Parent = DynamicObject;

async fn fail<T: Object>(_: Obj<T>, _: Context<T>) -> Result<End, ReconcileError> {
    Err("the inventory is down".into())
}

/// The message with which `start` panics.
#[track_caller]
pub(super) fn refusal<R>(site: &Site, start: impl FnOnce() -> R) -> String {
    let _entered = site.runtime.enter();
    let panic = catch_unwind(AssertUnwindSafe(start)).err().expect("the start to be refused");
    *panic.downcast().unwrap()
}

fn dbs<T: Object>() -> InformerSpec<T> {
    InformerSpec::of(Db::resource())
}

/// An operator that does not declare the CRD.
fn guest<T: Object + Serialize>(site: &Site, declare: fn(Reconciler<T>) -> Reconciler<T>) -> Operator {
    let operator = Operator::new("db-operator", "1").namespaces([&site.namespace]).without_leader_election();
    operator.controller_with(dbs, move |dbs| declare(dbs.reconcile(fail)))
}

/// Installs the CRD, and creates a parent with a true `Ready` from another client, which is returned.
fn create_ready(site: &Site, name: &str) -> Value {
    site.run(&site.operator().controller(|dbs: Controller<Db>| dbs.only(|_| false).reconcile(fail))).stop().unwrap();
    let ready = json!({
        "type": "Ready", "status": "True", "reason": "Issued", "message": "m",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    site.create(name, json!({}));
    site.cluster.patch("dbs", &site.key(name), &json!({"status": {"conditions": [ready]}})).unwrap();
    ready
}

fn assert_guest_is_refused_until_it_leaves_ready(site: &Site) {
    let theirs = create_ready(site, "theirs");
    site.create("unseen", json!({}));
    // A type with a `ParentStatus` may come from the other operator's crate.
    let message = refusal(site, || site.run(&guest::<Db>(site, |it| it)));
    for part in ["dbs.example.com", "owns_status", "Operator::crd", "without_status", "condition_type"] {
        assert!(message.contains(part), "{message}");
    }

    let running = site.run(&guest::<Parent>(site, Reconciler::without_status));
    until("the Events", || ["theirs", "unseen"].iter().all(|name| !site.events(name).is_empty()));
    running.stop().unwrap();
    let _running = site.run(&guest::<Parent>(site, |it| it.condition_type("Registered")));
    for (name, ready) in [("theirs", theirs), ("unseen", Value::Null)] {
        until("our condition", || condition(&site.get("dbs", name), "Registered")["status"] == "False");
        assert_eq!(condition(&site.get("dbs", name), "Ready"), ready);
    }
}

/// The other client stands for a backup tool, which has restored the status.
fn assert_owner_writes_ready(site: &Site) {
    for (name, operator) in [
        ("by-crd", site.operator().controller_with(dbs::<Parent>, |dbs| dbs.reconcile(fail))),
        ("by-call", guest::<Parent>(site, Reconciler::owns_status)),
    ] {
        create_ready(site, name);
        let running = site.run(&operator);
        site.await_ready(name, "False ReconcileFailed");
        running.stop().unwrap();
    }
}

#[test]
fn guest_is_refused_until_it_leaves_ready() {
    assert_guest_is_refused_until_it_leaves_ready(&Site::simulated());
}

#[test]
fn owner_writes_ready() {
    assert_owner_writes_ready(&Site::simulated());
}

#[test]
fn refusal_needs_no_operator() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let client = Client::connect(site.cluster.config()).unwrap();
    let manager = Manager::new(client, ManagerOptions::new().handle_signals(false)).unwrap();
    let bare: Factory = site.cluster.factory().unwrap();
    for factory in [manager.factory(), &bare] {
        let dbs = Controller::new(factory.informer_with(dbs::<Parent>())).field_manager("db-operator");
        assert!(refusal(&site, || dbs.reconcile(fail).start()).contains("owns_status"));
    }
}

#[test]
fn built_in_kinds_need_no_statement_and_cannot_be_claimed() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let factory: Factory = site.cluster.factory().unwrap();
    let controller = |resource| Controller::new(factory.informer_of::<Parent>(resource)).field_manager("db-operator");
    controller(Resource::namespaced("networking.k8s.io", "v1", "ingresses", "Ingress")).reconcile(fail).start().stop();
    controller(Resource::namespaced("events.k8s.io", "v1", "events", "Event")).reconcile(fail).start().stop();

    let mut set = stateful_set("set", "v1", "set");
    set["metadata"]["namespace"] = site.namespace.as_str().into();
    site.cluster.apply(&set.to_string()).unwrap();
    controller(StatefulSet::resource()).reconcile(fail).owns_status().start();
    factory.start();
    until("the Event", || !site.events("set").is_empty());
    assert_eq!(condition(&site.get("statefulsets", "set"), "Ready"), Value::Null);
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn guest_is_refused_until_it_leaves_ready() {
        assert_guest_is_refused_until_it_leaves_ready(&Site::live("kind-of-another"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn owner_writes_ready() {
        assert_owner_writes_ready(&Site::live("kind-of-ours"));
    }
}
