//! A saved object can lack fields, because its type has gained some or is a `Compact<T>`. The first list brings them back.

use super::*;
use informer_core::object::MetadataOnly;
use informer_core::store::checkpoint::Saved;
use informer_core::{LossyObjectMeta, projection};
use informer_runtime::informers::cache::compact::Compact;
use serde::{Deserialize, Serialize};

/// Lacks the `spec`.
#[derive(Serialize, Deserialize)]
struct Pod {
    metadata: LossyObjectMeta,
}

impl Object for Pod {
    type Meta = LossyObjectMeta;
    fn resource() -> Resource {
        pods()
    }
    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
    fn is_same(&self, other: &Self) -> bool {
        self.metadata.labels == other.metadata.labels
    }
}

#[derive(Deserialize)]
struct Placement {
    spec: Option<Spec>,
}
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    node_name: Option<String>,
}
projection!(Placement, pods(), without metadata);

fn node(pod: &Obj<Compact<Pod>>) -> Option<String> {
    pod.read::<Placement>().unwrap().spec?.node_name
}

fn compact<T: Object>() -> InformerSpec<Compact<T>> {
    InformerSpec::of(pods()).strategy(ListStrategy::Paged).schema("pods")
}

fn scheduled(name: &str, version: &str) -> String {
    object(name, version, "").replace("}}}", r#"}},"spec":{"nodeName":"node-1"}}"#)
}

/// Runs an informer until it has listed `items`. Returns the cached objects as saved state, and a handler's events.
fn run<T: Object>(spec: InformerSpec<T>, items: &[String]) -> (Saved<T>, Vec<String>) {
    let factory = factory();
    let informer = factory.informer(spec).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list("9", items);
    let events = drain_events(&mut deliveries);
    (informer.saved().unwrap(), events)
}

fn save<T: Object + Serialize>(spec: InformerSpec<T>, items: &[String]) -> String {
    run(spec, items).0.lines(|pod| Ok(serde_json::to_string(pod)?)).map(|line| line.unwrap() + "\n").collect()
}

fn preloaded<T: Object>(spec: InformerSpec<T>, file: &str) -> InformerSpec<T> {
    let saved = spec.read_saved(file.lines(), |json| Ok(serde_json::from_str(json)?)).unwrap();
    spec.preloaded(saved)
}

#[test]
fn first_list_restores_the_fields_without_an_extra_event() {
    let file = save(compact::<Pod>(), &[scheduled("same", "3"), scheduled("changed", "4"), scheduled("gone", "5")]);
    assert!(!file.contains("node-1"), "{file}");

    let (cache, events) = run(preloaded(compact(), &file), &[scheduled("same", "3"), scheduled("changed", "6")]);
    assert_eq!(Vec::from_iter(cache.objects().iter().filter_map(node)), ["node-1", "node-1"]);
    let expected = [
        "added web/same@3",
        "added web/changed@4",
        "added web/gone@5",
        "deleted web/gone@5 (final state unknown)",
        "updated web/changed@6 (was 4)",
        "synced",
    ];
    assert_eq!(events, expected);
}

#[test]
fn struct_that_has_gained_a_field_gets_it_from_the_first_list() {
    #[derive(Serialize, Deserialize)]
    struct Scheduled {
        metadata: LossyObjectMeta,
        spec: Option<serde_json::Value>,
    }

    impl Object for Scheduled {
        type Meta = LossyObjectMeta;
        fn resource() -> Resource {
            pods()
        }
        fn metadata(&self) -> &LossyObjectMeta {
            &self.metadata
        }
    }

    fn plain<T: Object>() -> InformerSpec<T> {
        InformerSpec::of(pods()).strategy(ListStrategy::Paged).schema("pods")
    }
    let items = [scheduled("a", "3")];
    let (cache, events) = run(preloaded(plain::<Scheduled>(), &save(plain::<Pod>(), &items)), &items);
    assert_eq!(cache.objects()[0].spec, Some(serde_json::json!({"nodeName": "node-1"})));
    assert_eq!(events, ["added web/a@3", "synced"]);
}

fn without_hashes(file: &str) -> String {
    file.replace("contentHash", "ignored")
}

#[test]
fn is_same_of_the_inner_type_does_not_keep_an_object_that_lacks_fields() {
    let items = [scheduled("a", "3")];
    let file = without_hashes(&save(compact::<Pod>(), &items));
    let (cache, events) = run(preloaded(compact(), &file), &items);
    assert_eq!(node(&cache.objects()[0]).as_deref(), Some("node-1"));
    assert_eq!(events, ["added web/a@3", "updated web/a@3 (was 3)", "synced"]);
}

#[test]
fn object_that_lacks_nothing_gets_no_update_even_without_a_hash() {
    fn check<T: Object + Serialize>() {
        // In the order of members that serde_json writes, because a `DynamicObject` compares text.
        let items = [scheduled("a", "3").parse::<serde_json::Value>().unwrap().to_string()];
        let file = without_hashes(&save(compact::<T>(), &items));
        assert_eq!(run(preloaded(compact::<T>(), &file), &items).1, ["added web/a@3", "synced"]);
    }
    check::<MetadataOnly<Pod>>();
    check::<DynamicObject>();
}

#[test]
fn saved_result_of_a_transform_stays_without_an_update() {
    fn check<T: Object + Serialize>() {
        let stamping = |stamp: &'static str| {
            let transform = move |_| Compact::<T>::decode(object("a", "3", stamp).as_bytes(), &pods());
            compact::<T>().transform(transform)
        };
        let items = [scheduled("a", "3")];
        let file = save(stamping("first run"), &items);
        let (cache, events) = run(preloaded(stamping("second run"), &file), &items);
        assert_eq!(cache.objects()[0].metadata().labels.get("l"), Some("first run"));
        assert_eq!(events, ["added web/a@3", "synced"]);
    }
    check::<Pod>();
    check::<DynamicObject>();
}
