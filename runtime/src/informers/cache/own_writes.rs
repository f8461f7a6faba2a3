//! Shows a program's own writes on top of a cache until the cache catches up.
//!
//! This wraps [`informer_core::__private::overlay`] in a lock. Each `OwnWrites` is independent and is shared by its
//! clones. One per controller is typical.

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::guard::{drop_catching_panic, drop_each};
use crate::base::sync::{Arc, Mutex};
use crate::client::api::Deletion;
use crate::informers::cache::store::SharedStore;
use informer_core::__private::lister::Detached;
use informer_core::__private::overlay::{Overlay, Standing};
use informer_core::lister::Lister;
use informer_core::lister::{OverlayError, Settled};
use informer_core::selector::LabelSelector;
use informer_core::store::Store;
use informer_core::{Key, Obj, Object, Uid, Version};
use std::fmt;

/// Reads a cache, substituting the responses to your own writes for older cached objects. Cheap to clone.
///
/// ```
/// # use informer_core::{DynamicObject, Obj, Object, Resource};
/// # use informer_runtime::Config;
/// # use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
/// # use informer_runtime::informers::informer::InformerSpec;
/// let pods = Resource::namespaced("", "v1", "pods", "Pod");
/// # let factory = FactoryCore::new(Config::from_url("http://127.0.0.1:8001")?, FactoryOptions::default());
/// # let informer = factory.informer(InformerSpec::<DynamicObject>::of(pods.clone()))?;
/// let own = informer.own_writes();
///
/// // The server's response to a create.
/// let response = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "7"}}"#;
/// let created = Obj::of(DynamicObject::decode(response, &pods).unwrap()).unwrap();
/// let key = created.key().to_key();
/// own.put(created).unwrap();
/// assert!(own.get(&key).is_some() && informer.lister().get(&key).is_none());
/// # Ok::<(), informer_runtime::Error>(())
/// ```
#[doc(alias = "MutationCache")]
pub struct OwnWrites<T> {
    own: Arc<Own<T>>,
    store: Arc<SharedStore<T>>,
}

/// The overlay that clones share.
struct Own<T>(Mutex<Overlay<T>>);

impl<T> Drop for Own<T> {
    fn drop(&mut self) {
        let held = self.0.lock().take_objects();
        drop_each(held);
    }
}

impl<T> Clone for OwnWrites<T> {
    fn clone(&self) -> Self {
        OwnWrites { own: Arc::clone(&self.own), store: Arc::clone(&self.store) }
    }
}

impl<T> OwnWrites<T> {
    pub(crate) fn new(store: Arc<SharedStore<T>>) -> Self {
        OwnWrites { own: Arc::new(Own(Mutex::default())), store }
    }

    /// Records the response to a create, update or patch; see [`Overlay::put`].
    ///
    /// # Errors
    ///
    /// If the resource version cannot be compared, or too many writes are pending.
    pub fn put(&self, object: Obj<T>) -> Result<bool, OverlayError> {
        self.write(object.key().to_key(), |overlay, store| overlay.put(store, object.clone()))
    }

    /// Hides an object whose deletion the server confirmed; see [`Overlay::deleted`].
    ///
    /// # Errors
    ///
    /// As [`put`](Self::put).
    pub fn deleted(&self, key: Key, uid: Uid, version: Version) -> Result<bool, OverlayError> {
        let key = self.store.key(key);
        self.write(key.clone(), |overlay, store| overlay.deleted(store, key, uid, version))
    }

    /// Discards the recorded write for a key, so that reads use the cache again.
    pub fn forget(&self, key: &Key) {
        let key = self.store.key(key.clone());
        self.write(key.clone(), |overlay, _| overlay.forget(key.as_str()));
    }

    fn write<R>(&self, key: Key, write: impl FnOnce(&mut Overlay<T>, &Store<T>) -> R) -> R {
        let mut overlay = self.own.0.lock();
        let before = overlay.held(key.as_str()).cloned();
        let written = self.store.read(|store| write(&mut overlay, store));
        let passed = overlay.take_passed();
        drop(overlay);
        // Dropping an object may run user code, so it happens outside the lock.
        before.into_iter().chain(passed).for_each(drop_catching_panic);
        written
    }

    /// The object with this key. For a cluster-scoped resource, the key's namespace is ignored.
    pub fn get(&self, key: &Key) -> Option<Obj<T>> {
        let key = self.store.key(key.clone());
        let overlay = self.own.0.lock();
        self.store.read(|store| overlay.get(store, key.as_str()).cloned())
    }

    /// An unordered snapshot of all objects.
    pub fn list(&self) -> Vec<Obj<T>> {
        let (objects, own) = self.read_atomically(|store| Lister::new(store).select_namespace("").detach());
        own.over(objects.into_objects(), |_| true)
    }

    /// Removes and returns the writes that the cache has caught up with, including objects that were deleted before
    /// they reached the cache. Reads are correct without this call; it only frees room.
    pub fn settle(&self) -> Vec<Settled<T>> {
        let mut overlay = self.own.0.lock();
        self.store.read(|store| overlay.settle(store))
    }

    /// Reads the cache and the overlay atomically. The locks are held only for the lookup; user code runs afterwards.
    fn read_atomically<'a>(&self, select: impl FnOnce(&Store<T>) -> Detached<'a, T>) -> (Detached<'a, T>, Standing<T>) {
        let overlay = self.own.0.lock();
        self.store.read(|store| (select(store), overlay.standing(store)))
    }

    /// The number of recorded writes.
    pub fn len(&self) -> usize {
        self.own.0.lock().len()
    }

    /// True if no write is recorded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<T: Object> OwnWrites<T> {
    /// Records the response to deleting `seen`. A deleted object is hidden up to the response's version, or else that
    /// of `seen`. An object that waits for finalizers or a grace period is shown as returned. Returns false if the
    /// cache has already caught up or the response has nothing to record.
    ///
    /// # Errors
    ///
    /// As [`put`](Self::put).
    pub fn answered(&self, seen: &Obj<T>, deletion: Deletion<T>) -> Result<bool, OverlayError> {
        if deletion.is_gone() {
            let uid = deletion.uid().cloned().unwrap_or_else(|| seen.uid().to_uid());
            let version = deletion.version().cloned().unwrap_or_else(|| seen.version().to_version());
            return self.deleted(seen.key().to_key(), uid, version);
        }
        match deletion.into_object().and_then(Obj::of) {
            Some(terminating) => self.put(terminating),
            None => Ok(false),
        }
    }

    /// An unordered snapshot of the objects in a namespace (`""` for all) that match `selector`.
    pub fn matching(&self, namespace: &str, selector: &LabelSelector) -> Vec<Obj<T>> {
        let namespace = self.store.namespace(namespace);
        let (objects, own) = self.read_atomically(|store| Lister::new(store).select(namespace, selector).detach());
        own.matching(objects.into_objects(), namespace, selector)
    }
}

impl<T> fmt::Debug for OwnWrites<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own.0.lock().fmt(f)
    }
}
