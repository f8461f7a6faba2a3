//! Tests of `Cluster`.

/// Runs functions that take a `Cluster` on the simulator and on a real server.
macro_rules! on_both_servers {
    ($($test:ident),* $(,)?) => {
        mod simulated {
            $(#[test]
            fn $test() {
                super::$test(informer_testkit::Cluster::simulated().unwrap());
            })*
        }
        mod real {
            $(#[test]
            #[ignore = "needs a real API server"]
            fn $test() {
                super::$test(informer_testkit::Cluster::real().unwrap());
            })*
        }
    };
}

mod admission;
mod cel;
mod check;
mod duplicates;
mod fixtures;
mod indexed_reads;
mod informer_shards;
mod manager;
mod namespaces;
mod nulls;
mod outage;
mod plan;
mod projection;
mod projection_routes;
mod raw;
mod readiness;
mod related_shards;
mod sizes;
mod stop;
mod templates;
mod validation;

use crate::types::ConfigMap;
use informer_blocking::prelude::*;
use informer_testkit::{Cluster, Explorer, Fault};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {count: ''}}";

/// A patch that adds one more mark, up to three. Each write causes the next reconcile.
fn next_mark(map: &ConfigMap) -> Value {
    // The version keeps a late retry from writing a stale count over a reset one.
    let metadata = json!({"resourceVersion": map.metadata.resource_version});
    json!({"metadata": metadata, "data": {"count": format!("{:.2}x", map.data["count"])}})
}

fn count(cluster: &Cluster) -> Value {
    cluster.get("configmaps", "a").unwrap().unwrap()["data"]["count"].take()
}

macro_rules! count_on {
    ($runtime:ident, $factory:expr) => {{
        let factory: &$runtime::Factory = $factory;
        let client = factory.client().clone();
        $runtime::Controller::new(factory.informer_with(in_default())).start(move |key, cx| {
            let client = client.clone();
            async move {
                if let Some(map) = cx.get(&key) {
                    client.api::<ConfigMap>().merge_patch(&key, &next_mark(&map)).await?;
                }
                Ok(Outcome::done())
            }
        })
    }};
}

on_both_servers!(
    wait_idle_covers_chained_reconciles_retries_and_held_keys,
    a_blocked_mapper_is_not_idle,
    a_requeue_that_runs_early_runs_only_once,
    each_panic_is_a_problem_once,
    idle_can_be_awaited_on_a_single_thread,
    wait_idle_delivers_every_event_to_filtered_informers,
    wait_idle_tells_periodic_from_endless_writes,
    wait_idle_follows_an_optional_kind,
    fault_rules_match_the_same_requests,
    mistakes_in_a_test_get_an_error_that_names_them,
);

/// The ConfigMaps of the namespace `default`, because a real server has others of its own.
fn in_default() -> InformerSpec<ConfigMap> {
    InformerSpec::new().namespace("default")
}

fn wait_idle_covers_chained_reconciles_retries_and_held_keys(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let (client, hour) = (factory.client().clone(), Duration::from_secs(3_600));
    let maps = factory.informer_with(in_default());
    let _controller = Controller::new(maps.clone()).read_own_writes(hour).start(move |key, cx| {
        client.api::<ConfigMap>().merge_patch(&key, &next_mark(&cx.get(&key).unwrap()))?;
        Ok(Outcome::requeue_after(hour))
    });
    let faults = [Fault::fail(500).times(20), Fault::lose_response().nth(2), Fault::delay(Duration::from_millis(20))];
    for fault in faults.iter().cycle().take(12) {
        cluster.inject(fault.clone().method("PATCH"));
        cluster.apply(MAP).unwrap();
        assert_eq!(cluster.wait_idle(&factory).unwrap().problems, [""; 0]);
        assert_eq!((count(&cluster), cluster.pending_faults()), (json!("xxx"), 0));
        assert_eq!(maps.lister().get(&Key::new("default", "a")).unwrap().data["count"], "xxx");
    }
    cluster.inject(Fault::fail(403).always());
    cluster.apply(MAP).unwrap();
    assert!(cluster.wait_idle(&factory).unwrap().problems[0].contains("fault injected by the test"));
}

fn each_panic_is_a_problem_once(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let maps = factory.informer_with(in_default());
    let controller = Controller::new(maps).when_fn(|event| event.key().name() != "c" || panic!("in a predicate"));
    let _controller = controller.start(|key, cx| {
        assert!(key.name() == "a" && cx.attempt() > 1, "no luck");
        Ok(Outcome::done())
    });
    for name in ["name: a", "name: b", "name: c"] {
        cluster.apply(&MAP.replace("name: a", name)).unwrap();
    }
    let problems = cluster.wait_idle(&factory).unwrap().problems;
    assert!(problems[0].starts_with("default/b: attempt "), "{problems:?}");
    let predicate = "default/c: a predicate or mapper of configmaps panicked: in a predicate";
    assert_eq!(problems[1..], ["default/a: a reconcile panicked: no luck", predicate]);
    assert_eq!(cluster.wait_idle(&factory).unwrap().problems.len(), 1);
}

fn a_requeue_that_runs_early_runs_only_once(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let runs = AtomicUsize::new(0);
    let controller = Controller::new(factory.informer_with(in_default())).start(move |_, _| {
        let is_first = runs.fetch_add(1, Ordering::Relaxed) == 0;
        Ok(if is_first { Outcome::requeue_after(Duration::from_secs(3_600)) } else { Outcome::done() })
    });
    cluster.apply(MAP).unwrap();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!((controller.counts().requeued, controller.counts().done), (1, 1));
}

fn a_blocked_mapper_is_not_idle(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let (release, blocked) = mpsc::channel::<()>();
    let (maps, blocked) = (factory.informer_with(in_default()), std::sync::Mutex::new(blocked));
    let mapper = mapped(move |_: &Obj<ConfigMap>| {
        _ = blocked.lock().unwrap().recv();
        [Key::new("default", "other")]
    });
    let controller = Controller::new(maps.clone()).watches(&maps, mapper).start(|_, _| Ok(Outcome::done()));
    cluster.wait_idle(&factory).unwrap();
    cluster.apply(MAP).unwrap();
    let result = cluster.clone().timeout(Duration::from_millis(300)).wait_idle(&factory);
    assert!(matches!(result, Err(informer_testkit::Error::Timeout(_))), "{result:?}");
    drop(release);
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(controller.counts().done, 2);
}

#[tokio::main(flavor = "current_thread")]
async fn idle_can_be_awaited_on_a_single_thread(cluster: Cluster) {
    let factory = cluster.factory().unwrap();
    let _controller = count_on!(informer_tokio, &factory);
    let (_fed, feeder) = factory.fed(informer_tokio::sources::FedSpec::<crate::types::Widget>::new()).unwrap();
    feeder.list([], informer_tokio::objects::Version::new("1")).unwrap();
    cluster.apply(MAP).unwrap();
    cluster.idle(&factory).await.unwrap();
    assert_eq!(count(&cluster), "xxx");
}

#[test]
fn async_controllers_can_be_explored() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let on_tokio = Explorer::new(|factory| Ok(count_on!(informer_tokio, factory))).step("create", |it| it.apply(MAP));
    let on_smol = Explorer::new(|factory| Ok(count_on!(informer_smol, factory))).step("create", |it| it.apply(MAP));
    for report in [on_tokio.run().unwrap(), on_smol.run().unwrap()] {
        report.assert_clean();
        // Four faults for each of three writes, a stale cache for each of four changes, and lag, missed and down.
        assert_eq!(report.runs, 19);
    }
}

fn wait_idle_delivers_every_event_to_filtered_informers(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let spec = || InformerSpec::<ConfigMap>::new().labels(&"tier=web".parse().unwrap());
    let (several, _namespaces) = factory.multi_namespace(spec(), ["default", "quiet"]).unwrap();
    let logs = [factory.informer_with(spec()), several].map(|informer| {
        let (sender, log) = mpsc::channel();
        informer.handle(move |_| _ = sender.send(()));
        log
    });
    let drain = || {
        cluster.wait_idle(&factory).unwrap();
        logs.each_ref().map(|log| log.try_iter().count())
    };
    drain();
    for round in 0..10 {
        let map = |namespace: &str, tier: &str| {
            let metadata = json!({"namespace": namespace, "name": "a", "labels": {"tier": tier}});
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"n": round.to_string()}})
        };
        cluster.apply(&map("other", "web").to_string()).unwrap();
        cluster.apply(&map("quiet", "db").to_string()).unwrap();
        assert_eq!(drain(), [1, 0]);
        // The caches have the same contents before and after this.
        cluster.apply(&map("default", "web").to_string()).unwrap();
        cluster.delete("configmaps", "a").unwrap();
        drain();
        assert_eq!(drain(), [0, 0], "an event arrived after the wait");
    }
}

fn wait_idle_tells_periodic_from_endless_writes(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let (maps, runs) = (factory.client().api::<ConfigMap>(), AtomicUsize::new(0));
    let _controller = Controller::new(factory.informer_with(in_default())).start(move |key, cx| {
        if let Some(map) = cx.get(&key).filter(|map| map.data["count"] == "endless") {
            maps.merge_patch(&key, &json!({"data": {"version": map.metadata.resource_version}}))?;
        } else {
            let time = format!("2026-01-01T00:00:00.{}Z", runs.fetch_add(1, Ordering::Relaxed));
            let log = json!({"metadata": {"annotations": {"checked": time}}});
            maps.merge_patch(&Key::new("other", "a"), &log)?;
        }
        Ok(Outcome::requeue_after(Duration::from_secs(3_600)))
    });
    cluster.apply(&MAP.replace("name: a", "name: a, namespace: other")).unwrap();
    cluster.apply(MAP).unwrap();
    assert_eq!(cluster.wait_idle(&factory).unwrap().problems, [""; 0]);
    cluster.apply(&MAP.replace("''", "endless")).unwrap();
    let error = cluster.max_writes(20).wait_idle(&factory).unwrap_err();
    assert!(error.to_string().contains("configmaps default/a was written"), "{error}");
}

fn wait_idle_follows_an_optional_kind(cluster: Cluster) {
    let factory: Factory = cluster.factory().unwrap();
    let resource = Resource::namespaced("example.com", "v1", "databases", "Database");
    let databases = factory.informer_with(InformerSpec::<DynamicObject>::of(resource).optional());
    let state = || {
        cluster.wait_idle(&factory).unwrap();
        (databases.is_installed(), databases.lister().len())
    };
    assert_eq!(state(), (false, 0));
    cluster.apply_file("../../examples/src/bugs/crd.yaml").unwrap();
    assert_eq!(state(), (true, 0));
    cluster.apply("{apiVersion: example.com/v1, kind: Database, metadata: {name: a}}").unwrap();
    assert_eq!(state(), (true, 1));
    cluster.delete("customresourcedefinitions", "databases.example.com").unwrap();
    assert_eq!(state(), (false, 0));
}

fn fault_rules_match_the_same_requests(cluster: Cluster) {
    let client = Client::connect(cluster.config()).unwrap();
    let (maps, key) = (client.api::<ConfigMap>(), Key::new("default", "a"));
    let set = |value: &str| maps.merge_patch(&key, &json!({"data": {"count": value}})).map(drop);
    cluster.apply(MAP).unwrap();

    for other in
        [Fault::fail(409).name("b"), Fault::fail(409).resource("configmaps/status"), Fault::fail(409).method("PUT")]
    {
        cluster.inject(other);
    }
    cluster.inject(Fault::fail(409).resource("configmaps").name("a").nth(2));
    assert!(set("1").is_ok() && set("2").unwrap_err().is_conflict());
    assert_eq!((count(&cluster), cluster.pending_faults()), (json!("1"), 3));
    let named_b = client.api_of::<DynamicObject>(ConfigMap::resource());
    let b: DynamicObject = serde_json::from_str(r#"{"metadata": {"name": "b"}}"#).unwrap();
    assert!(named_b.create("default", &b).unwrap_err().is_conflict());
    cluster.clear_faults();

    cluster.inject(Fault::lose_response().times(3));
    set("1").expect("a write that changes nothing does not count");
    assert!(set("2").is_err() && named_b.create("default", &b).is_err());
    assert!(cluster.get("configmaps", "b").unwrap().is_some());
    _ = named_b.delete(&Key::new("default", "b"), informer_blocking::DeleteOptions::default());
    assert_eq!(
        (count(&cluster), cluster.get("configmaps", "b").unwrap(), cluster.pending_faults()),
        (json!("2"), None, 0)
    );

    cluster.inject(Fault::fail(500).resource("configmapz").always());
    cluster.inject(Fault::fail(500).resource("configmaps").always());
    assert_eq!((cluster.pending_faults(), set("3").is_err(), cluster.pending_faults()), (2, true, 1));
    cluster.clear_faults();

    cluster.inject(Fault::cut_off());
    assert!(set("3").is_err() && set("4").unwrap_err().to_string().contains("503"));
    assert_eq!((count(&cluster), cluster.pending_faults()), (json!("3"), 0));
    cluster.clear_faults();

    cluster.inject(Fault::delay(Duration::from_secs(3_600)));
    let impatient = client.timeout(Duration::from_millis(200)).api::<ConfigMap>();
    while cluster.pending_faults() > 0 {
        impatient.merge_patch(&key, &json!({"data": {"count": "5"}})).unwrap_err();
    }
    set("3").unwrap();
}

fn mistakes_in_a_test_get_an_error_that_names_them(cluster: Cluster) {
    cluster.apply_file("../../examples/src/bugs/crd.yaml").unwrap();
    let [factory, empty] = [(); 2].map(|()| cluster.factory::<Factory>().unwrap());
    let _widgets = factory.informer::<crate::types::Widget>();
    let database = "{apiVersion: example.com/v1, kind: Database, metadata: {name: a}, replicas: -1}";
    for (result, cause) in [
        (cluster.apply_file("missing.yaml"), "missing.yaml"),
        (cluster.apply("a: ["), "invalid YAML"),
        (cluster.apply("{apiVersion: v1, kind: Pod}"), "no metadata.name"),
        (cluster.apply(&MAP.replace("ConfigMap", "Map")), "kind Map of v1 is not served"),
        (cluster.apply(database), "replicas: Invalid value: -1"),
        (cluster.apply(&MAP.replace("name: a", "name: 1")), "metadata.name is not a string"),
        (cluster.get("widgets", "a").map(drop), "resource \"widgets\" is not served"),
        (cluster.wait_idle(&empty).map(drop), "no controller or informer"),
        (cluster.delete("pods", "a"), "not found"),
        (cluster.wait_idle(&factory).map(drop), "widgets.example.com is watched but not served"),
        (Explorer::new(|_: &Factory| Ok(())).run().map(drop), "no controller was started"),
    ] {
        assert!(result.as_ref().is_err_and(|error| error.to_string().contains(cause)), "{cause}: {result:?}");
    }
}
