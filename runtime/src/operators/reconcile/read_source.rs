//! [`ReadSource`]: an informer whose reads are tracked, and the objects that were fetched for it.
//!
//! | Declared with | The informer caches | The reconciler gets an object from |
//! |---|---|---|
//! | `Controller::reads` | whole objects | the cache |
//! | `Controller::fetches` | a [`Stamp`] of each object | a GET, whose response is kept while some key reads it |

use crate::base::clock::random_seed;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Mutex};
use crate::informers::cache::lister::Lister;
use crate::informers::informer::{AnyCache, InformerHandle};
use informer_core::object::DecodeError;
use informer_core::{Key, LossyObjectMeta, Object, Resource, Version};
use informer_operator::__private::controller::{Dependencies, Query};
use informer_operator::__private::reconcile::input_version;
use serde::Deserialize;
use std::collections::HashMap;
use std::sync::LazyLock;

/// An informer that was passed to `Controller::reads`, or created by `Controller::fetches`.
pub(crate) struct ReadSource {
    pub(crate) cache: Arc<dyn AnyCache>,
    /// The address of its store, by which a read finds its source. `cache` keeps the store alive.
    pub(crate) store: usize,
    /// Which keys have read what, and so run again when that changes.
    pub(crate) dependencies: Mutex<Dependencies>,
    /// Set if it was declared with `Controller::fetches`.
    pub(crate) fetched: Option<Fetched>,
    pub(crate) input_version: Box<InputVersion>,
    /// The number of the informer's lists when it was last asked to decode its objects again.
    refreshed_at: Mutex<Option<u64>>,
}

/// Returns the [`input_version`] of a cached object.
type InputVersion = dyn Fn(&Key) -> Option<String> + Send + Sync;

impl ReadSource {
    /// The source of `Controller::reads`.
    pub(crate) fn new<K: Object>(informer: &InformerHandle<K>) -> Arc<Self> {
        ReadSource::with(informer, None)
    }

    /// The source of `Controller::fetches`.
    pub(crate) fn fetching(informer: &InformerHandle<Stamp>) -> Arc<Self> {
        ReadSource::with(informer, Some(Fetched { stamps: informer.lister(), copies: Mutex::default() }))
    }

    fn with<K: Object>(informer: &InformerHandle<K>, fetched: Option<Fetched>) -> Arc<Self> {
        let lister = informer.lister();
        let resource = informer.resource().clone();
        Arc::new(ReadSource {
            input_version: Box::new(move |key| input_version(&resource, lister.get(key))),
            cache: informer.0.clone(),
            store: Arc::as_ptr(&informer.0.store).addr(),
            dependencies: Mutex::new(Dependencies::new(random_seed())),
            fetched,
            refreshed_at: Mutex::new(None),
        })
    }

    /// Asks the informer for a refresh, unless an earlier one is still to come.
    pub(crate) fn decode_again(&self) {
        let lists = self.cache.status().lists.load(Ordering::Relaxed);
        if self.refreshed_at.lock().replace(lists) != Some(lists) {
            self.cache.refresh();
        }
    }

    /// Lets `remove` drop reads of `reader`, and then frees the fetched objects that no key reads any more.
    pub(crate) fn remove_reads(&self, reader: &Key, remove: impl FnOnce(&mut Dependencies)) {
        let mut dependencies = self.dependencies.lock();
        let Some(fetched) = &self.fetched else { return remove(&mut dependencies) };
        let earlier_reads: Vec<Query> = dependencies.of(reader).cloned().collect();
        remove(&mut dependencies);
        for query in earlier_reads.iter().filter(|query| !dependencies.is_read(query)) {
            if let Query::Key(key) = query {
                fetched.copies.lock().remove(key);
            }
        }
    }
}

/// An object of which nothing is cached but the key, uid and version in its handle. Even its annotations are dropped,
/// because kubectl's `last-applied-configuration` repeats the data.
#[derive(Deserialize)]
pub(crate) struct Stamp {}

impl Object for Stamp {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = true;

    fn resource() -> Resource {
        unreachable!("its informer is created for a given resource")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        static EMPTY: LazyLock<LossyObjectMeta> = LazyLock::new(LossyObjectMeta::default);
        &EMPTY
    }

    fn is_metadata_only() -> bool {
        true
    }

    fn decode(_: &[u8], _: &Resource) -> Result<Self, DecodeError> {
        Ok(Stamp {})
    }
}

/// The objects of one kind that a controller has fetched.
pub(crate) struct Fetched {
    /// The current version of each object, which shows whether its copy is up to date.
    pub(crate) stamps: Lister<Stamp>,
    /// Locked after the source's dependencies.
    pub(crate) copies: Mutex<HashMap<Key, FetchedCopy>>,
}

/// The response to a GET of `cx.fetch`.
pub(crate) struct FetchedCopy {
    pub(crate) json: Json,
    pub(crate) version: Version,
    /// How many lists the informer had completed before the request. A restored server reuses versions, and makes the
    /// informer list again.
    pub(crate) lists: u64,
}

pub(crate) type Json = std::sync::Arc<[u8]>;
