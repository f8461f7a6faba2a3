//! Tests of `informer-testkit` that need a runtime.

use crate::reconcile::ConfigMap;
use informer_blocking::prelude::*;
use informer_testkit::{Cluster, Explorer, Fault};
use serde_json::{Value, json};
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
        $runtime::Controller::new(factory.informer::<ConfigMap>()).start(move |key, cx| {
            let client = client.clone();
            async move {
                if let Some(map) = cx.get(&key) {
                    client.merge_patch::<ConfigMap>(&key, &next_mark(&map)).await?;
                }
                Ok(Outcome::done())
            }
        })
    }};
}

#[test]
fn wait_idle_covers_chained_reconciles_retries_and_held_keys() {
    let (cluster, factory) = Cluster::start::<Factory>(["src/bugs/crd.yaml"]).unwrap();
    let (client, hour) = (factory.client().clone(), Duration::from_secs(3_600));
    let maps = factory.informer::<ConfigMap>();
    let _controller = Controller::new(maps.clone()).read_own_writes(hour).start(move |key, cx| {
        client.merge_patch::<ConfigMap>(&key, &next_mark(&cx.get(&key).unwrap()))?;
        Ok(Outcome::requeue_after(hour))
    });
    let faults = [Fault::fail(500).times(20), Fault::lose_response().nth(2), Fault::delay(Duration::from_millis(20))];
    for fault in faults.iter().cycle().take(12) {
        cluster.inject(fault.clone().method("PATCH"));
        cluster.apply(MAP).unwrap();
        assert_eq!(cluster.wait_idle(&factory).unwrap().problems, [""; 0]);
        assert_eq!((count(&cluster), cluster.server(|server| server.pending_faults())), (json!("xxx"), 0));
        assert_eq!(maps.lister().get(&Key::new("default", "a")).unwrap().data["count"], "xxx");
    }
    cluster.inject(Fault::fail(403).always());
    cluster.apply(MAP).unwrap();
    assert!(cluster.wait_idle(&factory).unwrap().problems[0].contains("fault injected by the test"));
}

#[test]
fn a_blocked_mapper_is_not_idle() {
    let cluster = Cluster::new().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let (release, blocked) = mpsc::channel::<()>();
    let (maps, blocked) = (factory.informer::<ConfigMap>(), std::sync::Mutex::new(blocked));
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

#[tokio::test]
async fn idle_can_be_awaited_on_a_single_thread() {
    let cluster = Cluster::new().unwrap();
    let factory = cluster.factory().unwrap();
    let _controller = count_on!(informer_tokio, &factory);
    let (_fed, feeder) = factory.fed(informer_tokio::FedSpec::<crate::reconcile::Widget>::new()).unwrap();
    feeder.list([], informer_tokio::Version::new("1")).unwrap();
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
        // Two faults for each of three writes, a stale cache for each of four changes, and lag, missed and down.
        assert_eq!(report.runs, 13);
    }
}

#[test]
fn mistakes_in_a_test_get_an_error_that_names_them() {
    let (cluster, factory) = Cluster::start::<Factory>(["src/bugs/crd.yaml"]).unwrap();
    let _widgets = factory.informer::<crate::reconcile::Widget>();
    let database = "{apiVersion: example.com/v1, kind: Database, metadata: {name: a}, replicas: -1}";
    for (result, cause) in [
        (cluster.apply_file("missing.yaml"), "missing.yaml"),
        (cluster.apply("a: ["), "invalid YAML"),
        (cluster.apply("{apiVersion: v1, kind: Pod}"), "no metadata.name"),
        (cluster.apply(&MAP.replace("ConfigMap", "Map")), "kind Map of v1 is not served"),
        (cluster.apply(database), "replicas: Invalid value: -1"),
        (cluster.delete("pods", "a"), "not found"),
        (cluster.wait_idle(&factory).map(drop), "widgets.example.com is watched but not served"),
        (Explorer::new(|_: &Factory| Ok(())).run().map(drop), "no controller was started"),
    ] {
        assert!(result.as_ref().is_err_and(|error| error.to_string().contains(cause)), "{cause}: {result:?}");
    }
}
