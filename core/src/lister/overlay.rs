//! Shows a program's own writes on top of a cache until the cache catches up.
//!
//! The response to a write arrives before its watch event. A reconciler that reads the cache in between may create a
//! second child or repeat a change. An overlay shows the response for exactly as long as the cache is older:
//!
//! ```text
//!  write response ───── put, deleted ──► Overlay ─┐
//!                                                 ├─ get, list, matching: the newer of both
//!  list and watch ───── commit ────────► Store ───┘
//! ```
//!
//! The overlay never writes to the store. Invariants:
//!
//! - An entry at version `v` applies only while both the store's version and its object for that key are older than
//!   `v`. A late response therefore cannot restore an old or deleted object, and reads never go back in time unless the
//!   server is rolled back.
//! - An object that is deleted before it reaches the cache disappears once the store passes its version.
//!   [`settle`](Overlay::settle) reports that once.
//! - A deleted uid stays deleted, whatever responses arrive later.
//! - A server rollback discards all entries.
//! - There are at most [`MAX_ENTRIES`] entries.
//!
//! If the newest version of an object is undecodable, a write newer than the last good version stays visible. Writes
//! with non-decimal versions are rejected, because their entries could never expire.
//!
//! ```
//! use informer_core::__private::overlay::{How, Overlay};
//! use informer_core::store::Store;
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = |version: &str| Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new(version), ());
//! let mut store = Store::new(7);
//! let mut overlay = Overlay::new();
//! store.upsert(pod("5"));
//! assert_eq!(overlay.put(&store, pod("8")), Ok(true));
//! assert_eq!(overlay.get(&store, "web/a").unwrap().version(), *"8");
//!
//! store.upsert(pod("9")); // the watch delivered our write and a later one
//! assert_eq!(overlay.get(&store, "web/a").unwrap().version(), *"9");
//! assert_eq!(overlay.settle(&store)[0].how, How::CaughtUp);
//! assert!(overlay.is_empty());
//! ```

use crate::escape::Escaped;
use crate::lister::Lister;
use crate::object::{Key, Obj, Object, Uid, Version, VersionRef};
use crate::selector::LabelSelector;
use crate::store::Store;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;

/// The most writes that an overlay holds. An entry lives only as long as the watch lags, so this allows thousands of
/// writes per second. Reaching it means that the cache is not keeping up.
pub const MAX_ENTRIES: usize = 1_024;

/// The program's own writes that a cache may not have yet.
pub struct Overlay<T> {
    entries: BTreeMap<Key, Entry<T>>,
    evicted: Vec<Obj<T>>,
}

/// An own write that the cache may not have yet.
struct Entry<T> {
    version: Version,
    /// The store's rollback count when the entry was made.
    rollbacks: u64,
    write: Write<T>,
}

/// What a write did to its key.
enum Write<T> {
    Put(Obj<T>),
    Deleted(Uid),
}

/// Why a write was removed from the overlay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum How {
    /// The store has this version or a later one.
    CaughtUp,
    /// The store passed this version without the object. It was deleted first, or is outside the informer's scope.
    Vanished,
    /// The server was rolled back. Read the object to learn whether the write survived.
    SetBack,
}

/// A write that was removed from the overlay.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settled<T> {
    /// The key.
    pub key: Key,
    /// The written object, or `None` for a deletion.
    pub object: Option<Obj<T>>,
    /// Why it was removed.
    pub how: How,
}

/// Why a write could not be recorded. The write itself succeeded and will reach the cache.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum OverlayError {
    /// The resource version of the write or of the cache is not a decimal number.
    Incomparable {
        /// The key of the written object.
        key: Key,
        /// The write's version.
        version: Version,
    },
    /// [`MAX_ENTRIES`] writes are already waiting for the cache.
    Full {
        /// The key of the written object.
        key: Key,
    },
}

impl fmt::Display for OverlayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| match self {
            OverlayError::Incomparable { key, version } => write!(
                f,
                "the write of {key} at version {:?} cannot be shown before the cache has it: its version cannot be compared \
                 with the cache's",
                version.as_str()
            ),
            OverlayError::Full { key } => write!(
                f,
                "the write of {key} cannot be shown before the cache has it: {MAX_ENTRIES} writes are already pending; \
                 call settle(), or wait for the cache to catch up"
            ),
        })
    }
}

crate::debug_is_display!(OverlayError);

impl core::error::Error for OverlayError {}

impl<T> Default for Overlay<T> {
    fn default() -> Self {
        Overlay { entries: BTreeMap::new(), evicted: Vec::new() }
    }
}

impl<T> Overlay<T> {
    /// Creates an empty overlay.
    pub fn new() -> Self {
        Self::default()
    }

    /// Records the response to a create, update or patch. Returns false and changes nothing if the store or a recorded
    /// write has this version or a later one, or if this uid was deleted.
    ///
    /// The object must match the informer's selectors and have passed through the same transform. A delete response
    /// whose object is held by finalizers also qualifies.
    ///
    /// # Errors
    ///
    /// An [`OverlayError`] if the write cannot be recorded. Reads are unaffected.
    pub fn put(&mut self, store: &Store<T>, object: Obj<T>) -> Result<bool, OverlayError> {
        let key = object.key().to_key();
        let version = object.version().to_version();
        if let Some(known) = self.entry(store, key.as_str()) {
            let newer = known.version.is_before(&version);
            let deleted = matches!(&known.write, Write::Deleted(uid) if *uid == object.uid());
            if deleted || version.is_decimal() && !newer {
                return Ok(false);
            }
        }
        self.insert(store, key, Entry { version, rollbacks: store.set_backs(), write: Write::Put(object) })
    }

    /// Hides a deleted object until the store no longer has its uid. `version` is that of the final object in the
    /// response, or else the last version seen; a newer object is still shown. Returns false if the store has already
    /// caught up.
    ///
    /// If the deletion is waiting for finalizers or a grace period, the object still exists: [`put`](Self::put) the
    /// response instead.
    ///
    /// # Errors
    ///
    /// An [`OverlayError`] if the deletion cannot be recorded. Reads are unaffected.
    pub fn deleted(&mut self, store: &Store<T>, key: Key, uid: Uid, version: Version) -> Result<bool, OverlayError> {
        if let Some(known) = self.entry(store, key.as_str()) {
            let same = match &known.write {
                Write::Put(object) => object.uid() == uid,
                Write::Deleted(deleted) => *deleted == uid,
            };
            let newer = version.is_before(&known.version);
            // The deletion also hides a recorded write of the same uid that is newer than `version`.
            let version = if same && newer { known.version.clone() } else { version };
            if newer && !same {
                return Ok(false);
            }
            return self.insert(
                store,
                key,
                Entry { version, rollbacks: store.set_backs(), write: Write::Deleted(uid) },
            );
        }
        self.insert(store, key, Entry { version, rollbacks: store.set_backs(), write: Write::Deleted(uid) })
    }

    fn insert(&mut self, store: &Store<T>, key: Key, entry: Entry<T>) -> Result<bool, OverlayError> {
        let Some(synced_to) = store.version_for(key.as_str()) else { return Ok(false) };
        if !entry.version.is_decimal() || !synced_to.is_empty() && !synced_to.is_decimal() {
            return Err(OverlayError::Incomparable { key, version: entry.version });
        }
        if !entry.applies(store, key.as_str()) {
            return Ok(false);
        }
        if self.entries.len() >= MAX_ENTRIES && !self.entries.contains_key(&key) {
            self.make_room(store);
        }
        if self.entries.len() >= MAX_ENTRIES && !self.entries.contains_key(&key) {
            return Err(OverlayError::Full { key });
        }
        self.entries.insert(key, entry);
        Ok(true)
    }

    /// Evicts the entries that the store has caught up with, which need no report. Vanished and rolled-back entries
    /// stay for `settle` to report, unless the overlay is still more than half full.
    fn make_room(&mut self, store: &Store<T>) {
        self.evict(|key, entry| entry.outcome(store, key) == Some(How::CaughtUp));
        if self.entries.len() > MAX_ENTRIES / 2 {
            self.evict(|key, entry| !entry.applies(store, key));
        }
    }

    fn evict(&mut self, is_over: impl Fn(&str, &Entry<T>) -> bool) {
        let over = self.entries.iter().filter(|(key, entry)| is_over(key.as_str(), entry));
        for key in over.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            let object = self.entries.remove(&key).and_then(Entry::into_object);
            self.evicted.extend(object);
        }
    }

    /// Takes the objects that were evicted to make room. Their `Drop` may be user code, so drop them outside any lock.
    pub fn take_passed(&mut self) -> Vec<Obj<T>> {
        core::mem::take(&mut self.evicted)
    }

    /// Removes and returns all objects, so that the caller can drop them one at a time.
    pub fn take_objects(&mut self) -> impl Iterator<Item = Obj<T>> + use<T> {
        let Overlay { entries, evicted } = core::mem::take(self);
        evicted.into_iter().chain(entries.into_values().filter_map(Entry::into_object))
    }

    /// Removes the entry for `key`, so that reads use only the store.
    pub fn forget(&mut self, key: &str) {
        self.entries.remove(key);
    }

    /// Returns the recorded write for `key` while the store is older, and otherwise the store's object.
    pub fn get<'a>(&'a self, store: &'a Store<T>, key: &str) -> Option<&'a Obj<T>> {
        match self.entry(store, key) {
            Some(entry) => entry.object(),
            None => store.get(key),
        }
    }

    /// Returns all objects in unspecified order, with recorded writes replacing older cached ones.
    pub fn list(&self, store: &Store<T>) -> Vec<Obj<T>> {
        self.standing(store).over(store.iter().cloned(), |_| true)
    }

    /// Like [`list`](Self::list), for the objects of a namespace (all for `""`) that match `selector`. If a recorded
    /// write does not match, the older cached object is omitted too.
    pub fn matching(&self, store: &Store<T>, namespace: &str, selector: &LabelSelector) -> Vec<Obj<T>>
    where
        T: Object,
    {
        let selected = Lister::new(store).select(namespace, selector).objects().cloned();
        self.standing(store).matching(selected, namespace, selector)
    }

    /// Copies the writes that currently apply. Combine them outside the lock with objects read at the same instant.
    pub fn standing(&self, store: &Store<T>) -> Standing<T> {
        let applying = self.entries.iter().filter(|(key, entry)| entry.applies(store, key.as_str()));
        Standing(applying.map(|(key, entry)| (key.clone(), entry.object().cloned())).collect())
    }

    /// Returns the recorded object for `key`, even if the store has caught up with it.
    pub fn held(&self, key: &str) -> Option<&Obj<T>> {
        self.entries.get(key).and_then(Entry::object)
    }

    /// Removes the writes that no longer apply and reports each once, in key order. Writes that were evicted to make
    /// room are not reported.
    ///
    /// Reads are correct without this call, and a full overlay evicts by itself. Calling it frees memory sooner, and is
    /// the only way to learn that an object vanished.
    pub fn settle(&mut self, store: &Store<T>) -> Vec<Settled<T>> {
        let mut settled = Vec::new();
        self.entries.retain(|key, entry| {
            let how = entry.outcome(store, key.as_str());
            if let Some(how) = how {
                settled.push(Settled { key: key.clone(), object: entry.object().cloned(), how });
            }
            how.is_none()
        });
        settled
    }

    /// The number of recorded writes, including those that [`settle`](Self::settle) would remove.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// True if no write is recorded.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn entry(&self, store: &Store<T>, key: &str) -> Option<&Entry<T>> {
        self.entries.get(key).filter(|entry| entry.applies(store, key))
    }
}

/// The recorded writes that applied at one instant; see [`Overlay::standing`].
#[derive(Debug)]
pub struct Standing<T>(BTreeMap<Key, Option<Obj<T>>>);

impl<T> Standing<T> {
    /// Overlays the writes on `objects`, which must have been read at the same instant. `selected` must be the filter
    /// that chose `objects`.
    pub fn over(&self, objects: impl IntoIterator<Item = Obj<T>>, selected: impl Fn(&Obj<T>) -> bool) -> Vec<Obj<T>> {
        let older = |object: &Obj<T>| self.0.contains_key(object.key().as_str());
        let own = self.0.values().flatten().filter(|object| selected(object)).cloned();
        objects.into_iter().filter(|object| !older(object)).chain(own).collect()
    }

    /// Like [`over`](Self::over), for objects chosen by a namespace (all for `""`) and a selector.
    pub fn matching(
        &self,
        objects: impl IntoIterator<Item = Obj<T>>,
        namespace: &str,
        selector: &LabelSelector,
    ) -> Vec<Obj<T>>
    where
        T: Object,
    {
        self.over(objects, |object| {
            (namespace.is_empty() || object.key().namespace() == namespace) && selector.matches(object.metadata())
        })
    }
}

impl<T> Entry<T> {
    fn object(&self) -> Option<&Obj<T>> {
        match &self.write {
            Write::Put(object) => Some(object),
            Write::Deleted(_) => None,
        }
    }

    fn into_object(self) -> Option<Obj<T>> {
        match self.write {
            Write::Put(object) => Some(object),
            Write::Deleted(_) => None,
        }
    }

    /// Returns why the entry no longer applies, or `None` if it still does.
    fn outcome(&self, store: &Store<T>, key: &str) -> Option<How> {
        if self.applies(store, key) {
            return None;
        }
        Some(match &self.write {
            _ if self.rollbacks != store.set_backs() => How::SetBack,
            Write::Put(_) if store.get(key).is_none() => How::Vanished,
            Write::Put(_) | Write::Deleted(_) => How::CaughtUp,
        })
    }

    /// True while the store is older than this write.
    fn applies(&self, store: &Store<T>, key: &str) -> bool {
        if self.rollbacks != store.set_backs() {
            return false;
        }
        let Some(synced_to) = store.version_for(key) else { return false };
        let is_older = |version: VersionRef<'_>| version.is_before(&self.version);
        // If the versions cannot be compared, the store wins.
        let store_is_older = synced_to.is_empty() || is_older(synced_to);
        match (&self.write, store.get(key)) {
            (Write::Put(_), Some(object)) if !is_older(object.version()) => false,
            (Write::Put(_), _) => {
                store_is_older || store.quarantined_key(key).is_some_and(|bad| !is_older(bad.version.borrowed()))
            }
            (Write::Deleted(uid), Some(object)) if object.uid() == *uid => {
                matches!(object.version().compare(&self.version), Some(Ordering::Less | Ordering::Equal))
            }
            // Another uid. Hide it only if it predates the deleted object.
            (Write::Deleted(_), Some(object)) => store_is_older && is_older(object.version()),
            (Write::Deleted(_), None) => store_is_older,
        }
    }
}

impl<T> fmt::Debug for Overlay<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.entries.iter().map(|(key, entry)| (key, &entry.version))).finish()
    }
}
