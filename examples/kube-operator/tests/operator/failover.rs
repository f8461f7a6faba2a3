//! The example's reconciler on replicas whose watches are late.

use crate::cluster::{Cluster, kube_config, writes};
use example_kube_operator::demo::{Site, wait_until};
use example_kube_operator::page::Page;
use example_kube_operator::reconciler::{Context, error_policy, reconcile};
use futures_util::TryStreamExt;
use informer_kube::KubeControllerExt;
use informer_tokio::caching::ListStrategy;
use informer_tokio::monitoring::Observed;
use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::runtime::controller::Action;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use test_support::LateWatches;
use test_support::asynchronous::{Replica, eventually};

#[derive(Clone, Copy)]
enum Mode {
    Leader,
    Shards(u16),
}

struct Lagging {
    proxy: LateWatches,
    replica: Replica,
    /// The name of each Page that was reconciled.
    reconciled: Arc<Mutex<BTreeSet<String>>>,
}

impl Lagging {
    fn start(cluster: &Cluster, identity: &str, mode: Mode, options: ManagerOptions) -> Self {
        let (proxy, reconciled) = (cluster.proxy(), Arc::new(Mutex::new(BTreeSet::new())));
        let log = Arc::clone(&reconciled);
        let mut options = options.handle_signals(false).factory(FactoryOptions::observed(Arc::new(move |observed| {
            if let Observed::Reconcile(finished) = observed {
                log.lock().unwrap().insert(finished.key.name().to_string());
            }
        })));
        let [lease, renew, retry] = [120_000, 90_000, 200].map(Duration::from_millis);
        if let Mode::Leader = mode {
            options =
                options.leader_election(LeaderElection::new("lock").identity(identity).timing(lease, renew, retry));
        }
        let mut manager = Manager::new(Client::connect(proxy.config.clone()).unwrap(), options).unwrap();
        let client = informer_kube::kube5::client(manager.factory().client(), kube_config(&proxy)).unwrap();
        let (maps, context) = (manager.factory().informer::<ConfigMap>(), Arc::new(Context { client }));
        let start = move |pages| {
            Controller::<Page>::new(pages).owns(&maps).start_kube(reconcile, error_policy, Arc::clone(&context));
        };
        // A shard's first list would be held too if it were a streaming list.
        let spec = || InformerSpec::new().strategy(ListStrategy::Paged);
        match mode {
            Mode::Leader => start(manager.factory().informer_with(spec())),
            Mode::Shards(count) => {
                let sharding = Sharding::new("lock", count).identity(identity).timing(lease, renew, retry);
                manager.sharded(sharding, spec, move |pages, _| start(pages)).unwrap();
            }
        }
        Lagging { replica: Replica::spawn(manager.handle(), manager.run()), proxy, reconciled }
    }

    async fn stop(self) {
        self.replica.stop().await;
    }
}

async fn version(site: &Site) -> String {
    site.maps.list(&ListParams::default()).await.unwrap().metadata.resource_version.unwrap()
}

/// The content of each ConfigMap that was created or changed after `version`, up to a marker that this writes.
async fn history(site: &Site, version: &str) -> Vec<String> {
    let mut marker = ConfigMap::default();
    marker.metadata.name = Some("marker".into());
    site.maps.create(&Default::default(), &marker).await.unwrap();
    let mut events = std::pin::pin!(site.maps.watch(&WatchParams::default(), version).await.unwrap());
    let mut contents = Vec::new();
    loop {
        match events.try_next().await.unwrap().unwrap() {
            WatchEvent::Added(ConfigMap { data: None, .. }) => return contents,
            WatchEvent::Added(map) | WatchEvent::Modified(map) => contents.push(map.data.unwrap()["content"].clone()),
            WatchEvent::Deleted(_) | WatchEvent::Bookmark(_) => {}
            WatchEvent::Error(error) => panic!("{error:?}"),
        }
    }
}

/// Returns what a standby with late watches wrote after it took over. The old leader had left nothing to do.
async fn takeover(options: ManagerOptions) -> Vec<String> {
    let cluster = Cluster::start();
    let mut site = Site::install(cluster.admin().await).await.unwrap();
    let leader = Lagging::start(&cluster, "a", Mode::Leader, ManagerOptions::new());
    site.set("changed", "old content").await.unwrap();
    site.set("deleted", "deleted content").await.unwrap();
    site.converge().await.unwrap();
    let standby = Lagging::start(&cluster, "b", Mode::Leader, options);
    eventually("the standby has synced", || standby.replica.handle.is_ready()).await;
    standby.proxy.hold();

    site.set("changed", "new content").await.unwrap();
    site.set("new", "new content").await.unwrap();
    site.delete("deleted").await.unwrap();
    site.converge().await.unwrap();
    assert_eq!(writes(&standby.proxy), [""; 0]);
    let version = version(&site).await;
    leader.stop().await;
    // It has two Pages, whether its cache is old or new.
    eventually("the takeover", || standby.reconciled.lock().unwrap().len() >= 2).await;
    standby.proxy.release();
    site.set("changed", "last content").await.unwrap();
    let is_published = |map: &ConfigMap| map.data.as_ref().unwrap()["content"] == "last content";
    let published =
        async || Ok(site.maps.list(&ListParams::default()).await?.into_iter().find(is_published).ok_or("old")?);
    wait_until(published).await.unwrap();
    standby.stop().await;
    let mut contents = history(&site, &version).await;
    contents.retain(|content| !["new content", "last content"].contains(&content.as_str()));
    contents.sort();
    contents
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn failover_to_a_leader_with_late_watches_rolls_nothing_back() {
    assert_eq!(takeover(ManagerOptions::new()).await, [""; 0]);
    assert_eq!(takeover(ManagerOptions::new().without_freshness_wait()).await, ["deleted content", "old content"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn shards_move_between_replicas_without_a_step_back() {
    let cluster = Cluster::start();
    let mut site = Site::install(cluster.admin().await).await.unwrap();
    let (version, names) = (version(&site).await, Vec::from_iter((0..16).map(|number| format!("page-{number}"))));
    let set_all = async |site: &mut Site, round: u32| {
        for name in &names {
            site.set(name, &format!("{name} {round}")).await.unwrap();
        }
    };
    let first = Lagging::start(&cluster, "a", Mode::Shards(4), ManagerOptions::new());
    set_all(&mut site, 1).await;
    site.converge().await.unwrap();
    let second = Lagging::start(&cluster, "b", Mode::Shards(4), ManagerOptions::new());
    set_all(&mut site, 2).await;
    eventually("the second replica writes", || !writes(&second.proxy).is_empty()).await;
    site.converge().await.unwrap();
    set_all(&mut site, 3).await;
    first.stop().await;
    set_all(&mut site, 4).await;
    site.converge().await.unwrap();
    second.stop().await;

    let history = history(&site, &version).await;
    for name in &names {
        let rounds: Vec<_> = history.iter().filter_map(|content| content.strip_prefix(&format!("{name} "))).collect();
        assert!(rounds.is_sorted() && rounds.last() == Some(&"4"), "{name}: {rounds:?}");
    }
}

/// With a stale cache, the next reconcile would send the finalizer's patch again, and fail on its `test` operation.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn read_own_writes_holds_a_key_until_the_finalizer_is_cached() {
    let cluster = Cluster::start();
    let mut site = Site::install(cluster.admin().await).await.unwrap();
    for (name, timeout, expected) in [("on", 3_600, (1, 0)), ("off", 0, (2, 1))] {
        site.set(name, "content").await.unwrap();
        let proxy = cluster.proxy();
        let factory = Factory::new(Client::connect(proxy.config.clone()).unwrap());
        let pages = factory.informer::<Page>();
        factory.start();
        factory.synced(Duration::from_secs(60)).await.unwrap();
        proxy.hold();
        let client = informer_kube::kube5::client(factory.client(), kube_config(&proxy)).unwrap();
        let controller = Controller::new(pages).when_fn(move |event| event.key().name() == name);
        let controller = controller.workers(1).read_own_writes(Duration::from_secs(timeout));
        let running = controller.start_kube(reconcile, |_, _, _| Action::await_change(), Arc::new(Context { client }));
        eventually("the finalizer is added", || running.counts().done == 1).await;
        running.enqueue(Key::new("default", name));
        running.enqueue(Key::new("default", "absent"));
        eventually("the later key has run", || running.counts().done == 2).await;
        assert_eq!((writes(&proxy).len(), running.counts().given_up), expected, "{name}");
        proxy.release();
        site.converge().await.unwrap();
    }
}
