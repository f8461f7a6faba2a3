//! Implements `cx.fetch`: a tracked read of an object whose contents are not in an informer's cache.
//!
//! The informer caches only a [`Stamp`] for each object: its key, uid and resource version. `fetch` GETs the full
//! object, and keeps that *copy* while a reconcile key depends on it.
//!
//! | The informer has | The copy | `fetch` |
//! |---|---|---|
//! | A stamp | Is at least as new, and no relist has followed it | Returns the copy |
//! | A stamp | Is missing or outdated | Sends a GET |
//! | No stamp | Is missing | Returns `None` |
//! | No stamp | Exists | Sends a GET: the copy may be of a new object that the watch has not shown yet |

use super::scope::{ReconcileScope, record_failure};
use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use crate::client::api::adapter::Verbs;
use crate::client::api::altered_caches::note_fetched;
use crate::operators::controller::Context;
use crate::operators::reconcile::read_source::{Fetched, FetchedCopy, Json, ReadSource, Stamp};
use crate::operators::reconcile::response::{Header, decode};
use crate::operators::reconcile::{Pending, SendRequest};
use informer_core::__private::decode::decode_json;
use informer_core::{DynamicObject, Key, Obj, Object, Resource, Version};
use informer_operator::__private::controller::Query;

enum Lookup {
    /// The current copy, or `None` if the object does not exist.
    Hit(Option<Json>),
    /// A GET is needed. The source keeps its response; a unit test's context has none.
    Miss(Option<Arc<ReadSource>>),
}

/// Implements `ContextExt::fetch`.
pub fn fetch<T, K: Object>(cx: &Context<T>, key: &Key, client: Arc<dyn SendRequest>) -> Pending<'static, Option<K>> {
    crate::client::api::projection::remember(K::PROJECTION);
    let resource = K::resource();
    let key = if resource.namespaced { key.clone() } else { Key::new("", key.name()) };
    let json = get_on_miss(look_up(cx, &resource, &key), resource, key.clone(), client);
    let scope = cx.scope.clone();
    Box::pin(async move {
        let object = json.await.and_then(|json| decode_object(scope.as_deref(), &key, json));
        object.inspect_err(|error| record_failure(scope.as_deref(), error))
    })
}

fn decode_object<K: Object>(scope: Option<&ReconcileScope>, key: &Key, json: Option<Json>) -> Result<Option<K>, Error> {
    let Some(json) = json else { return Ok(None) };
    if let Some(scope) = scope {
        scope.run.hands_out(&K::resource(), || Some(json.clone()));
    }
    note_fetched(&K::resource(), [&*json]);
    let object = if K::PROJECTION.is_some() { K::decode(&json, &K::resource()) } else { decode_json(&json) };
    object.map(Some).map_err(|error| Error::Context(format!("cannot decode {key}: {error}")))
}

/// Registers the read and looks for a current copy. Runs when `fetch` is called, before its future is polled.
fn look_up<T>(cx: &Context<T>, resource: &Resource, key: &Key) -> Result<Lookup, Error> {
    if resource.namespaced && key.namespace().is_empty() {
        return Err(Error::Context(format!("cannot fetch {} {key}: its key needs a namespace", resource.kind)));
    }
    let Some(scope) = &cx.scope else { return Ok(Lookup::Miss(None)) };
    let state = scope.state();
    let reads = state.as_ref().map_or(&[][..], |state| &state.reads);
    let Some((source, fetched)) = choose_source(reads, resource, key) else {
        // These reads fail too, but they are tracked, so the key runs again if its namespace comes to be watched.
        for (_, fetched) in sources_of(reads, resource) {
            _ = cx.try_read(&fetched.stamps, key);
        }
        return Err(not_declared(reads, resource, key));
    };
    let stamp = cx.read(&fetched.stamps, key)?;
    Ok(match (stamp, fetched.copies.lock().get(key)) {
        (None, None) => Lookup::Hit(None),
        (Some(stamp), Some(copy)) if copy.is_current(&stamp, source) => Lookup::Hit(Some(copy.json.clone())),
        (Some(_), _) | (None, Some(_)) => Lookup::Miss(Some(Arc::clone(source))),
    })
}

/// Returns the source of `resource` that watches the key's namespace.
fn choose_source<'a>(
    reads: &'a [Arc<ReadSource>],
    resource: &Resource,
    key: &Key,
) -> Option<(&'a Arc<ReadSource>, &'a Fetched)> {
    let covering = sources_of(reads, resource).filter(|(source, _)| source.cache.covers(key.namespace()));
    // A multi-namespace informer comes last, because it can lose the namespace. Among equals the first wins, as in
    // `Context::read`.
    covering.min_by_key(|(source, _)| source.cache.namespaces().is_some())
}

fn not_declared(reads: &[Arc<ReadSource>], resource: &Resource, key: &Key) -> Error {
    let kind = &resource.kind;
    let advice = match sources_of(reads, resource).next() {
        Some(_) => {
            format!("its namespace is not watched; call Controller::fetches_in::<{kind}>({:?})", key.namespace())
        }
        None => format!("call Controller::fetches::<{kind}>()"),
    };
    Error::Context(format!("cannot fetch {kind} {key}: {advice}"))
}

fn sources_of<'a>(
    reads: &'a [Arc<ReadSource>],
    resource: &Resource,
) -> impl Iterator<Item = (&'a Arc<ReadSource>, &'a Fetched)> {
    let of_resource = reads.iter().filter(move |source| source.cache.scope().resource == *resource);
    of_resource.filter_map(|source| Some((source, source.fetched.as_ref()?)))
}

/// Not generic, so that it is compiled once.
fn get_on_miss(
    lookup: Result<Lookup, Error>,
    resource: Resource,
    key: Key,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, Option<Json>> {
    Box::pin(async move {
        let source = match lookup? {
            Lookup::Hit(json) => return Ok(json),
            Lookup::Miss(source) => source,
        };
        // Read before the request, so that a relist during the request invalidates the copy.
        let lists = source.as_deref().map_or(0, completed_lists);
        let old_copy = source.as_deref().and_then(|source| source.copy_of(&key));
        let get = Verbs::new(resource, "").get::<DynamicObject>(key.borrowed(), None)?;
        let json: Json = match client.send_request(get.undecoded()).await {
            // If the informer has not shown the deletion yet, that will run this key again.
            Err(error) if error.is_not_found() => {
                if let (Some(source), Some(old_copy)) = (source, old_copy) {
                    source.discard(&key, &old_copy);
                }
                return Ok(None);
            }
            response => response?.into(),
        };
        if let Some(source) = source {
            let Header { metadata } = decode(&json)?;
            let version = Version::new(&metadata.resource_version);
            source.keep(key, FetchedCopy { json: json.clone(), version, lists });
        }
        Ok(Some(json))
    })
}

fn completed_lists(source: &ReadSource) -> u64 {
    source.cache.status().lists.load(Ordering::Relaxed)
}

impl FetchedCopy {
    fn is_current(&self, stamp: &Obj<Stamp>, source: &ReadSource) -> bool {
        let is_as_new = stamp.version() == self.version || stamp.version().is_before(&self.version);
        is_as_new && self.lists == completed_lists(source)
    }
}

impl ReadSource {
    fn copy_of(&self, key: &Key) -> Option<Json> {
        self.fetched.as_ref()?.copies.lock().get(key).map(|copy| copy.json.clone())
    }

    /// Frees the copy of a deleted object, unless a concurrent request has replaced it.
    fn discard(&self, key: &Key, json: &Json) {
        let Some(fetched) = &self.fetched else { return };
        let mut copies = fetched.copies.lock();
        if copies.get(key).is_some_and(|copy| Json::ptr_eq(&copy.json, json)) {
            copies.remove(key);
        }
    }

    /// Caches `copy`, unless no reconcile key depends on it any more or a newer copy is cached.
    fn keep(&self, key: Key, copy: FetchedCopy) {
        let dependencies = self.dependencies.lock();
        let Some(fetched) = &self.fetched else { return };
        if !dependencies.is_read(&Query::Key(key.clone())) {
            return;
        }
        let mut copies = fetched.copies.lock();
        // With concurrent requests, the older response can arrive last.
        let is_outdated =
            copies.get(&key).is_some_and(|kept| kept.lists == copy.lists && copy.version.is_before(&kept.version));
        if !is_outdated {
            copies.insert(key, copy);
        }
    }
}
