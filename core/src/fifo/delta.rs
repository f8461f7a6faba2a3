//! A queue of changes grouped by key, like client-go's `DeltaFIFO`.
//!
//! ```text
//!   keys:    web/a ──► web/c ──► web/b          pop takes the first key with all of its deltas
//!   deltas:  Added     Replaced  Deleted
//!            Updated             Replaced
//! ```
//!
//! A key keeps its position however often it changes, so order is preserved within a key but not across keys. Use it to
//! process several changes to one object together, or when porting from client-go.
//! [`QueueKind::DeltaFifo`](super::QueueKind) gives an informer the same order.
//!
//! Invariants, asserted in debug builds by `keyed_deltas.rs`: two deletions of a key are never adjacent, and the queue
//! holds at most [`exact`](DeltaFifo::exact) deltas plus two per key.
//!
//! To decide which deletions matter, the queue consults the consumer's [`KnownObjects`], usually a [`Store`]. The key
//! that was popped last also counts as known until [`done`](DeltaFifo::done) or the next [`pop`](DeltaFifo::pop), so a
//! deletion that arrives while an add is being applied is not lost.
//!
//! Differences from client-go:
//!
//! - Deltas that could not be processed are requeued. If they belong to the first list, the queue stays unsynced.
//! - The queue is synced when the last initial object has been applied, not when it is popped.
//! - If the transform rejects an object of a list, nothing of that list is queued. If it rejects the final state of a
//!   deletion, the deletion is still queued.
//! - A list of deltas is never empty, and the queue is bounded.
//! - [`pop`](DeltaFifo::pop) does not block. It returns `None` if the queue is empty, so a caller that shares the queue
//!   between threads must wake them.
//!
//! `delta/tests.rs` has tests for the behaviours that are known to surprise users of client-go's queue.
//!
//! ```
//! use informer_core::fifo::{DeltaFifo, DeltaKind};
//! use informer_core::store::Store;
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = |name: &str, version: &str| Obj::new(Key::new("web", name), Uid::new("u"), Version::new(version), ());
//! let mut fifo = DeltaFifo::new();
//! let mut store = Store::new(7);
//! fifo.replace([pod("a", "1"), pod("b", "2")], &store)?;
//! fifo.update(pod("a", "3"))?;
//! assert!(!fifo.has_synced());
//!
//! let deltas = fifo.pop().unwrap();
//! assert_eq!(deltas.iter().map(|delta| delta.kind).collect::<Vec<_>>(), [DeltaKind::Replaced, DeltaKind::Updated]);
//! let notifications = deltas.apply(&mut store);
//! assert_eq!(format!("{notifications:?}"), "[added web/a@1 by List, updated web/a@3 (was 1) by Watch]");
//!
//! assert_eq!(fifo.pop().unwrap().key().as_str(), "web/b");
//! fifo.done();
//! assert!(fifo.has_synced() && fifo.pop().is_none());
//! # Ok::<(), informer_core::decode::BadItem>(())
//! ```

use super::keyed_deltas::{Coalesce, FinalState, KeyDeltas, KeyedDeltas};
use crate::event::{Cause, Notification};
use crate::object::{DecodeError, Key, KeyRef, Obj, same_incarnation};
use crate::store::{BadItem, Store};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

/// What happened to an object.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum DeltaKind {
    /// The watch reported a new object.
    Added,
    /// The watch reported a change.
    Updated,
    /// The object was deleted.
    Deleted,
    /// A list returned the object.
    Replaced,
    /// A resync repeats the unchanged object. With [`DeltaFifo::replaced_as_sync`] it can also be a listed object,
    /// which may be new or changed.
    Sync,
}

/// An object whose deletion event was missed: client-go's `DeletedFinalStateUnknown`.
pub struct Tombstone<T> {
    /// The key of the deleted object.
    pub key: Key,
    /// The last known state, if any. The object may have changed again before it was deleted.
    pub last: Option<Obj<T>>,
}

/// The object of a [`Delta`].
pub enum DeltaObject<T> {
    /// The object, or its final state.
    Object(Obj<T>),
    /// A deleted object whose final state is unknown.
    Tombstone(Tombstone<T>),
}

/// One change to one object.
pub struct Delta<T> {
    /// The kind of change.
    pub kind: DeltaKind,
    /// The changed object. Only `Deleted` can carry a tombstone.
    pub object: DeltaObject<T>,
}

/// The changes to one key since it was last popped, oldest first. Never empty.
pub struct Deltas<T> {
    key: Key,
    list: Vec<Delta<T>>,
    initial: bool,
}

/// The objects that the consumer of a queue already has.
pub trait KnownObjects<T> {
    /// Returns the object with this key, which is `namespace/name` or `name`.
    fn get(&self, key: &str) -> Option<&Obj<T>>;

    /// Iterates over all objects, once per key.
    fn iter<'a>(&'a self) -> impl Iterator<Item = &'a Obj<T>>
    where
        T: 'a;
}

impl<T> KnownObjects<T> for Store<T> {
    fn get(&self, key: &str) -> Option<&Obj<T>> {
        Store::get(self, key)
    }

    fn iter<'a>(&'a self) -> impl Iterator<Item = &'a Obj<T>>
    where
        T: 'a,
    {
        Store::iter(self)
    }
}

/// An empty [`KnownObjects`], for a consumer that keeps no objects.
#[derive(Clone, Copy, Debug, Default)]
pub struct NothingKnown;

impl<T> KnownObjects<T> for NothingKnown {
    fn get(&self, _key: &str) -> Option<&Obj<T>> {
        None
    }

    fn iter<'a>(&'a self) -> impl Iterator<Item = &'a Obj<T>>
    where
        T: 'a,
    {
        core::iter::empty()
    }
}

/// A value that identifies an object: client-go's `KeyOf`.
pub trait KeyOf {
    /// `namespace/name` or `name`.
    fn key_of(&self) -> &str;
}

impl KeyOf for str {
    /// The key itself: client-go's `ExplicitKey`.
    fn key_of(&self) -> &str {
        self
    }
}

impl KeyOf for Key {
    fn key_of(&self) -> &str {
        self.as_str()
    }
}

impl<T> KeyOf for Obj<T> {
    fn key_of(&self) -> &str {
        self.key().as_str()
    }
}

impl<T> KeyOf for Tombstone<T> {
    fn key_of(&self) -> &str {
        self.key.as_str()
    }
}

impl<T> KeyOf for DeltaObject<T> {
    fn key_of(&self) -> &str {
        self.key().as_str()
    }
}

impl<T> KeyOf for Delta<T> {
    fn key_of(&self) -> &str {
        self.object.key_of()
    }
}

impl<T> KeyOf for Deltas<T> {
    fn key_of(&self) -> &str {
        self.key.as_str()
    }
}

/// The default for [`DeltaFifo::exact`]. A consumer that is this many changes behind needs the current state more than
/// the history.
pub const EXACT_DELTAS: usize = 64 * 1024;

type Transform<T> = dyn Fn(&Obj<T>) -> Result<T, DecodeError> + Send + Sync;

/// A queue with one list of deltas per key. It coalesces past its [exact](Self::exact) limit, so memory is bounded by
/// the number of keys.
pub struct DeltaFifo<T> {
    queued: KeyedDeltas<Delta<T>>,
    /// The key that was popped last, which the consumer may not have stored yet.
    in_flight: Option<InFlight<T>>,
    transform: Option<Arc<Transform<T>>>,
    /// The kind of delta that listed objects get: `Replaced` or `Sync`.
    listed_kind: DeltaKind,
    /// An add, update, delete or list has been received.
    populated: bool,
    /// The number of queued keys that belong to the first list.
    initial: usize,
    closed: bool,
}

/// The key that has been popped and is being processed.
struct InFlight<T> {
    key: Key,
    newest: Delta<T>,
    initial: bool,
}

impl<T> Default for DeltaFifo<T> {
    fn default() -> Self {
        DeltaFifo {
            queued: KeyedDeltas::new(EXACT_DELTAS),
            in_flight: None,
            transform: None,
            listed_kind: DeltaKind::Replaced,
            populated: false,
            initial: 0,
            closed: false,
        }
    }
}

impl<T> DeltaFifo<T> {
    /// Creates an empty queue.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty queue that keeps up to `deltas` deltas uncoalesced, not counting the first of each key.
    ///
    /// Past that limit, a new delta is coalesced with the newest one of its key: a change replaces a change, and an
    /// object that is added and deleted after a queued deletion is dropped. The consumer still sees a valid sequence of
    /// add, update and delete. The default is [`EXACT_DELTAS`]; with `usize::MAX` the queue is unbounded, like
    /// client-go's.
    pub fn exact(deltas: usize) -> Self {
        DeltaFifo { queued: KeyedDeltas::new(deltas), ..Self::default() }
    }

    /// Sets a transform that runs once on each object passed to [`add`](Self::add), [`update`](Self::update),
    /// [`delete`](Self::delete) or [`replace`](Self::replace). It does not run on tombstones or resynced objects, which
    /// are already transformed. It returns only the value, so it cannot change the key, uid or version.
    pub fn transformed(
        mut self,
        transform: impl Fn(&Obj<T>) -> Result<T, DecodeError> + Send + Sync + 'static,
    ) -> Self {
        self.transform = Some(Arc::new(transform));
        self
    }

    /// Queues listed objects as `Sync` instead of `Replaced`, like client-go with `EmitDeltaTypeReplaced` off. They are
    /// still transformed. [`Deltas::apply`] reports an object with the stored uid and version as a resync, and any
    /// other as an add or update.
    pub fn replaced_as_sync(mut self) -> Self {
        self.listed_kind = DeltaKind::Sync;
        self
    }

    /// Queues a new object.
    ///
    /// # Errors
    ///
    /// If the transform rejects the object. Nothing is queued.
    pub fn add(&mut self, object: Obj<T>) -> Result<(), BadItem> {
        self.change(DeltaKind::Added, object)
    }

    /// Queues an object that changed.
    ///
    /// # Errors
    ///
    /// If the transform rejects the object. Nothing is queued.
    pub fn update(&mut self, object: Obj<T>) -> Result<(), BadItem> {
        self.change(DeltaKind::Updated, object)
    }

    fn change(&mut self, kind: DeltaKind, object: Obj<T>) -> Result<(), BadItem> {
        self.populated = true;
        let object = self.transform(object)?;
        self.queue(Delta::of(kind, object));
        Ok(())
    }

    /// Queues a deletion, or drops it if the key is neither queued nor known. Either way, a deletion that precedes the
    /// first list makes the queue count as synced.
    ///
    /// # Errors
    ///
    /// If the transform rejects the final state. The deletion is still queued, as a tombstone with the last known
    /// state, so that the consumer does not keep a deleted object.
    pub fn delete(&mut self, object: DeltaObject<T>, known: &impl KnownObjects<T>) -> Result<(), BadItem> {
        self.populated = true;
        let key = object.key().as_str();
        if self.queued.get(key).is_none() && !self.is_in_flight(key) && known.get(key).is_none() {
            return Ok(());
        }
        let (object, outcome) = match object {
            DeltaObject::Tombstone(tombstone) => (DeltaObject::Tombstone(tombstone), Ok(())),
            DeltaObject::Object(object) => {
                let key = object.key().to_key();
                match self.transform(object) {
                    Ok(object) => (DeltaObject::Object(object), Ok(())),
                    Err(bad) => {
                        let last = self.newest(key.as_str()).or_else(|| known.get(key.as_str())).cloned();
                        (DeltaObject::Tombstone(Tombstone { key, last }), Err(bad))
                    }
                }
            }
        };
        self.queue(Delta { kind: DeltaKind::Deleted, object });
        outcome
    }

    /// Queues a complete list: a `Replaced` for each object in list order, then a tombstone for each queued key that is
    /// not in the list, then one for each known key that is not in the list. If nothing preceded it, this is the
    /// initial list that [`has_synced`](Self::has_synced) waits for.
    ///
    /// # Errors
    ///
    /// If the transform rejects any object. Nothing of the list is queued.
    pub fn replace(
        &mut self,
        list: impl IntoIterator<Item = Obj<T>>,
        known: &impl KnownObjects<T>,
    ) -> Result<(), BadItem> {
        let list = list.into_iter().map(|object| self.transform(object)).collect::<Result<Vec<_>, _>>()?;
        let mut keys = BTreeSet::new();
        for object in list {
            keys.insert(object.key().to_key());
            self.queue(Delta::of(self.listed_kind, object));
        }
        let mut gone: Vec<Tombstone<T>> = Vec::new();
        for key in self.queued.keys().filter(|key| !keys.contains(*key)) {
            gone.push(Tombstone { key: key.clone(), last: self.newest(key.as_str()).cloned() });
        }
        let alive = self.in_flight.as_ref().filter(|in_flight| in_flight.newest.kind != DeltaKind::Deleted);
        if let Some(InFlight { key, newest, .. }) = alive
            && !keys.contains(key)
            && self.queued.get(key.as_str()).is_none()
        {
            gone.push(Tombstone { key: key.clone(), last: newest.object.last().cloned() });
        }
        for object in known.iter() {
            let key = object.key();
            let is_pending = self.queued.get(key.as_str()).is_some() || self.is_in_flight(key.as_str());
            if !is_pending && !keys.contains(key.as_str()) {
                gone.push(Tombstone { key: key.to_key(), last: Some(object.clone()) });
            }
        }
        let first = !self.populated;
        self.populated = true;
        for tombstone in gone {
            if first {
                keys.insert(tombstone.key.clone());
            }
            self.queue(Delta { kind: DeltaKind::Deleted, object: DeltaObject::Tombstone(tombstone) });
        }
        if first {
            self.initial = keys.len();
            for key in &keys {
                self.queued.get_mut(key.as_str()).expect("each key of the first list is queued").initial = true;
            }
        }
        Ok(())
    }

    /// Queues a `Sync` for each known object that is neither queued nor in flight. A pending change makes the repeat
    /// unnecessary, and a `Sync` behind a pending deletion would revive the object.
    pub fn resync(&mut self, known: &impl KnownObjects<T>) {
        let idle = |object: &&Obj<T>| {
            let key = object.key().as_str();
            self.queued.get(key).is_none() && !self.is_in_flight(key)
        };
        let idle: Vec<_> = known.iter().filter(idle).cloned().collect();
        for object in idle {
            self.queue(Delta::of(DeltaKind::Sync, object));
        }
    }

    /// Removes the oldest key and returns all of its deltas. Returns `None` if the queue is empty, which for a
    /// [closed](Self::is_closed) queue is the end.
    pub fn pop(&mut self) -> Option<Deltas<T>> {
        self.done();
        let (key, KeyDeltas { list, initial }) = self.queued.pop()?;
        self.initial -= usize::from(initial);
        let newest = list.last().expect("a queued key has at least one delta").clone();
        self.in_flight = Some(InFlight { key: key.clone(), newest, initial });
        Some(Deltas { key, list, initial })
    }

    /// Marks the last popped deltas as applied. The next [`pop`](Self::pop) does so implicitly.
    pub fn done(&mut self) {
        self.in_flight = None;
    }

    /// Requeues the last popped deltas because they could not be applied. They precede any newer deltas of their key;
    /// if there are none, the key goes to the back of the queue. Deltas of the first list remain initial.
    ///
    /// # Panics
    ///
    /// If `deltas` were not popped last, or are already [done](Self::done). A list in between would have seen the key
    /// as neither queued nor known, so requeueing could revive a deleted object.
    pub fn requeue(&mut self, deltas: Deltas<T>) {
        let Deltas { key, list, initial } = deltas;
        assert!(
            self.is_in_flight(key.as_str()),
            "cannot requeue {key}: call requeue() before the next pop() or done()"
        );
        self.in_flight = None;
        let counted = self.queued.get(key.as_str()).is_some_and(|deltas| deltas.initial);
        self.queued.put_back(&key, list, initial);
        self.initial += usize::from(initial && !counted);
    }

    /// Pops the next key and passes its deltas to `work`. On an error it [requeues](Self::requeue) them, whereas
    /// client-go drops them. Returns `None` if the queue is empty.
    pub fn process<R, E>(&mut self, work: impl FnOnce(&Deltas<T>) -> Result<R, E>) -> Option<Result<R, E>> {
        let deltas = self.pop()?;
        let outcome = work(&deltas);
        match outcome {
            Ok(_) => self.done(),
            Err(_) => self.requeue(deltas),
        }
        Some(outcome)
    }

    /// Returns true once every key of the first list has been popped and is [done](Self::done). It is true immediately
    /// if that list was empty, or if an add, update or delete preceded it.
    pub fn has_synced(&self) -> bool {
        let in_flight = self.in_flight.as_ref().is_some_and(|in_flight| in_flight.initial);
        self.populated && self.initial == 0 && !in_flight
    }

    /// Marks the end of the input. Queued deltas can still be popped, and further input is still accepted.
    pub fn close(&mut self) {
        self.closed = true;
    }

    /// True if the queue was closed.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    /// How many keys are queued.
    pub fn len(&self) -> usize {
        self.queued.len()
    }

    /// True if nothing is queued.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The queued keys, oldest first.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.queued.keys()
    }

    /// Returns the queued deltas for the key of `of`, oldest first. Empty if the key is not queued.
    pub fn get(&self, of: &(impl KeyOf + ?Sized)) -> &[Delta<T>] {
        self.queued.get(of.key_of()).map_or(&[], |deltas| deltas.list.as_slice())
    }

    /// The newest state of a key that is queued or in flight.
    fn newest(&self, key: &str) -> Option<&Obj<T>> {
        let in_flight = || self.in_flight.as_ref().filter(|in_flight| in_flight.key.as_str() == key);
        self.get(key).last().or_else(|| in_flight().map(|in_flight| &in_flight.newest))?.object.last()
    }

    fn is_in_flight(&self, key: &str) -> bool {
        self.in_flight.as_ref().is_some_and(|in_flight| in_flight.key.as_str() == key)
    }

    fn transform(&self, object: Obj<T>) -> Result<Obj<T>, BadItem> {
        let Some(transform) = &self.transform else { return Ok(object) };
        let key = object.key().to_key();
        let uid = object.uid().to_uid();
        let version = object.version().to_version();
        match transform(&object) {
            Ok(value) => Ok(Obj::new(key, uid, version, value)),
            Err(error) => Err(BadItem::new(Some(key), version, error)),
        }
    }

    fn queue(&mut self, delta: Delta<T>) {
        let key = delta.object.key().to_key();
        drop(self.queued.push(&key, delta));
    }
}

impl<T> Coalesce for Delta<T> {
    fn deletion(&self) -> Option<FinalState> {
        match (self.kind, &self.object) {
            (DeltaKind::Deleted, DeltaObject::Object(_)) => Some(FinalState::Known),
            (DeltaKind::Deleted, DeltaObject::Tombstone(_)) => Some(FinalState::Unknown),
            (DeltaKind::Added | DeltaKind::Updated | DeltaKind::Replaced | DeltaKind::Sync, _) => None,
        }
    }

    fn coalesce(self, next: Self) -> (Self, Option<Self>) {
        // Keep the older kind, since the consumer's store decides between add and update. A `Sync` that absorbs a
        // change is no longer a mere repeat.
        let kind = if self.kind == DeltaKind::Sync { next.kind } else { self.kind };
        (Delta { kind, object: next.object }, Some(self))
    }
}

impl<T> Delta<T> {
    fn of(kind: DeltaKind, object: Obj<T>) -> Self {
        Delta { kind, object: DeltaObject::Object(object) }
    }
}

impl<T> DeltaObject<T> {
    /// The object's key.
    pub fn key(&self) -> KeyRef<'_> {
        match self {
            DeltaObject::Object(object) => object.key(),
            DeltaObject::Tombstone(tombstone) => tombstone.key.borrowed(),
        }
    }

    /// The object, or the last known state if this is a tombstone.
    pub fn last(&self) -> Option<&Obj<T>> {
        match self {
            DeltaObject::Object(object) => Some(object),
            DeltaObject::Tombstone(tombstone) => tombstone.last.as_ref(),
        }
    }
}

impl<T> From<Obj<T>> for DeltaObject<T> {
    fn from(object: Obj<T>) -> Self {
        DeltaObject::Object(object)
    }
}

impl<T> Deltas<T> {
    /// The key that all these deltas share.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The deltas, the oldest first.
    pub fn iter(&self) -> core::slice::Iter<'_, Delta<T>> {
        self.list.iter()
    }

    /// The newest delta.
    pub fn newest(&self) -> &Delta<T> {
        self.list.last().expect("a list of deltas is never empty")
    }

    /// True if this belongs to the first list.
    pub fn is_initial(&self) -> bool {
        self.initial
    }

    /// Applies the deltas to a manually populated store and returns the notifications: client-go's `processDeltas`.
    ///
    /// As in [`Store::commit`], a listed object that the store has at the same version is skipped, and a missed
    /// recreation becomes a delete and an add. The store's own version does not change.
    ///
    /// A `Sync` has [`Cause::Resync`] only if the store has the same uid and version. Otherwise it counts as listed.
    /// In both cases its value is stored and delivered, because a transform may have given another result.
    #[doc(alias = "HandleDeltas", alias = "processDeltas")]
    pub fn apply(&self, store: &mut Store<T>) -> Vec<Notification<T>> {
        let mut notifications = Vec::with_capacity(self.list.len());
        for (at, Delta { kind, object }) in self.list.iter().cloned().enumerate() {
            let mut cause = match kind {
                // A `Sync` of the first list has absorbed a change, and taken its kind.
                DeltaKind::Added | DeltaKind::Updated if self.initial && at == 0 => Cause::List,
                DeltaKind::Added | DeltaKind::Updated => Cause::Watch,
                DeltaKind::Replaced | DeltaKind::Sync if self.initial => Cause::List,
                DeltaKind::Replaced | DeltaKind::Sync => Cause::Relist,
                DeltaKind::Deleted if matches!(object, DeltaObject::Tombstone(_)) => Cause::Relist,
                DeltaKind::Deleted => Cause::Watch,
            };
            let new = match (kind, object) {
                (DeltaKind::Deleted, object) => {
                    let Some(old) = store.remove(self.key.as_str()) else { continue };
                    let (object, known) = match object {
                        DeltaObject::Object(last) => (last, true),
                        DeltaObject::Tombstone(_) => (old.clone(), false),
                    };
                    notifications.push(Notification::Deleted { object, old, cause, final_state_known: known });
                    continue;
                }
                (_, DeltaObject::Object(new)) => new,
                (_, DeltaObject::Tombstone(_)) => unreachable!("only a Deleted delta can carry a tombstone"),
            };
            if let (DeltaKind::Replaced | DeltaKind::Sync, Some(old)) = (kind, store.get(self.key.as_str())) {
                let is_unchanged = Obj::is_unchanged(old, &new);
                // An object without a version is a repeat only if it is the store's own handle.
                if kind == DeltaKind::Sync && (is_unchanged || Obj::ptr_eq(old, &new)) {
                    cause = Cause::Resync;
                } else if is_unchanged {
                    continue;
                }
            }
            let initial = cause == Cause::List;
            match store.upsert(new.clone()) {
                None => notifications.push(Notification::Added { object: new, initial, cause }),
                Some(old) if same_incarnation(old.uid(), new.uid()) => {
                    notifications.push(Notification::Updated { old, new, cause });
                }
                Some(old) => {
                    let object = old.clone();
                    notifications.push(Notification::Deleted { object, old, cause, final_state_known: false });
                    notifications.push(Notification::Added { object: new, initial, cause });
                }
            }
        }
        notifications
    }
}

impl<'a, T> IntoIterator for &'a Deltas<T> {
    type Item = &'a Delta<T>;
    type IntoIter = core::slice::Iter<'a, Delta<T>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> Clone for Tombstone<T> {
    fn clone(&self) -> Self {
        Tombstone { key: self.key.clone(), last: self.last.clone() }
    }
}

impl<T> Clone for DeltaObject<T> {
    fn clone(&self) -> Self {
        match self {
            DeltaObject::Object(object) => DeltaObject::Object(object.clone()),
            DeltaObject::Tombstone(tombstone) => DeltaObject::Tombstone(tombstone.clone()),
        }
    }
}

impl<T> Clone for Delta<T> {
    fn clone(&self) -> Self {
        Delta { kind: self.kind, object: self.object.clone() }
    }
}

impl<T> fmt::Debug for Tombstone<T> {
    /// Prints only the identity, because the value may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.last {
            Some(last) => write!(f, "tombstone of {last:?}"),
            None => write!(f, "tombstone of {}", self.key),
        }
    }
}

impl<T> fmt::Debug for DeltaObject<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DeltaObject::Object(object) => object.fmt(f),
            DeltaObject::Tombstone(tombstone) => tombstone.fmt(f),
        }
    }
}

impl<T> fmt::Debug for Delta<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.kind, self.object)
    }
}

impl<T> fmt::Debug for Deltas<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.list).finish()
    }
}

impl<T> fmt::Debug for DeltaFifo<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.keys().map(|key| (key, self.get(key)))).finish()
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
