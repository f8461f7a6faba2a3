//! The caches of this process whose objects can differ from the server's, because of a transform or saved state.
//!
//! An update compares its body with them. A body does not say where it has come from, and a program can connect its
//! factory and its client separately. So the list belongs to the process, and a cache is found by its server and resource.

use super::request::ApiRequest;
use informer_core::__private::decode::{JsonOf, decode_json};
use informer_core::__private::number::canonical;
use informer_core::__private::update::CachedCopy;
use informer_core::{DynamicObject, Key, LossyObjectMeta, Object, Resource};
use serde::Deserialize;
use std::any::Any;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How many fetched versions are remembered for each cache. An update soon follows its get or list, and one that comes later than
/// this is at worst refused.
const MAX_FETCHED: usize = 10_000;

static CACHES: Mutex<Vec<Arc<AlteredCache>>> = Mutex::new(Vec::new());

/// Passes the cached value of a key to a function, unless there is none, or it is known to equal the server's.
pub(crate) type VisitCached = Box<dyn Fn(&Key, &mut dyn FnMut(&dyn Any)) + Send + Sync>;

struct AlteredCache {
    server: Arc<str>,
    resource: Resource,
    visit: VisitCached,
    json_of: JsonOf,
    /// The objects that gets and lists have returned to the program, with their versions. Oldest first.
    fetched: Mutex<VecDeque<(Key, String)>>,
}

/// Keeps a cache in the list.
pub(crate) struct AlteredCacheEntry(Arc<AlteredCache>);

impl AlteredCacheEntry {
    pub(crate) fn new(server: Arc<str>, resource: Resource, visit: VisitCached, json_of: JsonOf) -> Self {
        let cache = Arc::new(AlteredCache { server, resource, visit, json_of, fetched: Mutex::default() });
        lock(&CACHES).push(Arc::clone(&cache));
        AlteredCacheEntry(cache)
    }
}

impl Drop for AlteredCacheEntry {
    fn drop(&mut self) {
        let mut caches = lock(&CACHES);
        caches.retain(|cache| !Arc::ptr_eq(cache, &self.0));
        caches.shrink_to_fit();
    }
}

/// Notes that the program has read these objects of `resource` from the server.
pub(crate) fn note_fetched<'a>(resource: &Resource, objects: impl IntoIterator<Item = &'a [u8]>) {
    #[derive(Deserialize)]
    struct Header {
        metadata: LossyObjectMeta,
    }

    let caches = caches_of(resource);
    if caches.is_empty() {
        return;
    }
    for Header { metadata } in objects.into_iter().filter_map(|json| decode_json(json).ok()) {
        for cache in &caches {
            let mut fetched = lock(&cache.fetched);
            if fetched.len() == MAX_FETCHED {
                fetched.pop_front();
            }
            fetched.push_back((Key::new(&metadata.namespace, &metadata.name), metadata.resource_version.clone()));
        }
    }
}

/// The cached values of the object that `update` replaces. `encode` encodes a value that has the type of its body.
pub(super) fn copies_for(
    server: &str,
    update: &ApiRequest,
    encode: fn(&dyn Any) -> Option<Vec<u8>>,
) -> Vec<CachedCopy> {
    let key = Key::new(&update.namespace, &update.name);
    let mut copies = Vec::new();
    for cache in caches_of(&update.resource).iter().filter(|cache| *cache.server == *server) {
        let mut json = None;
        (cache.visit)(&key, &mut |value| {
            let kept_json = || (cache.json_of)(value).or_else(|| value.downcast_ref::<DynamicObject>()?.kept_json());
            json = encode(value).or_else(|| kept_json().map(String::into_bytes));
        });
        let Some(value) = json.and_then(|json| decode_json(&json).ok()).map(canonical) else { continue };
        let version = &value["metadata"]["resourceVersion"];
        let was_fetched = lock(&cache.fetched).iter().any(|(fetched, at)| *fetched == key && version == at);
        copies.push(CachedCopy { value, was_fetched });
    }
    copies
}

/// A parsed resource has no kind, and may have the wrong scope.
fn caches_of(resource: &Resource) -> Vec<Arc<AlteredCache>> {
    let is_same = |other: &Resource| {
        other.plural == resource.plural && other.group == resource.group && other.version == resource.version
    };
    lock(&CACHES).iter().filter(|cache| is_same(&cache.resource)).cloned().collect()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
