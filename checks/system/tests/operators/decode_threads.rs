//! The threads that decode a heavy cache's list also decode its updates, so that no thread's heap is left empty.

use informer_core::__private::decode::value_bytes;
use informer_core::decode::Codec;
use informer_core::object::Foreign;
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_tokio::{FactoryOptions, Lister};
use serde::Deserialize;
use serde_json::json;
use std::cell::RefCell;
use std::collections::HashSet;
use std::sync::Arc;
use std::thread::{self, ThreadId};
use test_support::eventually;

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

#[derive(Deserialize)]
struct Small {
    metadata: Metadata,
    round: usize,
    #[serde(skip, default = "decode_thread")]
    thread: Option<ThreadId>,
}

#[derive(Deserialize)]
struct Large {
    metadata: Metadata,
    round: usize,
    #[serde(skip, default = "decode_thread")]
    thread: Option<ThreadId>,
    #[serde(skip)]
    _padding: [[u64; 32]; 4],
}

impl_object!(Small, CONFIG_MAPS);
impl_object!(Large, CONFIG_MAPS);

/// `None` on the driver.
fn decode_thread() -> Option<ThreadId> {
    let thread = thread::current();
    (thread.name() == Some("informer-decode")).then(|| thread.id())
}

fn put(cluster: &Cluster, number: usize, round: usize) {
    let object = json!({"metadata": {"name": format!("c{number}"), "namespace": "web"}, "round": round});
    cluster.server(|server| server.put(&CONFIG_MAPS, &object.to_string())).unwrap();
}

fn cluster_with(objects: usize) -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    for number in 0..objects {
        put(&cluster, number, 0);
    }
    cluster
}

fn two_decode_threads() -> FactoryOptions {
    let mut options = FactoryOptions::default();
    options.decode_threads = Some(2);
    options
}

type Threads = HashSet<Option<ThreadId>>;

/// The threads that decode 30 single updates in each of the two caches.
fn threads_of_updates(cluster: &Cluster, small: &Lister<Small>, large: &Lister<Large>) -> (Threads, Threads) {
    let key = Key::new("web", "c0");
    let mut of_small = Threads::new();
    let mut of_large = Threads::new();
    eventually("the lists", || small.get(&key).is_some() && large.get(&key).is_some());
    for round in 1..=30 {
        put(cluster, 0, round);
        eventually("the update", || small.get(&key).unwrap().round == round && large.get(&key).unwrap().round == round);
        of_small.insert(small.get(&key).unwrap().thread);
        of_large.insert(large.get(&key).unwrap().thread);
    }
    (of_small, of_large)
}

fn on_tokio(objects: usize) -> (Threads, Threads) {
    let cluster = cluster_with(objects);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let factory = Factory::with_options(Client::connect(cluster.config()).unwrap(), two_decode_threads());
    let small = factory.informer::<Small>().lister();
    let large = factory.informer::<Large>().lister();
    factory.start();
    threads_of_updates(&cluster, &small, &large)
}

#[test]
fn updates_of_a_heavy_cache_reach_each_decode_thread_on_tokio() {
    let (of_small, of_large) = on_tokio(1000);
    assert_eq!(of_small, [None].into());
    assert_eq!(of_large.iter().flatten().count(), 2, "{of_large:?}");
}

#[test]
fn wrapper_around_an_arc_has_the_size_of_its_contents() {
    assert_eq!(value_bytes(&Codec::<Foreign<Large>>::new(CONFIG_MAPS)), size_of::<Large>());
    assert_eq!(value_bytes(&Codec::<Large>::new(CONFIG_MAPS).map(|large| Ok(large.round))), size_of::<usize>());
}

#[test]
fn updates_of_a_few_large_objects_stay_on_the_driver() {
    let (_, of_large) = on_tokio(999);
    assert_eq!(of_large, [None].into());
}

#[test]
fn updates_of_a_heavy_cache_reach_the_driver_too_on_threads() {
    let cluster = cluster_with(1000);
    let client = informer_blocking::Client::connect(cluster.config()).unwrap();
    let factory = informer_blocking::Factory::with_options(client, two_decode_threads());
    let small = factory.informer::<Small>().lister();
    let large = factory.informer::<Large>().lister();
    factory.start();
    let (of_small, of_large) = threads_of_updates(&cluster, &small, &large);
    assert_eq!(of_small, [None].into());
    assert_eq!(of_large.len(), 3, "{of_large:?}");
}

#[test]
fn decode_threads_end_after_the_only_heavy_informer_has_stopped() {
    thread_local!(static HELD: RefCell<Option<Arc<()>>> = const { RefCell::new(None) });

    let cluster = cluster_with(1000);
    let client = informer_blocking::Client::connect(cluster.config()).unwrap();
    let factory = informer_blocking::Factory::with_options(client, two_decode_threads());
    // Each decode thread holds a clone until it ends.
    let threads = Arc::new(());
    let weak = Arc::downgrade(&threads);
    let large = factory.informer_with(InformerSpec::<Large>::new().transform(move |large| {
        if decode_thread().is_some() {
            HELD.set(weak.upgrade());
        }
        Ok(large)
    }));
    let small = factory.informer::<Small>().lister();
    factory.start();
    threads_of_updates(&cluster, &small, &large.lister());
    assert_eq!(Arc::strong_count(&threads), 3);

    large.stop(Duration::from_secs(60)).unwrap();
    eventually("the end of the decode threads", || Arc::strong_count(&threads) == 1);
}
