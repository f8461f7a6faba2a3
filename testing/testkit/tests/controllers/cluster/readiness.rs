//! Children whose readiness depends on the time or on their schema.

use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");
const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const THINGS: Resource = Resource::namespaced("things.example.com", "v1", "things", "Thing");

on_both_servers!(wait_idle_skips_the_time_to_settle, skipped_child_is_judged_by_its_schema_after_a_restart);

/// The reasons that `cx.readiness` has given.
type Reasons = Arc<Mutex<Vec<String>>>;

fn define(cluster: &Cluster, resource: &Resource, schema: Value) {
    let version = json!({
        "name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema},
    });
    let names = json!({"plural": resource.plural, "kind": resource.kind});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{}.{}", resource.plural, resource.group)},
        "spec": {"group": resource.group, "scope": "Namespaced", "names": names, "versions": [version]},
    });
    cluster.apply(&definition.to_string()).unwrap();
}

fn open() -> Value {
    json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

fn without_status() -> Value {
    json!({"type": "object", "properties": {"spec": open()}})
}

fn create_site(cluster: &Cluster, things: Value) {
    define(cluster, &SITES, open());
    define(cluster, &THINGS, things);
    cluster.apply("{apiVersion: example.com/v1, kind: Site, metadata: {name: a}, spec: {size: 1}}").unwrap();
}

fn start(cluster: &Cluster) -> (Factory, Reasons) {
    start_on(cluster.factory().unwrap())
}

/// A Site has a ConfigMap, and a Thing with the Site's spec. The Thing is skipped if that has `frozen`.
fn start_on(factory: Factory) -> (Factory, Reasons) {
    let reasons = Reasons::default();
    let log = Arc::clone(&reasons);
    let things = factory.informer_of::<DynamicObject>(THINGS);
    let controller = Controller::new(factory.informer_of::<DynamicObject>(SITES)).field_manager("sites");
    let maps = factory.informer_of::<DynamicObject>(MAPS);
    let reconciler = controller.manages(&things).manages(&maps).reconcile(move |site: Obj<DynamicObject>, cx: Context<_>| {
        let spec = site.parse::<Value>()?["spec"].take();
        cx.apply_child(&site, Child::new(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})))?;
        if spec["frozen"] == true {
            cx.skip_child(&THINGS, &site.key().to_key())?;
        } else {
            let child = json!({"apiVersion": THINGS.api_version(), "kind": "Thing", "metadata": {"name": "a"}, "spec": spec});
            cx.apply_child(&site, Child::new(child))?;
        }
        log.lock().unwrap().push(cx.readiness()?.reason().into());
        Ok(End::complete())
    });
    reconciler.may_prune_resource(THINGS).owns_status().start();
    (factory, reasons)
}

fn reason(cluster: &Cluster) -> Value {
    cluster.get("sites", "a").unwrap().unwrap()["status"]["conditions"][0]["reason"].take()
}

fn wait_idle_skips_the_time_to_settle(cluster: Cluster) {
    create_site(&cluster, open());
    let (factory, reasons) = start(&cluster);
    cluster.wait_idle(&factory).unwrap();
    cluster.patch("things", "a", &json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})).unwrap();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(reason(&cluster), "Ready");
    assert!(!reasons.lock().unwrap().drain(..).any(|reason| reason == "Settling"));

    cluster.patch("sites", "a", &json!({"spec": {"size": 2}})).unwrap();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(reasons.lock().unwrap()[0], "Settling");
    assert_eq!(reason(&cluster), "Ready");
}

fn skipped_child_is_judged_by_its_schema_after_a_restart(cluster: Cluster) {
    create_site(&cluster, without_status());
    let (factory, _) = start(&cluster);
    cluster.wait_idle(&factory).unwrap();
    // A real server publishes the schema of a new CRD a moment late.
    let started = std::time::Instant::now();
    while reason(&cluster) != "Ready" {
        assert!(started.elapsed() < Duration::from_secs(60), "the Site is still {}", reason(&cluster));
        std::thread::sleep(Duration::from_millis(50));
    }
    factory.stop(Duration::from_secs(60)).unwrap();

    cluster.patch("sites", "a", &json!({"spec": {"frozen": true}})).unwrap();
    let (factory, reasons) = start(&cluster);
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(reasons.lock().unwrap()[0], "Ready");
}

#[test]
fn schema_is_not_requested_again_by_later_reconciles() {
    let count_reads = |things: Value| {
        let cluster = Cluster::simulated().unwrap();
        create_site(&cluster, things);
        let reads = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&reads);
        let client = cluster.factory::<Factory>().unwrap().client().with_request_hook(Arc::new(move |report| {
            counter.fetch_add(usize::from(report.method == "GET"), Ordering::Relaxed);
        }));
        let (factory, reasons) = start_on(Factory::new(client));
        cluster.wait_idle(&factory).unwrap();
        reads.store(0, Ordering::Relaxed);
        reasons.lock().unwrap().clear();
        for round in 0..3 {
            cluster.patch("sites", "a", &json!({"metadata": {"labels": {"round": round.to_string()}}})).unwrap();
            cluster.wait_idle(&factory).unwrap();
        }
        assert!(reasons.lock().unwrap().len() >= 3);
        (reason(&cluster), reads.load(Ordering::Relaxed))
    };
    assert_eq!(count_reads(without_status()), (json!("Ready"), 0));
    assert_eq!(count_reads(open()), (json!("NoReadyCondition"), 0));
}
