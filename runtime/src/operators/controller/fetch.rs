//! Implements `cx.fetch`: a tracked read of an object whose contents are not in an informer's cache.
//!
//! The informer caches only a [`Stamp`] for each object: its key, uid and resource version. Without a stamp the object
//! does not exist. Otherwise `fetch` GETs the full object, and reuses that copy until the informer shows a newer version or
//! relists, so the copy is as fresh as a cached object. It is freed when no reconcile key depends on it.
//!
//! A GET can be ahead of the watch, so a copy may be of an object that was created after the deletion that the informer shows.
//! An object that has a copy therefore counts as deleted only after a 404.

use super::scope::record_failure;
use crate::api::adapter::Verbs;
use crate::controller::Context;
use crate::error::Error;
use crate::reconcile::read_source::{Fetched, FetchedCopy, Json, ReadSource, Stamp};
use crate::reconcile::response::{Header, decode};
use crate::reconcile::{Pending, SendRequest};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::__private::controller::Query;
use informer_core::__private::decode::decode_json;
use informer_core::{DynamicObject, Key, Obj, Object, Resource, Version};

/// How a fetch continues after it has looked at the caches.
enum Start {
    /// No request is needed. Holds the current copy, or `None` if the object does not exist.
    Done(Option<Json>),
    /// A GET is needed. Holds the source that caches the response; `None` in a unit test's context.
    Request(Option<Arc<ReadSource>>),
}

/// Implements `ContextExt::fetch`.
pub fn fetch<T, K: Object>(cx: &Context<T>, key: &Key, client: Arc<dyn SendRequest>) -> Pending<'static, Option<K>> {
    crate::api::projection::remember(K::PROJECTION);
    let resource = K::resource();
    let key = if resource.namespaced { key.clone() } else { Key::new("", key.name()) };
    let json = finish(start(cx, &resource, &key), resource, key.clone(), client);
    let scope = cx.scope.clone();
    Box::pin(async move {
        let object = json.await.and_then(|json| {
            if let Some(scope) = &scope {
                scope.run.hands_out(&K::resource(), || json.clone());
            }
            let decode =
                |json: &[u8]| if K::PROJECTION.is_some() { K::decode(json, &K::resource()) } else { decode_json(json) };
            let object = json.map(|json| decode(&json)).transpose();
            object.map_err(|error| Error::Context(format!("cannot decode {key}: {error}")))
        });
        object.inspect_err(|error| record_failure(scope.as_deref(), error))
    })
}

/// Registers the read and looks for a current copy. Runs when `fetch` is called, before its future is polled.
fn start<T>(cx: &Context<T>, resource: &Resource, key: &Key) -> Result<Start, Error> {
    if resource.namespaced && key.namespace().is_empty() {
        return Err(Error::Context(format!("cannot fetch {} {key}: its key needs a namespace", resource.kind)));
    }
    let Some(scope) = &cx.scope else { return Ok(Start::Request(None)) };
    let state = scope.state();
    let reads = state.as_ref().map_or(&[][..], |state| &state.reads);
    let (source, fetched) = choose_source(reads, resource, key).inspect_err(|_| {
        // The read fails too, but is tracked, so the key runs again if the namespace is added to the parents'.
        for (_, fetched) in sources_of(reads, resource) {
            _ = cx.try_read(&fetched.stamps, key);
        }
    })?;
    let stamp = cx.read(&fetched.stamps, key)?;
    Ok(match (stamp, fetched.copies.lock().get(key)) {
        (None, None) => Start::Done(None),
        (Some(stamp), Some(copy)) if copy.is_current(&stamp, source) => Start::Done(Some(copy.json.clone())),
        (Some(_), _) | (None, Some(_)) => Start::Request(Some(Arc::clone(source))),
    })
}

/// Returns the source of `resource` that watches the key's namespace.
fn choose_source<'a>(
    reads: &'a [Arc<ReadSource>],
    resource: &Resource,
    key: &Key,
) -> Result<(&'a Arc<ReadSource>, &'a Fetched), Error> {
    let covering = sources_of(reads, resource).filter(|(source, _)| source.cache.covers(key.namespace()));
    // A namespace can leave a set. Of equal sources it takes the first, as `Context::read` does if they share an informer.
    if let Some(chosen) = covering.min_by_key(|(source, _)| source.cache.namespaces().is_some()) {
        return Ok(chosen);
    }
    let kind = &resource.kind;
    let advice = match sources_of(reads, resource).next() {
        Some(_) => {
            format!("its namespace is not watched; call Controller::fetches_in::<{kind}>({:?})", key.namespace())
        }
        None => format!("call Controller::fetches::<{kind}>()"),
    };
    Err(Error::Context(format!("cannot fetch {kind} {key}: {advice}")))
}

fn sources_of<'a>(
    reads: &'a [Arc<ReadSource>],
    resource: &Resource,
) -> impl Iterator<Item = (&'a Arc<ReadSource>, &'a Fetched)> {
    let of_resource = reads.iter().filter(move |source| source.cache.scope().resource == *resource);
    of_resource.filter_map(|source| Some((source, source.fetched.as_ref()?)))
}

/// Sends the GET, if one is needed. Not generic, so that it is compiled once.
fn finish(
    start: Result<Start, Error>,
    resource: Resource,
    key: Key,
    client: Arc<dyn SendRequest>,
) -> Pending<'static, Option<Json>> {
    Box::pin(async move {
        let source = match start? {
            Start::Done(json) => return Ok(json),
            Start::Request(source) => source,
        };
        // Read before the request, so that a relist during the request invalidates the copy.
        let lists = source.as_deref().map_or(0, completed_lists);
        let earlier = source.as_deref().and_then(|source| source.copy_of(&key));
        let get = Verbs::new(resource, "").get::<DynamicObject>(key.borrowed(), None)?;
        let json: Json = match client.send_request(get.undecoded()).await {
            // If the informer has not shown the deletion yet, that will run this key again.
            Err(error) if error.is_not_found() => {
                if let (Some(source), Some(earlier)) = (source, earlier) {
                    source.discard(&key, &earlier);
                }
                return Ok(None);
            }
            response => response?.into(),
        };
        if let Some(source) = source {
            let Header { metadata } = decode(&json)?;
            source.keep(
                key,
                FetchedCopy { json: json.clone(), version: Version::new(&metadata.resource_version), lists },
            );
        }
        Ok(Some(json))
    })
}

fn completed_lists(source: &ReadSource) -> u64 {
    source.cache.status().lists.load(Ordering::Relaxed)
}

impl FetchedCopy {
    /// True if the copy is at least as new as the informer's version (a GET can be ahead of the watch), and the informer
    /// has not relisted since.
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
