//! Sharded controllers. The simulated server ignores shard selectors, so the client filters.

use crate::support::*;
use informer_runtime::operators::leader::LEASES;
use informer_sim::Served;
use informer_tokio::ManagerError;
use informer_tokio::prelude::*;
use informer_tokio::triggers::itself;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use test_support::asynchronous::Replica;
use tokio::sync::RwLock;

const OBJECTS: usize = 16;

/// No Lease expires during a test.
fn sharding(shards: u16) -> Sharding {
    Sharding::new("op", shards).timing(LONG * 3, LONG * 2, Duration::from_millis(100))
}

fn manager(served: &Served, options: ManagerOptions) -> Manager {
    Manager::new(client(served), options.handle_signals(false)).unwrap()
}

fn filled() -> Served {
    let served = serve();
    (0..OBJECTS).for_each(|n| put(&served, &format!("ns/app-{n}"), "1"));
    served
}

/// The number of Leases that `identity` holds and whose name contains `part`.
async fn held(served: &Served, identity: &str, part: &str) -> usize {
    let leases = client(served).api_of::<DynamicObject>(LEASES).list("default", &ListOptions::default()).await.unwrap();
    let leases = leases.items.iter().map(|lease| lease.parse::<Value>().unwrap());
    leases
        .filter(|lease| lease["spec"]["holderIdentity"] == identity)
        .filter(|lease| lease["metadata"]["name"].as_str().unwrap().contains(part))
        .count()
}

/// Waits for enough renewals that every replica has had several chances to act.
async fn renewals(served: &Served) {
    let version = || served.with(|server, _| server.version());
    let start = version();
    eventually("Leases are renewed", || version() > start + 40).await;
}

type Started = (Informer<ConfigMap>, Client);

struct Sharded {
    replica: Replica,
    /// `key=value` or `key=gone` for each reconcile that has started.
    log: Log,
    shards: Arc<Mutex<Vec<Started>>>,
}

impl Sharded {
    /// Reconciles wait while `pause` is locked for writing. An unsharded source enqueues every key in every shard.
    fn start(served: &Served, sharding: Sharding, pause: &Arc<RwLock<()>>) -> Self {
        Sharded::with_shutdown_timeout(served, sharding, pause, LONG)
    }

    fn with_shutdown_timeout(served: &Served, sharding: Sharding, pause: &Arc<RwLock<()>>, timeout: Duration) -> Self {
        let mut manager = manager(served, ManagerOptions::new().shutdown_timeout(timeout));
        let all = manager.factory().informer::<ConfigMap>();
        let log = Log::default();
        let shards = Arc::new(Mutex::new(Vec::new()));
        let lines = log.clone();
        let started = Arc::clone(&shards);
        let pause = Arc::clone(pause);
        let setup = move |maps: Informer<ConfigMap>, client| {
            started.lock().unwrap().push((maps.clone(), client));
            let lines = lines.clone();
            let pause = Arc::clone(&pause);
            Controller::new(maps).watches(&all, itself()).workers(OBJECTS).start(move |key, cx| {
                lines.add(format!("{key}={}", cx.get(&key).as_ref().map_or("gone", |map| map.text())));
                let pause = Arc::clone(&pause);
                async move {
                    drop(pause.read().await);
                    Ok(Outcome::done())
                }
            });
        };
        manager.sharded(sharding, InformerSpec::new, setup).unwrap();
        Sharded { replica: Replica::spawn(manager.handle(), manager.run()), log, shards }
    }

    /// The number of objects in each running shard.
    fn cached(&self) -> Vec<usize> {
        let shards = self.shards.lock().unwrap();
        shards
            .iter()
            .filter(|(maps, _)| maps.has_synced() && !maps.is_stopped())
            .map(|(maps, _)| maps.lister().len())
            .collect()
    }

    /// Returns true if no object ever looked deleted.
    async fn stop(self) -> bool {
        self.replica.stop().await;
        !self.log.lines().iter().any(|line| line.ends_with("gone"))
    }
}

#[tokio::test]
async fn shard_moves_after_its_reconciles_end_and_nothing_looks_deleted() {
    let served = filled();
    let pause = Arc::new(RwLock::new(()));
    let paused = pause.write().await;
    let first = Sharded::start(&served, sharding(2).identity("first"), &pause);
    first.log.until(OBJECTS).await;
    let second = Sharded::start(&served, sharding(2).identity("second"), &pause);
    renewals(&served).await;
    assert_eq!((held(&served, "first", "shard").await, second.log.len()), (2, 0));

    drop(paused);
    eventually("each has one shard", || first.cached().len() == 1 && second.cached().len() == 1).await;
    assert_eq!(first.cached()[0] + second.cached()[0], OBJECTS);
    assert!(first.stop().await);
    assert_eq!(held(&served, "first", "").await, 0);
    assert_eq!(second.log.until(OBJECTS).await.len(), OBJECTS);
    eventually("the old member Lease is deleted", || served.with(|server, _| server.count(&LEASES)) == 3).await;
    assert!(second.stop().await);
}

#[tokio::test]
async fn shard_that_does_not_drain_in_time_is_fenced_and_its_lease_is_left_to_expire() {
    let served = filled();
    let pause = Arc::new(RwLock::new(()));
    let _paused = pause.write().await;
    let first = Sharded::with_shutdown_timeout(&served, sharding(2).identity("first"), &pause, Duration::ZERO);
    first.log.until(OBJECTS).await;
    let second = Sharded::start(&served, sharding(2).identity("second"), &pause);
    eventually("one shard is cancelled", || first.cached().len() == 1).await;
    let (_, fenced) = first.shards.lock().unwrap().iter().find(|(maps, _)| maps.is_stopped()).unwrap().clone();
    assert!(fenced.api::<ConfigMap>().create("ns", &ConfigMap::new("late", "1")).await.unwrap_err().is_not_sent());
    renewals(&served).await;
    assert_eq!((held(&served, "first", "shard").await, second.log.len()), (2, 0));
    assert!(!first.replica.is_finished());
}

#[tokio::test]
async fn new_shard_count_waits_for_the_reconciles_of_the_old_one() {
    let served = filled();
    let pause = Arc::new(RwLock::new(()));
    let paused = pause.write().await;
    let old = Sharded::start(&served, sharding(2), &pause);
    old.log.until(OBJECTS).await;
    let new = Sharded::start(&served, sharding(3), &pause);
    eventually("both have all their Leases", || served.with(|server, _| server.count(&LEASES)) == 7).await;
    renewals(&served).await;
    assert_eq!(new.log.len(), 0);

    drop(paused);
    new.log.until(OBJECTS).await;
    assert!(old.cached().is_empty());
    assert!(old.stop().await && new.stop().await);
}

#[tokio::test]
async fn deletion_is_reconciled_by_key_but_not_by_uid() {
    for by in [ShardBy::Key, ShardBy::Uid] {
        let served = filled();
        let replica = Sharded::start(&served, sharding(3).by(by), &Arc::default());
        let logged = |line: &str| replica.log.lines().contains(&line.to_string());
        replica.log.until(OBJECTS).await;
        delete(&served, "ns/app-0");
        eventually("the deletion arrives", || replica.cached().iter().sum::<usize>() == OBJECTS - 1).await;
        eventually("it is reconciled", || by == ShardBy::Uid || logged("ns/app-0=gone")).await;
        renewals(&served).await;
        put(&served, "ns/app-0", "2");
        eventually("the new object is reconciled", || logged("ns/app-0=2")).await;
        assert_eq!(replica.stop().await, by == ShardBy::Uid);
    }
}

#[tokio::test]
async fn lost_lease_cancels_and_fences_the_shard_and_is_acquired_again() {
    let served = filled();
    let pause = Arc::new(RwLock::new(()));
    let paused = pause.write().await;
    let replica = Sharded::start(&served, sharding(1), &pause);
    replica.log.until(OBJECTS).await;
    let metadata = json!({"namespace": "default", "name": "op-key-1-shard-0"});
    let taken = json!({"metadata": metadata, "spec": {"holderIdentity": "other", "leaseDurationSeconds": 1}});
    served.with(|server, _| server.put(&LEASES, &taken.to_string()).unwrap());

    replica.log.until(2 * OBJECTS).await;
    let [old, new] = [0, 1].map(|term| replica.shards.lock().unwrap()[term].1.clone());
    assert!(old.api::<ConfigMap>().create("ns", &ConfigMap::new("late", "1")).await.unwrap_err().is_not_sent());
    drop(paused);
    new.api::<ConfigMap>().create("ns", &ConfigMap::new("late", "1")).await.unwrap();
    replica.stop().await;
}

#[tokio::test]
async fn shard_that_does_not_sync_is_released_and_fails_the_manager() {
    let served = serve();
    let mut manager = manager(&served, ManagerOptions::new().sync_timeout(Duration::from_secs(1)));
    let missing = || InformerSpec::<DynamicObject>::of(Resource::namespaced("example.com", "v1", "ghosts", "Ghost"));
    manager.sharded(sharding(1).identity("only"), missing, |_, _| {}).unwrap();
    let error = manager.run().await.unwrap_err();
    assert!(matches!(error, ManagerError::NotSynced(_)) && error.to_string().contains("ghosts"), "{error}");
    assert_eq!(held(&served, "only", "").await, 0);
}

#[tokio::test]
async fn informer_that_a_shard_requests_is_started() {
    let served = filled();
    let mut manager = manager(&served, ManagerOptions::new());
    let shared = manager.factory().clone();
    let log = Log::default();
    let lines = log.clone();
    let setup = move |maps: Informer<ConfigMap>, _| {
        let lines = lines.clone();
        Controller::new(maps).owns(&shared.informer_of::<DynamicObject>(LEASES)).start(move |key, _| {
            lines.add(key.to_string());
            async { Ok(Outcome::done()) }
        });
    };
    manager.sharded(sharding(2), InformerSpec::new, setup).unwrap();
    let handle = manager.handle();
    let run = tokio::spawn(manager.run());
    eventually("every object is reconciled", || log.lines().len() == OBJECTS).await;
    handle.stop();
    run.await.unwrap().unwrap();
}

#[tokio::test]
async fn shard_whose_other_source_does_not_sync_is_released_and_fails_the_manager() {
    let served = serve();
    let mut manager = manager(&served, ManagerOptions::new().sync_timeout(Duration::from_secs(1)));
    let shared = manager.factory().clone();
    let setup = move |maps: Informer<ConfigMap>, _| {
        let ghosts = shared.informer_of::<DynamicObject>(Resource::namespaced("example.com", "v1", "ghosts", "Ghost"));
        Controller::new(maps).owns(&ghosts).start(|_, _| async { Ok(Outcome::done()) });
    };
    manager.sharded(sharding(1).identity("only"), InformerSpec::new, setup).unwrap();
    let error = manager.run().await.unwrap_err();
    assert!(matches!(error, ManagerError::NotSynced(_)), "{error}");
    assert_eq!(held(&served, "only", "").await, 0);
}

#[tokio::test]
async fn invalid_sharding_is_rejected_with_its_cause() {
    let mut manager = manager(&serve(), ManagerOptions::new());
    let nodes = || InformerSpec::<DynamicObject>::of(Resource::cluster("", "v1", "nodes", "Node"));
    let mut add = |sharding| manager.sharded(sharding, nodes, |_, _| {});
    add(sharding(256)).unwrap();
    for (sharding, cause) in [
        (sharding(0), "between 1 and 256"),
        (sharding(257), "between 1 and 256"),
        (sharding(2), "two controllers"),
        (sharding(2).by(ShardBy::Namespace), "cluster-scoped"),
        (Sharding::new(&"a".repeat(64), 2), "label value"),
    ] {
        let error = add(sharding).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
