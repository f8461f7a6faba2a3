//! An async reconciler that blocks the only thread of its runtime, in a replica that holds the leader's Lease and a shard's.

use informer_testkit::Cluster;
use informer_tokio::monitoring::ElectionEnd;
use informer_tokio::{ManagerError, StopReason};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::env;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::Duration;
use test_support::{Replica, eventually};

const LEASE_DURATION: Duration = Duration::from_secs(4);
const RENEW_DEADLINE: Duration = Duration::from_secs(3);
const RETRY_PERIOD: Duration = Duration::from_millis(200);

/// What a test shares with its replica, whose first reconcile blocks until the test drops its sender.
struct Blocker {
    identity: &'static str,
    released: Mutex<Option<mpsc::Receiver<()>>>,
    is_blocking: AtomicBool,
    /// The Lease thread holds a clone until it ends.
    lease_thread: Arc<()>,
}

impl Blocker {
    fn new(identity: &'static str) -> (Arc<Self>, mpsc::Sender<()>) {
        let (release, released) = mpsc::channel();
        let released = Mutex::new(Some(released));
        (Arc::new(Blocker { identity, released, is_blocking: false.into(), lease_thread: Arc::default() }), release)
    }

    /// Returns false at once, except in the first call.
    fn block(&self) -> bool {
        let Some(released) = self.released.lock().unwrap().take() else { return false };
        self.is_blocking.store(true, SeqCst);
        _ = released.recv();
        true
    }

    fn note_request(&self) {
        thread_local!(static HELD: RefCell<Option<Arc<()>>> = const { RefCell::new(None) });
        if thread::current().name() == Some("informer-lease") {
            HELD.set(Some(Arc::clone(&self.lease_thread)));
        }
    }

    fn config_map(&self, writer: &str) -> Value {
        json!({"metadata": {"name": format!("{}-{writer}", self.identity)}})
    }
}

type Start = fn(&Cluster, &Arc<Blocker>) -> Replica;

/// Defines a [`Start`]. After it has blocked, the reconciler writes once under each Lease.
macro_rules! replica {
    ($name:ident, $adapter:ident, $block_on:expr) => {
        fn $name(cluster: &Cluster, blocker: &Arc<Blocker>) -> Replica {
            use $adapter::prelude::*;

            let noted = Arc::clone(blocker);
            let client = Client::connect(cluster.config()).unwrap();
            let client = client.with_request_hook(Arc::new(move |_| noted.note_request()));
            let election = LeaderElection::new("leader").namespace("default").identity(blocker.identity);
            let election = election.timing(LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD);
            let options = ManagerOptions::new().leader_election(election).handle_signals(false);
            let mut manager = Manager::new(client, options).unwrap();

            let sharding = Sharding::new("secrets", 1).namespace("default").identity(blocker.identity);
            let sharding = sharding.timing(LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD);
            let as_leader = manager.factory().client().api::<ConfigMap>();
            let blocker = Arc::clone(blocker);
            let setup = move |secrets: Informer<Secret>, client: Client| {
                let blocker = Arc::clone(&blocker);
                let writers = [("leader", as_leader.clone()), ("shard", client.api())];
                Controller::new(secrets).start(move |_, _| {
                    let blocker = Arc::clone(&blocker);
                    let writers = writers.clone();
                    async move {
                        if blocker.block() {
                            for (writer, api) in writers {
                                _ = api.create("default", &blocker.config_map(writer)).await;
                            }
                        }
                        Ok(Outcome::done())
                    }
                });
            };
            manager.sharded(sharding, InformerSpec::new, setup).unwrap();
            Replica::spawn(manager.handle(), || $block_on(manager.run()))
        }
    };
}

fn on_one_thread<F: Future>(run: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(run)
}

replica!(on_tokio, informer_tokio, on_one_thread);
replica!(on_smol, informer_smol, smol::block_on);

fn start_blocked(cluster: &Cluster, start: Start, blocker: &Arc<Blocker>) -> Replica {
    let replica = start(cluster, blocker);
    eventually("the replica leads", || replica.handle.is_leader());
    cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: parent, namespace: default}}").unwrap();
    eventually("the reconciler blocks", || blocker.is_blocking.load(SeqCst));
    replica
}

fn writes_of(cluster: &Cluster, identity: &str) -> usize {
    let exists = |writer: &&str| cluster.get("configmaps", &format!("default/{identity}-{writer}")).unwrap().is_some();
    ["leader", "shard"].into_iter().filter(exists).count()
}

/// How many of the leader's Lease, the member Lease and the shard's Lease have this holder.
fn leases_of(cluster: &Cluster, identity: &str) -> usize {
    cluster.list("leases").unwrap().iter().filter(|lease| lease["spec"]["holderIdentity"] == identity).count()
}

fn assert_leases_are_kept_and_then_released(cluster: &Cluster, start: Start, blocked_for: Duration) {
    let (blocker, release) = Blocker::new("first");
    let mut replica = start_blocked(cluster, start, &blocker);
    sleep(blocked_for);
    assert!(replica.handle.is_leader());
    drop(release);
    eventually("both writes", || writes_of(cluster, "first") == 2);
    assert_eq!((leases_of(cluster, "first"), Arc::strong_count(&blocker.lease_thread)), (3, 2));

    replica.handle.stop();
    assert_eq!(replica.join().unwrap(), StopReason::Requested);
    assert_eq!(leases_of(cluster, "first"), 0);
    eventually("the Lease thread ends", || Arc::strong_count(&blocker.lease_thread) == 1);
}

#[test]
fn blocked_reconciler_keeps_the_leases_on_tokio() {
    assert_leases_are_kept_and_then_released(&Cluster::simulated().unwrap(), on_tokio, RENEW_DEADLINE);
}

/// Runs `test` in a process where smol has its default of one thread. With the eight threads of `.cargo/config.toml`,
/// one reconciler would not block the runtime.
fn with_one_smol_thread(test: impl FnOnce()) {
    if env::var_os("SMOL_THREADS").is_none() {
        return test();
    }
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--ignored", "--exact", thread::current().name().unwrap()]).env_remove("SMOL_THREADS");
    let output = child.output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success() && printed.contains(" 1 passed"), "{printed}");
}

#[test]
#[ignore = "needs a real API server"]
fn blocked_reconciler_keeps_the_leases_on_a_real_server() {
    with_one_smol_thread(|| {
        for start in [on_tokio, on_smol] {
            assert_leases_are_kept_and_then_released(&Cluster::real().unwrap(), start, LEASE_DURATION);
        }
    });
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_runtime_that_is_stuck_for_a_minute_loses_the_leases_and_writes_nothing_afterwards() {
    let stick = |start: Start| {
        let cluster = Cluster::real().unwrap();
        let (blocker, release) = Blocker::new("first");
        let mut stuck = start_blocked(&cluster, start, &blocker);
        let mut standby = on_tokio(&cluster, &Blocker::new("second").0);
        sleep(Duration::from_secs(55));
        assert!(stuck.handle.is_leader() && !standby.handle.is_leader());

        eventually("the standby takes over", || {
            assert!(!standby.is_finished(), "the standby has stopped: {:?}", standby.join());
            match leases_of(&cluster, "second") {
                3 => Ok(()),
                _ => Err(format!("{:#}", json!(cluster.list("leases").unwrap()))),
            }
        });
        drop(release);
        assert!(matches!(stuck.join(), Err(ManagerError::LeaseLost { cause: ElectionEnd::Expired, .. })));
        assert_eq!(writes_of(&cluster, "first"), 0);
        standby.stop();
    };
    with_one_smol_thread(|| {
        thread::scope(|scope| {
            scope.spawn(|| stick(on_tokio));
            stick(on_smol);
        });
    });
}
