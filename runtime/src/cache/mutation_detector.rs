//! Detects changes to cached objects through interior mutability.
//!
//! Readers, handlers and indexes share cached objects. Changing one through a cell, lock or atomic silently corrupts
//! indexes, selector results and the `old` object of updates. Types without interior mutability need no check. The
//! detector hashes each object before it becomes visible (a preloaded one, when the informer starts). It compares the
//! hash periodically and when the object is replaced or deleted, and reports the key on a mismatch.
//!
//! Use it in tests and for debugging, since each period hashes every object. The driver hashes [`SLICE`] objects at a
//! time, so that other work is not delayed for long. A longer list becomes visible, atomically, once all of it is
//! hashed. The detector is off by default and then costs nothing.
//!
//! ```
//! use informer_core::{DynamicObject, Resource};
//! use informer_runtime::informer::InformerSpec;
//! use informer_runtime::cache::mutation_detector::MutationCheck;
//! use std::sync::atomic::{AtomicU64, Ordering};
//! use std::time::Duration;
//!
//! struct Seen {
//!     times: AtomicU64,
//! }
//!
//! let pods = Resource::namespaced("", "v1", "pods", "Pod");
//! let spec = InformerSpec::<DynamicObject>::of(pods)
//!     .transform(|_| Ok(Seen { times: AtomicU64::new(0) }))
//!     .check_mutations(MutationCheck::new(|seen: &Seen| seen.times.load(Ordering::Relaxed)).every(Duration::from_secs(1)));
//! # drop(spec);
//! ```

use crate::guard::{self, Quiet, drop_each, drop_quietly};
use crate::observe::{Observed, Observer, tell};
use crate::sync::Arc;
use informer_core::listener::Notification;
use informer_core::store::{Commit, Snapshot};
use informer_core::time::{Deadline, Duration, Time};
use informer_core::{Key, Obj};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Bound;

/// The number of objects hashed before the driver checks for events again: about a millisecond, at a microsecond per
/// hash.
pub const SLICE: usize = 1_024;

/// The default check period, the same as client-go's.
pub const DEFAULT_PERIOD: Duration = Duration::from_secs(1);

/// The wait between two slices: other informers of the same driver have their turn.
pub(crate) const BETWEEN_SLICES: Duration = Duration::from_millis(1);

type ContentHash<T> = dyn Fn(&T) -> u64 + Send + Sync;

/// Settings for detecting changes to cached objects; see the [module](self).
#[doc(alias = "CacheMutationDetector")]
pub struct MutationCheck<T> {
    hashes: Vec<Arc<ContentHash<T>>>,
    period: Duration,
    panics: bool,
}

impl<T> MutationCheck<T> {
    /// Checks objects with a custom hash function. An object on which it panics is not checked.
    pub fn new(hash: impl Fn(&T) -> u64 + Send + Sync + 'static) -> Self {
        let hash = Quiet::new(hash);
        MutationCheck { hashes: vec![Arc::new(move |value: &T| hash(value))], period: DEFAULT_PERIOD, panics: false }
    }

    /// Checks objects with the type's `Hash` implementation.
    pub fn by_hash() -> Self
    where
        T: Hash,
    {
        MutationCheck::new(|value: &T| {
            let mut hasher = DefaultHasher::new();
            value.hash(&mut hasher);
            hasher.finish()
        })
    }

    /// Sets how often each object is checked. The minimum is one millisecond.
    pub fn every(mut self, period: Duration) -> Self {
        self.period = period.max(BETWEEN_SLICES);
        self
    }

    /// Panics in the informer's driver after reporting a mutation, for use in tests. On an async runtime this stops the
    /// informer and its handlers. On the blocking runtime, where informers share a driver, it stops the factory.
    pub fn panicking(mut self) -> Self {
        self.panics = true;
        self
    }

    /// Combines two checks into one that detects what either does.
    pub(crate) fn and(mut self, other: Option<Self>) -> Self {
        if let Some(other) = other {
            self.hashes.extend(other.hashes);
            self.period = self.period.min(other.period);
            self.panics |= other.panics;
        }
        self
    }

    fn hash(&self, value: &T) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hashes.iter().for_each(|hash| hasher.write_u64(hash(value)));
        hasher.finish()
    }

    pub(crate) fn describe(&self) -> String {
        format!("every {:?}{}", self.period, if self.panics { ", panicking" } else { "" })
    }
}

impl<T> fmt::Debug for MutationCheck<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe())
    }
}

struct Kept<T> {
    object: Obj<T>,
    hash: u64,
}

/// The hashes of what one store has.
pub(crate) struct Detector<T> {
    check: MutationCheck<T>,
    kept: BTreeMap<Key, Kept<T>>,
    /// The last key that this round has come to.
    last: Option<Key>,
    /// What was preloaded, and where in it no hash is taken yet.
    preloaded: Option<(Snapshot<T>, usize)>,
    due: Option<Time>,
}

impl<T> Drop for Detector<T> {
    fn drop(&mut self) {
        drop_each(std::mem::take(&mut self.kept).into_values());
        drop_each(self.preloaded.take().into_iter().flat_map(|(preloaded, _)| preloaded.into_objects()));
    }
}

impl<T> Detector<T> {
    pub(crate) fn new(check: MutationCheck<T>) -> Self {
        Detector { check, kept: BTreeMap::new(), last: None, preloaded: None, due: None }
    }

    /// Has the next [ticks](Self::tick) take the hashes of what was preloaded. To be called once, by the driver, which holds
    /// no lock.
    pub(crate) fn begin(&mut self, preloaded: Snapshot<T>) {
        if !preloaded.is_empty() {
            self.preloaded = Some((preloaded, 0));
            self.due = Some(Time::ZERO);
        }
    }

    /// Takes the hash of an object that nobody else has yet. Gives back what it replaces.
    fn keep(&mut self, object: &Obj<T>) -> Option<Kept<T>> {
        let key = object.key().to_key();
        match self.hash(object) {
            Some(hash) => self.kept.insert(key, Kept { object: object.clone(), hash }),
            None => self.kept.remove(&key),
        }
    }

    fn hash(&self, object: &Obj<T>) -> Option<u64> {
        guard::call(|| self.check.hash(object)).ok()
    }

    /// Before a change is in the store: takes the hashes of its next objects, from this one on. True if there are more.
    pub(crate) fn before(
        &mut self,
        commit: &Commit<T>,
        from: usize,
        subject: &str,
        observer: Option<&Observer>,
    ) -> bool {
        let mut objects = commit.objects().skip(from);
        for object in objects.by_ref().take(SLICE) {
            if let Some(old) = self.keep(object) {
                self.compare(&old, subject, observer);
                drop_quietly(old);
            }
        }
        objects.next().is_some()
    }

    /// After it is. Of a list that deletes many, the others are met when their turn comes.
    pub(crate) fn after(&mut self, notifications: &[Notification<T>], subject: &str, observer: Option<&Observer>) {
        for notification in notifications.iter().take(SLICE) {
            let Notification::Deleted { old, .. } = notification else { continue };
            // Made again in the same commit, it is another one by now.
            let is_it = self.kept.get(old.key().as_str()).is_some_and(|kept| Obj::ptr_eq(&kept.object, old));
            if is_it {
                self.compare_gone(old.key().as_str(), subject, observer);
            }
        }
    }

    /// Compares the next slice, if one is due. `stored` gives what the store has under a key.
    pub(crate) fn tick(
        &mut self,
        now: Time,
        stored: impl Fn(&Key) -> Option<Obj<T>>,
        subject: &str,
        observer: Option<&Observer>,
    ) {
        let due = *self.due.get_or_insert(now + self.check.period);
        if now < due {
            return;
        }
        let more = match self.preloaded.take() {
            Some((preloaded, at)) => self.keep_preloaded(preloaded, at),
            None => self.compare_next(stored, subject, observer),
        };
        self.due = Some(now + if more { BETWEEN_SLICES } else { self.check.period });
    }

    /// True if there are more.
    fn keep_preloaded(&mut self, preloaded: Snapshot<T>, mut at: usize) -> bool {
        for _ in 0..SLICE {
            let Some(object) = preloaded.next(&mut at) else {
                drop_each(preloaded.into_objects());
                return false;
            };
            // One that was replaced since is known already.
            if !self.kept.contains_key(object.key().as_str()) {
                self.keep(object);
            }
        }
        self.preloaded = Some((preloaded, at));
        true
    }

    /// True if there are more in this round.
    fn compare_next(
        &mut self,
        stored: impl Fn(&Key) -> Option<Obj<T>>,
        subject: &str,
        observer: Option<&Observer>,
    ) -> bool {
        let from = self.last.take().map_or(Bound::Unbounded, Bound::Excluded);
        let keys: Vec<Key> =
            self.kept.range((from, Bound::Unbounded)).take(SLICE).map(|(key, _)| key.clone()).collect();
        for key in &keys {
            let Some(kept) = self.kept.get(key) else { continue };
            let Some(object) = stored(key) else {
                self.compare_gone(key.as_str(), subject, observer);
                continue;
            };
            if !Obj::ptr_eq(&object, &kept.object) {
                // A list brought an object that the store turned out to have already.
                drop_quietly(self.keep(&object));
                continue;
            }
            // Told once per change, so it counts from here on.
            if let Some(hash) = self.compare(kept, subject, observer)
                && let Some(kept) = self.kept.get_mut(key)
            {
                kept.hash = hash;
            }
        }
        self.last = keys.into_iter().nth(SLICE - 1);
        self.last.is_some()
    }

    /// One that was deleted is looked at once more.
    fn compare_gone(&mut self, key: &str, subject: &str, observer: Option<&Observer>) {
        if let Some(kept) = self.kept.remove(key) {
            self.compare(&kept, subject, observer);
            drop_quietly(kept);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Deadline> {
        self.due.map(|at| Deadline { at, why: "mutation check" })
    }

    /// The new hash, if the content is not what it was.
    fn compare(&self, kept: &Kept<T>, subject: &str, observer: Option<&Observer>) -> Option<u64> {
        let hash = self.hash(&kept.object).filter(|hash| *hash != kept.hash)?;
        let object = &kept.object;
        tell(observer, &Observed::Mutated { subject, key: object.key(), version: object.version() });
        assert!(!self.check.panics, "{}", Observed::Mutated { subject, key: object.key(), version: object.version() });
        Some(hash)
    }
}
