//! Programs that run on every replica: `on_every_replica`, the informers of `Operator::setup`, and their queues in tests.

use informer_runtime::__private::{ManifestOptions, manifests};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_tokio::queues::WorkQueue;
use informer_tokio::{LeaderElection, Manager, ManagerError, ManagerOptions};
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Secret};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use test_support::eventually;
use tokio::sync::Semaphore;

fn put(cluster: &Cluster, namespace: &str, name: &str) {
    cluster
        .apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}).to_string())
        .unwrap();
    let metadata = json!({"name": name, "namespace": namespace, "labels": {"watched": "yes"}});
    cluster.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).to_string()).unwrap();
}

fn watched() -> InformerSpec<ConfigMap> {
    InformerSpec::new().labels(&"watched".parse().unwrap())
}

/// A replica whose reconciles try to write, whether or not it leads. That of `slow` first waits for a permit.
struct Writer {
    log: Arc<Mutex<Vec<String>>>,
    permits: Arc<Semaphore>,
}

impl Writer {
    fn new() -> Arc<Self> {
        Arc::new(Writer { log: Arc::default(), permits: Arc::new(Semaphore::new(0)) })
    }

    fn operator(self: &Arc<Self>) -> Operator {
        let writer = Arc::clone(self);
        Operator::new("writer", "1").setup(move |manager| {
            let writer = Arc::clone(&writer);
            let controller =
                Controller::new(manager.informer_with(watched())).on_every_replica().workers(2).supports_plan();
            controller.needs::<ConfigMap>(&["patch"]).start(move |key, cx| Arc::clone(&writer).reconcile(key, cx));
            Ok(())
        })
    }

    async fn reconcile(self: Arc<Self>, key: Key, cx: Context<ConfigMap>) -> Result<Outcome, ReconcileError> {
        if key.name() == "slow" {
            self.log.lock().unwrap().push("slow: waits".into());
            drop(self.permits.acquire().await);
        }
        if cx.get(&key).is_none() {
            let cleans_up = key.name() == "cleaned" && cx.is_leader();
            self.log.lock().unwrap().push(format!("{}: gone, cleaned up {cleans_up}", key.name()));
            return Ok(Outcome::done());
        }
        let is_leader = cx.is_leader();
        let result = match cx.client().api::<ConfigMap>().merge_patch(&key, &json!({"data": {"seen": "yes"}})).await {
            Ok(_) => "wrote",
            Err(error) if error.is_not_sent() && error.to_string().contains("cx.is_leader()") => "refused",
            Err(error) => return Err(error.into()),
        };
        self.log.lock().unwrap().push(format!("{}: {result}, leader {is_leader}", key.name()));
        Ok(Outcome::done())
    }

    #[track_caller]
    fn expect(&self, line: &str) {
        eventually(line, || self.log.lock().unwrap().iter().any(|it| it == line));
    }
}

fn standby_reconciles_and_only_the_leader_writes(cluster: &Cluster) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    put(cluster, "default", "a");
    let first = Writer::new();
    let leader = cluster.run(&first.operator()).unwrap();
    first.expect("a: wrote, leader true");

    let second = Writer::new();
    let standby = cluster.run(&second.operator()).unwrap();
    second.expect("a: refused, leader false");
    for name in ["cleaned", "forgotten"] {
        put(cluster, "default", name);
        second.expect(&format!("{name}: refused, leader false"));
        cluster.delete("configmaps", name).unwrap();
        second.expect(&format!("{name}: gone, cleaned up false"));
    }
    put(cluster, "default", "slow");
    second.expect("slow: waits");
    first.permits.add_permits(1);
    first.expect("slow: wrote, leader true");

    // An update that is still queued at a deletion also finds the object gone, so there can be two such runs.
    let forgotten_runs = || second.log.lock().unwrap().iter().filter(|line| line.starts_with("forgotten")).count();
    let before_failover = forgotten_runs();

    // Nothing changes `a`, and `slow` is still running from before the failover.
    leader.stop().unwrap();
    second.expect("a: wrote, leader true");
    second.expect("cleaned: gone, cleaned up true");
    second.permits.add_permits(1);
    second.expect("slow: refused, leader false");
    second.expect("slow: wrote, leader true");

    assert_eq!(forgotten_runs(), before_failover);

    let thief = json!({"spec": {"holderIdentity": "another", "leaseDurationSeconds": 3_600}});
    cluster.patch("leases", "writer", &thief).unwrap();
    eventually("the loss of the Lease", || {
        put(cluster, "default", &format!("b{}", second.log.lock().unwrap().len()));
        second.log.lock().unwrap().iter().any(|line| line.starts_with('b') && line.ends_with("refused, leader false"))
    });
    put(cluster, "default", "c");
    second.expect("c: refused, leader false");
    assert!(cluster.get("configmaps", "c").unwrap().unwrap()["data"].is_null());
    standby.stop().unwrap();
}

#[test]
fn every_replica_reconciles_and_only_the_leader_writes() {
    standby_reconciles_and_only_the_leader_writes(&Cluster::simulated().unwrap());
}

#[test]
#[ignore = "needs a real kube-apiserver"]
fn every_replica_reconciles_on_a_real_server() {
    standby_reconciles_and_only_the_leader_writes(&Cluster::real().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn every_replica_may_write_at_its_first_reconcile_in_a_plan_and_without_an_election() {
    let cluster = Cluster::simulated().unwrap();
    put(&cluster, "default", "a");
    let planner = Writer::new();
    let operator = planner.operator().options(|options| options.handle_signals(false).check_needs(false));
    operator.manager(Client::connect(cluster.config()).unwrap()).unwrap().plan().await.unwrap();
    assert_eq!(*planner.log.lock().unwrap(), ["a: wrote, leader true"]);

    let alone = Writer::new();
    let running = cluster.run(&alone.operator().without_leader_election()).unwrap();
    cluster.idle(running.factory()).await.unwrap();
    assert_eq!(alone.log.lock().unwrap()[0], "a: wrote, leader true");
    running.stop_async().await.unwrap();
}

/// Law: a replica is ready only once each of its first keys has had an attempt, or after `sync_timeout`.
#[tokio::test(flavor = "multi_thread")]
async fn replica_is_ready_after_its_first_pass() {
    for (count, workers, hangs) in [(0, 1, false), (1, 1, false), (200, 2, false), (60, 8, false), (3, 2, true)] {
        let cluster = Cluster::simulated().unwrap();
        (0..count).for_each(|number| put(&cluster, "default", &format!("map-{number}")));
        let attempted = Arc::new(Mutex::new(BTreeSet::new()));
        let options = ManagerOptions::new().handle_signals(false).leader_election(LeaderElection::new("table"));
        let timeout = Duration::from_secs(if hangs { 2 } else { 600 });
        let manager = Manager::new(Client::connect(cluster.config()).unwrap(), options.sync_timeout(timeout)).unwrap();
        let table = Arc::clone(&attempted);
        Controller::new(manager.informer_with(watched())).on_every_replica().workers(workers).start(move |key, cx| {
            let table = Arc::clone(&table);
            async move {
                tokio::time::sleep(Duration::from_millis(2)).await;
                while hangs && key.name() == "map-0" && !table.lock().unwrap().contains("released") {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                table.lock().unwrap().insert(key.name().to_string());
                if cx.get(&key).is_some() && key.name().ends_with('7') {
                    Err("invalid".into())
                } else {
                    Ok(Outcome::done())
                }
            }
        });
        let handle = manager.handle();
        let run = tokio::spawn(manager.run());
        tokio::task::block_in_place(|| eventually("readiness", || handle.is_ready()));
        assert_eq!(attempted.lock().unwrap().len(), count - usize::from(hangs));
        attempted.lock().unwrap().insert("released".into());
        handle.stop();
        run.await.unwrap().unwrap();
    }
}

#[tokio::test]
#[should_panic(expected = "on_every_replica needs Controller::start")]
async fn every_replica_is_refused_for_a_reconciler() {
    let operator = Operator::new("writer", "1")
        .controller(|maps: Controller<ConfigMap>| maps.on_every_replica().reconcile(async |_, _| Ok(End::complete())));
    _ = Cluster::simulated().unwrap().run(&operator);
}

fn limited(setup: impl Fn(&mut Manager) -> Result<(), ManagerError> + Send + Sync + 'static) -> Operator {
    Operator::new("limited", "1").without_leader_election().namespaces(["shop", "blog"]).setup(setup)
}

#[tokio::test]
async fn setup_informer_follows_the_namespaces_in_its_cache_and_its_roles() {
    let cluster = Cluster::simulated().unwrap();
    for namespace in ["shop", "blog", "other"] {
        put(&cluster, namespace, "a");
    }
    let informer = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&informer);
    let operator = limited(move |manager| {
        *slot.lock().unwrap() = Some(manager.informer::<ConfigMap>());
        Ok(())
    });
    let printed = manifests(&operator, &ManifestOptions { only_rules: true, ..ManifestOptions::default() }).unwrap();
    assert!(printed.contains("kind: Role\n") && !printed.contains("kind: ClusterRole"), "{printed}");

    let running = cluster.run(&operator).unwrap();
    cluster.idle(running.factory()).await.unwrap();
    let cached = informer.lock().unwrap().take().unwrap().lister().list();
    let mut keys = Vec::from_iter(cached.iter().map(|map| map.key().to_string()));
    keys.sort();
    assert_eq!(keys, ["blog/a", "shop/a"]);
    running.stop_async().await.unwrap();
}

#[tokio::test]
async fn setup_informer_without_a_namespace_fails_only_an_operator_that_names_some() {
    let cluster = Cluster::simulated().unwrap();
    let start = |operator: Operator| operator.manager(Client::connect(cluster.config()).unwrap()).map(drop);
    let unscoped = |manager: &mut Manager| {
        _ = manager.factory().informer::<Secret>();
        Ok(())
    };
    let error = start(limited(unscoped)).unwrap_err().to_string();
    assert!(error.contains("would watch secrets in all of them") && error.contains("manager.informer()"), "{error}");
    start(Operator::new("unlimited", "1").setup(unscoped)).unwrap();

    let sharded = |manager: &mut Manager| manager.sharded(Sharding::new("maps", 2), watched, |_, _| {});
    assert!(start(limited(sharded)).unwrap_err().to_string().contains("would watch configmaps"));

    let stated = limited(|manager| {
        _ = manager.factory().informer::<Namespace>();
        _ = manager.factory().informer_with(InformerSpec::<Secret>::new().namespace(""));
        _ = manager.factory().informer_with(watched().namespace("other"));
        _ = manager.factory().multi_namespace(InformerSpec::<Secret>::new(), ["a", "b"])?;
        Ok(())
    });
    start(stated).unwrap();
}

#[tokio::test]
async fn setup_can_use_the_question_mark() {
    let operator = Operator::new("parser", "1").setup(|_| {
        let _: LabelSelector = "a in (".parse()?;
        std::fs::read("unreached")?;
        let _: u16 = "80".parse().map_err(Box::from)?;
        Ok(())
    });
    let error = operator.manager(Client::connect(Cluster::simulated().unwrap().config()).unwrap()).unwrap_err();
    assert!(matches!(error, ManagerError::Setup(_)) && error.to_string().contains("a in ("), "{error}");
}

#[tokio::test]
async fn idle_waits_for_queues_and_runs_their_delayed_keys_at_once() {
    let hour = Duration::from_secs(3_600);
    let keys = WorkQueue::new();
    let rebuild = WorkQueue::new();
    let cluster = Cluster::simulated().unwrap().with_queue(&keys).with_queue(&rebuild);
    for name in ["broken", "good"] {
        put(&cluster, "default", name);
    }
    let factory: Factory = cluster.factory().unwrap();
    factory.informer_with(watched()).enqueue_to(&keys);
    let debounced = rebuild.clone();
    let own = keys.clone();
    tokio::spawn(keys.work_async(move |key: Key| {
        let debounced = debounced.clone();
        if key.name() == "periodic" {
            own.add_after(key.clone(), hour);
            own.add_debounced(Key::new("default", "burst"), hour, hour);
        }
        async move {
            tokio::time::sleep(Duration::from_millis(20)).await;
            debounced.add_debounced((), hour, hour);
            if key.name() == "broken" { Err("on purpose") } else { Ok(()) }
        }
    }));
    let rebuilds = Arc::new(Mutex::new(0));
    let counter = Arc::clone(&rebuilds);
    tokio::spawn(rebuild.work_async(move |()| {
        *counter.lock().unwrap() += 1;
        if *counter.lock().unwrap() == 1 {
            std::panic::resume_unwind(Box::new("only once"));
        }
        async { Ok::<(), Error>(()) }
    }));

    keys.add_after(Key::new("default", "periodic"), hour);
    let idle = cluster.idle(&factory).await.unwrap();
    assert!(*rebuilds.lock().unwrap() > 1);
    assert!(
        matches!(&idle.problems[..], [key, panic] if key.ends_with("default/broken: on purpose") && panic.contains("only once")),
        "{idle:?}"
    );

    let listed = factory.client().api::<ConfigMap>().list("default", &ListOptions::default()).await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().filter_map(|map| map.metadata.name.as_deref())), ["broken", "good"]);
}
