//! The manager's start and stop order, and leader election.

use crate::support::*;
use informer_blocking::caching::InformerDefaults;
use informer_blocking::monitoring::ElectionEnd;
use informer_blocking::prelude::*;
use informer_blocking::{ManagerError, StopReason};
use informer_runtime::operators::leader::LEASES;
use informer_sim::Served;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use test_support::{Exit, Replica};

/// Nothing expires and nobody polls during a test, so a handover can only come from the watch.
fn election(identity: &str) -> ManagerOptions {
    let [lease, renew, retry] = [3_600, 3_000, 1_000].map(Duration::from_secs);
    let election = LeaderElection::new("lock").namespace("ns").identity(identity).timing(lease, renew, retry);
    // The ConfigMap has this label. The Lease does not, and must be watched anyway.
    let defaults = InformerDefaults::new().labels(&"parity".parse().unwrap());
    ManagerOptions::new().leader_election(election).factory(FactoryOptions::default().with_defaults(defaults))
}

/// A manager whose reconciler waits until it is unblocked or cancelled, and then tries to write.
struct Writer {
    replica: Replica,
    client: Client,
    log: Log,
    unblocked: Arc<AtomicBool>,
}

impl Writer {
    fn start(served: &Served, options: ManagerOptions) -> Self {
        let unfenced = client(served);
        let manager = Manager::new(unfenced.clone(), options.handle_signals(false)).unwrap();
        let log = Log::default();
        let unblocked = Arc::new(AtomicBool::new(false));
        let lines = log.clone();
        let flag = Arc::clone(&unblocked);
        Controller::new(manager.factory().informer_with(fast_retries().namespace("ns"))).start(move |_, cx| {
            lines.add("started");
            eventually("unblocked or cancelled", || flag.load(Ordering::SeqCst) || cx.is_cancelled());
            lines.add(if can_write(&unfenced) { "wrote" } else { "refused" });
            Ok(Outcome::done())
        });
        let client = manager.factory().client().clone();
        Writer { replica: Replica::spawn(manager.handle(), || manager.run()), client, log, unblocked }
    }

    fn reconciling(served: &Served, options: ManagerOptions) -> Self {
        put(served, "ns/a", "1");
        let replica = Writer::start(served, options);
        eventually("the reconcile starts", || replica.log.len() == 1);
        replica
    }

    fn join(&mut self) -> Exit {
        eventually("run returns", || self.replica.is_finished() && self.log.len() != 1);
        self.replica.join()
    }

    fn finish(&mut self) {
        self.replica.handle.stop();
        self.unblocked.store(true, Ordering::SeqCst);
        assert_eq!(self.join().unwrap(), StopReason::Requested);
    }
}

fn can_write(client: &Client) -> bool {
    client.api::<ConfigMap>().create("default", &json!({"metadata": {"generateName": "write-"}})).is_ok()
}

fn holder(served: &Served) -> Option<String> {
    let lease = client(served).api_of::<DynamicObject>(LEASES).get(&Key::new("ns", "lock")).ok()?;
    lease.parse::<Value>().unwrap()["spec"]["holderIdentity"].as_str().map(String::from)
}

#[test]
fn standby_takes_over_only_after_the_leaders_reconcile_has_ended() {
    let served = serve();
    let mut first = Writer::reconciling(&served, election("first"));
    let mut second = Writer::start(&served, election("second"));
    eventually("the standby reads the Lease", || second.replica.handle.leader().as_deref() == Some("first"));
    eventually("the standby is ready", || second.replica.handle.is_ready());
    assert!(!can_write(&second.client));

    first.replica.handle.stop();
    thread::sleep(Duration::from_millis(200));
    assert!(first.replica.handle.is_leader() && !first.replica.handle.is_ready() && can_write(&first.client));
    assert_eq!((holder(&served).as_deref(), second.log.len()), (Some("first"), 0));

    first.finish();
    assert_eq!(first.log.lines(), ["started", "wrote"]);
    eventually("the standby reconciles", || second.log.len() == 1);
    assert!(can_write(&second.client) && !can_write(&first.client));
    second.finish();
    assert_eq!(holder(&served).as_deref(), Some(""));
}

#[test]
fn stopped_standby_leaves_the_lease_alone() {
    let served = serve();
    let mut first = Writer::reconciling(&served, election("first"));
    let mut second = Writer::start(&served, election("second").shutdown_timeout(Duration::MAX));
    eventually("the standby reads the Lease", || second.replica.handle.leader().is_some());
    second.finish();
    assert_eq!((holder(&served).as_deref(), second.log.len()), (Some("first"), 0));
    first.finish();
}

#[test]
fn lost_lease_cancels_the_reconcile_and_refuses_its_writes() {
    let served = serve();
    let mut leader = Writer::reconciling(&served, election("first"));
    let leases = client(&served).api_of::<DynamicObject>(LEASES);
    leases.merge_patch(&Key::new("ns", "lock"), &json!({"spec": {"holderIdentity": "other"}})).unwrap();
    assert!(matches!(leader.join(), Err(ManagerError::LeaseLost { cause: ElectionEnd::Displaced, .. })));
    assert_eq!(leader.log.lines(), ["started", "refused"]);
    assert!(!leader.replica.handle.is_healthy());
    assert_eq!(holder(&served).as_deref(), Some("other"));
}

#[test]
fn deleted_lease_is_recreated_by_its_holder() {
    let served = serve();
    let mut leader = Writer::reconciling(&served, election("first"));
    let leases = client(&served).api_of::<DynamicObject>(LEASES);
    let key = Key::new("ns", "lock");
    let lease = json!({"metadata": {"name": "lock"}, "spec": {"holderIdentity": "first"}});
    // A watch that starts after the deletion reports nothing, so repeat it.
    eventually("the Lease is back", || {
        _ = leases.create("ns", &lease);
        _ = leases.delete(&key, DeleteOptions::default()).unwrap();
        thread::sleep(Duration::from_millis(200));
        holder(&served).as_deref() == Some("first")
    });
    leader.finish();
}

#[test]
fn shutdown_timeout_cancels_the_reconcile_and_does_not_release_the_lease() {
    let served = serve();
    let mut leader = Writer::reconciling(&served, election("first").shutdown_timeout(Duration::from_millis(20)));
    leader.replica.handle.stop();
    assert!(matches!(leader.join(), Err(ManagerError::ShutdownTimeout(_))));
    assert_eq!(leader.log.lines(), ["started", "refused"]);
    assert_eq!(holder(&served).as_deref(), Some("first"));
}

#[test]
fn manager_without_election_reconciles_and_drains() {
    let served = serve();
    let mut replica = Writer::reconciling(&served, ManagerOptions::new());
    replica.finish();
    assert_eq!(replica.log.lines(), ["started", "wrote"]);
}

#[test]
fn replica_that_cannot_sync_fails_without_taking_the_lease() {
    let served = serve();
    let options = election("first").sync_timeout(Duration::from_millis(200)).handle_signals(false);
    let manager = Manager::new(client(&served), options).unwrap();
    manager.factory().informer_of::<DynamicObject>(Resource::cluster("example.com", "v1", "missings", "Missing"));
    let error = manager.run().unwrap_err();
    assert!(matches!(error, ManagerError::NotSynced(_)) && error.to_string().contains("missings"), "{error}");
    assert_eq!(holder(&served), None);
}

#[test]
fn invalid_election_settings_are_named() {
    let served = serve();
    for (election, expected) in [
        (LeaderElection::new("My Lock"), "Lease name \"My Lock\""),
        (LeaderElection::new("lock").namespace(""), "namespace \"\""),
        (LeaderElection::new("lock").identity(""), "identity is empty"),
        (LeaderElection::new("lock").timing(STOP, STOP, STOP), "longer than the renew deadline"),
    ] {
        let error = Manager::new(client(&served), ManagerOptions::new().leader_election(election)).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
