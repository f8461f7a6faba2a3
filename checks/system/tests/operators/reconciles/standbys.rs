//! What a standby keeps, and how it stops.

use super::*;
use informer_tokio::ManagerHandle;
use std::collections::BTreeSet;

const HOUR: Duration = Duration::from_secs(3_600);

/// A candidate for a Lease that does not expire during a test.
fn candidate(site: &Site, identity: &str) -> Manager {
    let election = LeaderElection::new("lock").identity(identity).timing(HOUR, HOUR / 2, Duration::from_millis(50));
    let options = ManagerOptions::new().handle_signals(false).leader_election(election).shutdown_timeout(HOUR);
    Manager::new(Client::connect(site.cluster.config()).unwrap(), options).unwrap()
}

fn start(site: &Site, manager: Manager) -> ManagerHandle {
    let handle = manager.handle();
    site.runtime.spawn(manager.run());
    until("the replica to be ready", || handle.is_ready());
    handle
}

fn holder(site: &Site) -> Value {
    site.cluster.get("leases", "default/lock").unwrap().unwrap()["spec"]["holderIdentity"].take()
}

/// Starts a replica whose shutdown lasts until the result is dropped, and stops it.
fn start_and_stop_slowly(site: &Site, identity: &str) -> tokio::sync::oneshot::Receiver<()> {
    let manager = candidate(site, identity);
    let (stopping, is_stopping) = std::sync::mpsc::channel();
    let (mut guard, ends_shutdown) = tokio::sync::oneshot::channel();
    manager.add_task("slow", RunWhen::AfterSync, move |cx| async move {
        cx.stopped().await;
        stopping.send(())?;
        guard.closed().await;
        Ok(())
    });
    start(site, manager).stop();
    is_stopping.recv().unwrap();
    ends_shutdown
}

#[test]
fn standby_that_is_stopping_does_not_take_the_lease() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let leader = start(&site, candidate(&site, "leader"));
    let _shutdown = start_and_stop_slowly(&site, "standby");
    leader.stop();
    until("the leader to release the Lease", || holder(&site) != "leader");
    std::thread::sleep(Duration::from_millis(300));
    assert_eq!(holder(&site), "");
}

#[test]
fn leader_that_is_stopping_keeps_the_lease_until_its_tasks_have_ended() {
    let site = Site::simulated();
    let _entered = site.runtime.enter();
    let shutdown = start_and_stop_slowly(&site, "leader");
    std::thread::sleep(Duration::from_millis(300));
    assert_eq!(holder(&site), "leader");
    drop(shutdown);
    until("the leader to release the Lease", || holder(&site) == "");
}

#[test]
fn standby_keeps_the_keys_of_deleted_parents_only_for_a_reconciler_of_keys() {
    const DELETED: usize = 200;
    let site = Site::simulated();
    site.cluster.apply(&crd().to_string()).unwrap();
    site.create("initial", json!({}));
    let _entered = site.runtime.enter();
    let leader = start(&site, candidate(&site, "leader"));

    let manager = candidate(&site, "standby");
    let dbs = || Controller::new(manager.factory().informer::<Db>());
    let reconciled = Arc::new(Mutex::new(BTreeSet::new()));
    let names = Arc::clone(&reconciled);
    let reconciler = dbs().field_manager("test").reconcile(move |db, _| {
        names.lock().unwrap().insert(db.key().name().to_string());
        async { Ok(End::complete()) }
    });
    let reconciler = reconciler.without_status().start();
    let by_key = dbs().start(|_, _| async { Ok(Outcome::done()) });
    start(&site, manager);

    site.create("later", json!({}));
    for name in (0..DELETED).map(|number| format!("db-{number}")) {
        site.create(&name, json!({}));
        site.cluster.server(|server| server.delete(&Db::resource(), &Key::new("shop", &name)).unwrap());
    }
    until("the reconciler of keys to have every key", || by_key.queue_depth() == DELETED + 2);
    until("the sweep", || reconciler.queue_depth() < DELETED / 2);

    leader.stop();
    until("the reconciler of keys to run every key", || by_key.counts().done >= DELETED as u64 + 2);
    until("the remaining parents to run", || reconciled.lock().unwrap().iter().eq(["initial", "later"]));
}
