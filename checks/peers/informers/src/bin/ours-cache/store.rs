//! The job `store`.

use crate::tiny::{TinyObject, key, object};
use informer_peers::cache::{Tiny, mean_ns};
use informer_peers::side::Figures;
use informer_tokio::core::store::{IndexDef, Store};
use informer_tokio::objects::Version;
use informer_tokio::sources::FedSpec;
use informer_tokio::{Factory, Key, Object};
use std::hint::black_box;
use std::sync::RwLock;

/// The number of updates or reads per mean.
const CALLS: usize = 300_000;
/// The number of queries per mean.
const LISTS: usize = 3_000;

/// Measures updates of a store, and reads and queries through a lister.
pub(crate) fn measure(objects: usize) -> Figures {
    let mut figures = Figures::new();
    for indexes in [0, 3] {
        figures.set(format!("update-{indexes}"), updates(objects, indexes));
    }
    let factory = Factory::offline();
    let (informer, feeder) = factory.fed(FedSpec::<TinyObject>::new()).expect("a new factory");
    feeder.list((0..objects).map(|n| object(n, 1)), Version::new("1")).expect("no handler is full");
    let lister = informer.lister();
    let keys: Vec<Key> = Tiny::scattered(objects).map(key).collect();
    // Read a field, as any real caller would.
    let get = |turn: usize| lister.get(&keys[turn % keys.len()]).expect("every key is there").metadata().name.len();
    mean_ns(objects, get);
    figures.set("get", mean_ns(CALLS, get));

    let namespaces: Vec<String> =
        Tiny::scattered(objects / Tiny::IN_NAMESPACE).map(|n| Tiny::namespace(n * Tiny::IN_NAMESPACE)).collect();
    let namespace = |turn: usize| {
        let found = lister.namespace(&namespaces[turn % namespaces.len()]).list();
        // Visit each object, as in a list of pointers.
        assert_eq!(found.iter().map(black_box).count(), Tiny::IN_NAMESPACE);
        found
    };
    mean_ns(namespaces.len(), namespace);
    figures.set("namespace", mean_ns(LISTS, namespace) / 1e3);
    figures
}

/// Measures nanoseconds per update. Updates alternate between two versions. A replaced object is reused in the next
/// round, because reference counting is not the store's work, and a garbage-collected peer does none.
fn updates(objects: usize, indexes: usize) -> f64 {
    let mut store = Store::new(7);
    let defs = [IndexDef::namespace(), IndexDef::label(Tiny::PART), IndexDef::label(Tiny::BLOCK)];
    for def in defs.into_iter().take(indexes) {
        store.add_index(def).expect("the names differ");
    }
    for n in 0..objects {
        store.upsert(object(n, 1));
    }
    let store = RwLock::new(store);
    let mut waiting: Vec<_> = Tiny::scattered(objects).map(|n| Some(object(n, 2))).collect();
    let mut update = |turn: usize| {
        let place = turn % objects;
        let next = waiting[place].take().expect("it was put back");
        waiting[place] = store.write().expect("no thread panics").upsert(next);
    };
    let round = 2 * objects;
    mean_ns(round, &mut update);
    mean_ns(CALLS.next_multiple_of(round), update)
}
