//! A replica with lagging watches takes over. No child may be rolled back at any point in its history.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use example_operator::App;
use example_operator::tasks::Release;
use informer_blocking::caching::Tuning;
use informer_blocking::monitoring::Observed;
use informer_blocking::prelude::*;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use test_support::LateWatches;
use test_support::Replica;

type Names = Arc<Mutex<BTreeSet<String>>>;

/// A replica behind its own proxy.
struct Lagging {
    replica: Replica,
    proxy: LateWatches,
    /// The controller and the name of each finished reconcile.
    reconciled: Names,
}

/// Each App has an external resource, a generated Secret, and a ConfigMap with its image and a shared setting. The
/// example operator runs too and adds a Deployment.
fn start(
    cluster: &Cluster,
    namespace: &str,
    identity: &str,
    (sharded, waits): (bool, bool),
    external: &Names,
) -> Lagging {
    let proxy = LateWatches::to(cluster.config("admin"), namespace);
    let reconciled = Names::default();
    let log = Arc::clone(&reconciled);
    let observer = FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::Reconcile(finished) = observed {
            log.lock().unwrap().insert(format!("{} {}", finished.controller, finished.key.name()));
        }
    }));
    let [lease, renew, retry] = [120_000, 90_000, 200].map(Duration::from_millis);
    let mut options = ManagerOptions::new().handle_signals(false).factory(observer);
    if !waits {
        options = options.without_freshness_wait();
    }
    if !sharded {
        options = options.leader_election(LeaderElection::new("lock").timing(lease, renew, retry));
    }
    let mut manager = Manager::new(Client::connect(proxy.config.clone()).unwrap(), options).unwrap();
    let secrets = manager
        .factory()
        .informer_with(InformerSpec::<Secret>::new().namespace(namespace).without_managed_fields())
        .lister();
    let maps = manager.factory().informer_with(InformerSpec::<ConfigMap>::new().namespace(namespace));
    let external = Arc::clone(external);
    let scope = namespace.to_string();
    let spec = move || InformerSpec::<DynamicObject>::of(App::resource()).namespace(&scope);
    let setup = move |apps: Informer<DynamicObject>| {
        let secrets = secrets.clone();
        let settings = maps.lister();
        let external = Arc::clone(&external);
        let controller = Controller::new(apps).named("test").read_own_writes(Duration::from_secs(1));
        controller.watches_fn(&maps, |map| [Key::new(map.key().namespace(), "changed")]).start(move |key, cx| {
            let Some(app) = cx.get(&key).filter(|app| app.metadata().deletion_timestamp.is_none()) else {
                external.lock().unwrap().remove(key.name());
                return Ok(Outcome::done());
            };
            let client = cx.client().with_field_manager("test");
            external.lock().unwrap().insert(key.name().into());
            if !secrets.list().iter().any(|secret| secret.key().name().starts_with(key.name())) {
                client.api::<Secret>().create(key.namespace(), &json!({"metadata": {"generateName": key.name()}}))?;
            }
            let setting = settings.get(&Key::new(key.namespace(), "settings")).unwrap().data.clone().unwrap();
            let data = json!({"image": app.parse::<Value>()?["spec"]["image"], "setting": setting["value"]});
            client.api::<ConfigMap>().apply(&key, &json!({"data": data}))?;
            Ok(Outcome::done())
        });
    };
    let example = |apps| _ = crate::example::threads::start(apps, Arc::new(Release::new(None)));
    let scope = namespace.to_string();
    let factory = manager.factory().clone();
    let typed = move || InformerSpec::new().namespace(&scope);
    if sharded {
        let sharding = |name| Sharding::new(name, 1).identity(identity).timing(lease, renew, retry);
        manager.sharded(sharding("lock"), spec, move |apps, _| setup(apps)).unwrap();
        manager.sharded(sharding("example"), typed, move |apps, _| example(apps)).unwrap();
    } else {
        setup(manager.factory().informer_with(spec()));
        example(factory.informer_with(typed()));
    }
    Lagging { replica: Replica::spawn(manager.handle(), || manager.run()), proxy, reconciled }
}

/// Two identities, of which the first keeps a single shard when the second joins.
fn identities() -> [&'static str; 2] {
    use informer_core::selector::Shard;
    use informer_core::time::Time;
    use informer_operator::__private::sharding::Assignment;
    use informer_operator::leader::Record;
    let mut view = Assignment::new("lock", ShardBy::Key, 1, "a");
    let record =
        |holder: &str| Record { version: informer_core::Version::new("1"), holder: holder.into(), duration: PATIENCE };
    let members = [(view.member_lease(1), record("a")), (view.member_lease(2), record("b"))];
    view.listed(Time::ZERO, Time::ZERO, members);
    if Shard::all(ShardBy::Key, 1).all(|shard| view.is_assigned(shard)) { ["a", "b"] } else { ["b", "a"] }
}

/// Returns what went wrong.
fn trial(cluster: &Cluster, sharded: bool, waits: bool) -> Vec<&'static str> {
    let admin = cluster.admin();
    let mut config = cluster.config("admin");
    let namespace = format!("failover-{sharded}-{waits}");
    config.namespace = namespace.clone();
    let mut fixtures = example_operator::cluster::Cluster::connect(config).unwrap();
    fixtures.install().and_then(|()| fixtures.set_secret("password")).unwrap();
    let [apps, maps, secrets, deployments] =
        [("apis/example.com", "apps"), ("api", "configmaps"), ("api", "secrets"), ("apis/apps", "deployments")]
            .map(|(group, plural)| format!("/{group}/v1/namespaces/{namespace}/{plural}"));
    let set_app = |name: &str, image: &str| {
        let spec = json!({"image": image, "replicas": 1, "secret": "credentials"});
        let app = json!({"apiVersion": "example.com/v1", "kind": "App", "metadata": {"name": name}, "spec": spec})
            .to_string();
        eventually("the App is stored", || {
            admin.ask("APPLY", &format!("{apps}/{name}?fieldManager=user"), &app).status < 300
        });
    };
    let fields = [
        ("image", &maps, "/data/image"),
        ("setting", &maps, "/data/setting"),
        ("Deployment", &deployments, "/spec/template/spec/containers/0/image"),
    ];
    let converges = |name: &str, value: &str| {
        for (what, path, field) in &fields {
            eventually(what, || {
                admin.ask("GET", &format!("{path}/{name}"), "").json().pointer(field) == Some(&json!(value))
            });
        }
    };

    admin.must("POST", &maps, r#"{"metadata": {"name": "settings"}, "data": {"value": "v1"}}"#);
    let external = Names::default();
    let [first, second] = identities();
    let leader = start(cluster, &namespace, first, (sharded, waits), &external);
    for name in ["changed", "deleted"] {
        set_app(name, "v1");
        converges(name, "v1");
    }
    let standby = start(cluster, &namespace, second, (sharded, waits), &external);
    eventually("the standby has synced", || standby.replica.handle.is_ready());
    standby.proxy.hold();
    if waits {
        cluster.kill();
        cluster.start_server();
    }

    admin.must("PATCH", &format!("{maps}/settings"), r#"{"data": {"value": "v2"}}"#);
    set_app("changed", "v2");
    admin.must("DELETE", &format!("{apps}/deleted"), "");
    converges("changed", "v2");
    set_app("new", "v2");
    converges("new", "v2");
    eventually("the cleanup", || !external.lock().unwrap().contains("deleted"));
    let version = admin.must("GET", &maps, "")["metadata"]["resourceVersion"].as_str().unwrap().to_string();
    if sharded {
        // The informers that start with the shard must be able to sync.
        standby.proxy.hold_open();
    }
    leader.replica.stop();

    // Each controller has two keys, whether its cache is old or new.
    eventually("the takeover", || standby.reconciled.lock().unwrap().len() >= 4);
    let mut faults = Vec::from_iter(external.lock().unwrap().contains("deleted").then_some("recreated"));
    standby.proxy.release();
    converges("changed", "v2");
    standby.replica.stop();

    for (what, path, field) in fields {
        let history = admin.ask("GET", &format!("{path}?watch=true&resourceVersion={version}&timeoutSeconds=1"), "");
        let events: Vec<Value> = history.body.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(history.status == 200 && events.iter().all(|event| event["type"] != "ERROR"), "{history:?}");
        let is_old = |event: &Value| event["type"] != "DELETED" && event["object"].pointer(field) == Some(&json!("v1"));
        faults.extend(events.iter().any(is_old).then_some(what));
    }
    faults.extend((admin.must("GET", &secrets, "")["items"].as_array().unwrap().len() != 4).then_some("duplicate"));
    faults
}

#[test]
#[ignore = "needs a real API server"]
fn failover_to_a_leader_with_late_watches_rolls_nothing_back() {
    let cluster = cluster();
    assert_eq!(trial(&cluster, false, true), [""; 0]);
    assert_eq!(trial(&cluster, false, false)[..3], ["recreated", "image", "setting"]);
}

#[test]
#[ignore = "needs a real API server"]
fn failover_of_a_shard_with_late_watches_rolls_nothing_back() {
    let cluster = cluster();
    assert_eq!(trial(&cluster, true, true), [""; 0]);
    assert_eq!(trial(&cluster, true, false), ["setting", "duplicate"]);
}

fn pods_behind_a_proxy(cluster: &Cluster, namespace: &str, tuning: Tuning) -> (LateWatches, Factory, Informer<Pod>) {
    let namespace = cluster.namespace(namespace);
    for name in ["a", "b", "c"] {
        let pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "app", "image": "i"}]}});
        cluster.admin().must("POST", &format!("/api/v1/namespaces/{namespace}/pods"), &pod.to_string());
    }
    let proxy = LateWatches::to(cluster.config("admin"), &namespace);
    let factory = Factory::new(Client::connect(proxy.config.clone()).unwrap());
    let pods = factory.informer_with(InformerSpec::new().namespace(&namespace).tuning(tuning));
    factory.start();
    factory.synced(PATIENCE).unwrap();
    proxy.hold_open();
    (proxy, factory, pods)
}

#[test]
#[ignore = "needs a real API server"]
fn catch_up_of_a_large_quiet_cache_needs_no_list() {
    let cluster = cluster();
    let mut tuning = Tuning::default();
    tuning.catch_up_relist_bytes = 0;
    let (proxy, factory, pods) = pods_behind_a_proxy(&cluster, "catch-up", tuning);
    cluster.admin().must("DELETE", &format!("/api/v1/namespaces/{}/pods/a", proxy.config.namespace), "");
    cluster.namespace("catch-up-unrelated-write");
    factory.catch_up(PATIENCE).unwrap();
    // Before `ConsistentListFromCache`, the bookmarks of a quiet resource do not advance.
    let lists = if cluster.minor_version() > 30 { 1 } else { 2 };
    assert_eq!((pods.lister().len(), factory.health().informers[0].lists), (2, lists), "{:#?}", proxy.requests());
}

#[test]
#[ignore = "needs a real API server"]
fn read_own_writes_sees_an_eviction_and_a_collection_delete() {
    let cluster = cluster();
    let (proxy, _factory, pods) = pods_behind_a_proxy(&cluster, "own-eviction", Tuning::default());
    proxy.hold();
    let (sender, seen) = std::sync::mpsc::channel();
    let running = Controller::new(pods).when_fn(|_| false).read_own_writes(100 * PATIENCE).start(move |key, cx| {
        let pods = cx.client().api::<Pod>();
        let count = cx.lister().len();
        sender.send(count)?;
        match count {
            3 => pods.evict(&key, DeleteOptions::default())?,
            2 => pods.delete_collection(key.namespace(), &ListOptions::default(), DeleteOptions::default())?,
            _ => return Ok(Outcome::done()),
        }
        Ok(Outcome::requeue_after(Duration::ZERO))
    });
    running.enqueue(Key::new(&proxy.config.namespace, "a"));
    assert_eq!(seen.recv_timeout(PATIENCE), Ok(3));
    if cluster.minor_version() >= 38 {
        // The eviction's response has a version, so the reconcile waits for its event, as after any write.
        assert!(seen.recv_timeout(Duration::from_secs(1)).is_err());
        proxy.release();
    }
    assert_eq!([(); 2].map(|()| seen.recv_timeout(PATIENCE).unwrap()), [2, 0]);
}

#[test]
#[ignore = "needs a real API server"]
fn annotating_a_dead_holders_lease_does_not_prevent_takeover() {
    let cluster = cluster();
    let admin = cluster.admin();
    let namespace = cluster.namespace("annotated-lease");
    let leases = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
    let names = ["lock", "lock-key-1-shard-0", "lock-key-1-member-0"];
    for name in names {
        let metadata = json!({"name": name, "labels": {"informer-shard-group": "lock"}});
        let spec = json!({"holderIdentity": identities()[0], "leaseDurationSeconds": 2});
        admin.must("POST", &leases, &json!({"metadata": metadata, "spec": spec}).to_string());
    }
    let election = LeaderElection::new("lock").namespace(&namespace).identity(identities()[1]);
    let options = ManagerOptions::new().handle_signals(false).leader_election(election);
    let mut manager = Manager::new(Client::connect(cluster.config("admin")).unwrap(), options).unwrap();
    let sharding = Sharding::new("lock", 1).namespace(&namespace).identity(identities()[1]);
    manager.sharded(sharding, move || InformerSpec::<Pod>::new().namespace(&namespace), |_, _| {}).unwrap();
    let replica = Replica::spawn(manager.handle(), || manager.run());
    let mut round = 0;
    eventually("both takeovers", || {
        round += 1;
        let patch = json!({"metadata": {"annotations": {"round": round.to_string()}}}).to_string();
        let patched = names.map(|name| admin.ask("PATCH", &format!("{leases}/{name}"), &patch).json());
        patched[..2].iter().all(|lease| lease["spec"]["holderIdentity"] == identities()[1])
    });
    replica.stop();
}
