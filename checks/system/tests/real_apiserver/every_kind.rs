//! `follow_kinds` while the preferred version of a kind changes under a stream of new objects.

use crate::harness::{Cluster, PATIENCE, eventually};
use crate::sync::DEFINITIONS;
use informer_blocking::kinds::KindEvent;
use informer_blocking::{Client, DynamicObject, Factory, InformerSpec, Notification, Resource};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const GROUP: &str = "kinds.test";

/// v2 is preferred while it is served.
fn versions(serves_v2: bool) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    json!([
        {"name": "v1", "served": true, "storage": true, "schema": schema},
        {"name": "v2", "served": serves_v2, "storage": false, "schema": schema},
    ])
}

#[test]
#[ignore = "needs a real API server"]
fn slow_change_of_the_version_deletes_no_new_object() {
    let cluster = Cluster::start("every-kind", &[]);
    let admin = cluster.admin();
    let things = Resource::dynamic(GROUP, "v1", "things", "Thing", false);
    let names = json!({"kind": "Thing", "plural": "things"});
    let spec = json!({"group": GROUP, "scope": "Cluster", "names": names, "versions": versions(false)});
    admin.must("POST", DEFINITIONS, &json!({"metadata": {"name": things.to_string()}, "spec": spec}).to_string());
    eventually("the kind is served", || admin.ask("GET", &things.path(None), "").status == 200);

    let client = Client::connect(cluster.config("admin")).unwrap();
    let api = client.api_of::<DynamicObject>(things.clone());
    let factory = Factory::new(client);
    // Following the CRDs makes discovery run soon after each change.
    let all = factory.follow_kinds(|found| {
        let is_followed = [GROUP, "apiextensions.k8s.io"].contains(&&*found.resource.group);
        is_followed.then(|| InformerSpec::<DynamicObject>::of(found.resource.clone()))
    });
    let mut events = all.events();
    factory.start();
    all.settled(PATIENCE).unwrap();

    let is_writing = AtomicBool::new(true);
    let create = |name: &str| _ = api.create("", &json!({"metadata": {"name": name}})).unwrap();
    thread::scope(|scope| {
        let consumer = scope.spawn(move || {
            let mut added = BTreeSet::new();
            while !added.contains("last") {
                if let KindEvent::Object(kind, change) = events.next_within(PATIENCE).expect("the next event")
                    && kind.group() == GROUP
                {
                    assert!(!matches!(change, Notification::Deleted { .. }), "{change}");
                    added.insert(change.key().to_string());
                }
            }
            added.len()
        });
        let writer = scope.spawn(|| {
            let mut created = 0;
            while is_writing.load(Ordering::Relaxed) && created < 20_000 {
                create(&format!("thing-{created}"));
                created += 1;
            }
            create("last");
            created + 1
        });
        for version in ["v2", "v1", "v2", "v1", "v2"] {
            let patch = json!([{"op": "replace", "path": "/spec/versions", "value": versions(version == "v2")}]);
            admin.must("JSON-PATCH", &format!("{DEFINITIONS}/{things}"), &patch.to_string());
            eventually("the version is followed", || {
                all.kinds().iter().any(|it| it.resource.group == GROUP && it.resource.version == version)
            });
        }
        is_writing.store(false, Ordering::Relaxed);
        assert_eq!(consumer.join().unwrap(), writer.join().unwrap());
    });
    factory.stop(PATIENCE).unwrap();
}
