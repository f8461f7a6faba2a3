//! [`Acknowledged`]: a stream of changes that are redelivered until the consumer acknowledges them.
//!
//! ```text
//! notification ─► record ─► queue of keys ─► take ─► item ─► acknowledge ─► settled: until the key changes again
//!                             ▲                                 └─────────► any other verdict: after a delay ──┐
//!                             └────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! [`tell`](Acknowledged::tell) records a notification, [`take`](Acknowledged::take) returns an item ([`InFlight`]), and
//! [`answer`](Acknowledged::answer) acknowledges it with a [`Verdict`]. `Done` and `GiveUp` *settle* the item. After any
//! other verdict, its key is delivered again.
//!
//! The queue holds keys, not objects. An item is built when it is taken, from the key's current object (or its absence)
//! and the object that was last delivered for that key. Therefore:
//!
//! - Each key has at most one item in flight. Changes in the meantime produce one more item after the acknowledgement.
//! - A retry delivers the latest state, which may be a deletion.
//! - A deletion is delivered only if the object was delivered before. An object of the initial state counts as
//!   delivered, because an earlier run may have processed it.
//! - A deletion carries the last delivered object, not the server's final state, and is redelivered until it is settled.
//! - A deletion and recreation may arrive as one item whose uid differs from that of the last delivered object.
//! - A resync repeats only existing objects. A deletion that is not settled is retried by its own backoff.
//!
//! If you write your own driver, do not coalesce notifications. An object that is deleted, recreated and deleted again
//! could lose its second deletion. The adapters' `items` coalesces, and handles that case.
//!
//! The stream is [synced](Acknowledged::poll_synced) once each initial key has been acknowledged with any verdict, so a
//! key that always fails does not block the sync.
//!
//! The [queue](crate::queue) of a [`Controller`] with unlimited workers counts failures and backs off per key. Memory:
//! one handle for each delivered object until its deletion is settled, and one queue entry for each pending key.
//!
//! ```
//! use informer_core::__private::acked::Acknowledged;
//! use informer_core::controller::Verdict;
//! use informer_core::listener::{Cause, Notification};
//! use informer_core::queue::QueueConfig;
//! use informer_core::time::Time;
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new("1"), "a pod");
//! let mut stream = Acknowledged::new(QueueConfig::new(7));
//! stream.tell(Time::ZERO, &Notification::Added { object: pod.clone(), initial: true, cause: Cause::List });
//! stream.told_initial();
//!
//! let item = stream.take(Time::ZERO, |_| Some(pod.clone())).unwrap();
//! assert!(item.is_initial() && item.object().is_some() && item.last().is_none());
//! stream.answer(Time::ZERO, item, Verdict::Retry("cloud API unavailable".into()));
//! assert!(stream.poll_synced() && stream.take(Time::ZERO, |_| None).is_none());
//!
//! let due = stream.next_deadline().unwrap().at; // the object is deleted during the backoff
//! let item = stream.take(due, |_| None).unwrap();
//! assert_eq!((item.object().is_none(), item.last().unwrap().version().as_str(), item.attempt()), (true, "1", 2));
//! stream.answer(due, item, Verdict::Done);
//! assert_eq!((stream.given(), stream.waiting()), (0, 0));
//! ```

use crate::controller::{Controller, ControllerConfig, Counts, Finished, Run, Verdict};
use crate::listener::last_delivered::LastDelivered;
use crate::listener::{Cause, Notification};
use crate::object::{Key, Obj, same_incarnation};
#[cfg(debug_assertions)]
use crate::queue::CHECKED;
use crate::queue::QueueConfig;
use crate::time::{Deadline, Time};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use foldhash::fast::FixedState;
use hashbrown::HashSet;

/// An item: one key's change to process. Acknowledge it with [`Acknowledged::answer`], or the key is never delivered
/// again.
#[must_use = "pass it to `Acknowledged::answer`, or its key is never delivered again"]
pub struct InFlight<T> {
    run: Run,
    object: Option<Obj<T>>,
    last: Option<Obj<T>>,
    initial: bool,
    /// `last` is only the initial state's version of `object`, which no item has delivered.
    is_new_to_this_run: bool,
}

impl<T> InFlight<T> {
    /// Namespace and name.
    pub fn key(&self) -> &Key {
        self.run.key()
    }

    /// The object when the item was taken, or `None` if it was deleted.
    pub fn object(&self) -> Option<&Obj<T>> {
        self.object.as_ref()
    }

    /// The object last delivered for this key, whatever the verdict was. Always `Some` for a deletion.
    ///
    /// In a key's first item it is the object of the initial state if that was deleted or replaced, and otherwise `None`.
    pub fn last(&self) -> Option<&Obj<T>> {
        self.last.as_ref().filter(|_| !self.is_new_to_this_run)
    }

    /// True for the first item of a key from the initial state, even if the object has since been deleted.
    pub fn is_initial(&self) -> bool {
        self.initial
    }

    /// The number of consecutive failures plus one.
    pub fn attempt(&self) -> u32 {
        self.run.attempt()
    }
}

impl<T> fmt::Debug for InFlight<T> {
    /// Prints only identities, because a value may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.object, &self.last) {
            (Some(object), _) => write!(f, "{object:?}")?,
            (None, Some(last)) => write!(f, "{last:?} is gone")?,
            (None, None) => write!(f, "{} is gone", self.key())?,
        }
        write!(f, ", attempt {}{}", self.attempt(), if self.initial { ", initial" } else { "" })
    }
}

/// Decides when each key is delivered and what its item contains.
pub struct Acknowledged<T> {
    controller: Controller,
    /// An object stays here until its deletion is settled.
    delivered: LastDelivered<T>,
    /// Further initial objects of a key in `delivered`. A saved state can have several uids under one key, and each gets
    /// an item.
    other_initial: BTreeMap<Key, Vec<Obj<T>>>,
    /// The pending or delivered keys whose last notification was a deletion.
    deleted: BTreeMap<Key, SinceDeletion>,
    unacknowledged_initial: HashSet<Key, FixedState>,
    sync: SyncProgress,
    /// The number of dequeued keys that had nothing to deliver.
    skipped: u64,
}

/// What was last delivered for a key since the notification of its deletion. Without it, a deletion could be lost:
///
/// 1. The object is deleted, and that notification enqueues its key.
/// 2. The object is recreated. The cache is ahead of the notifications, so `take` delivers the new object.
/// 3. The new object is deleted too. Coalescing drops its add and its delete, so nothing enqueues the key.
///
/// Step 2 sets `RecreatedObject`, by which [`enqueue_hidden_deletions`] finds the key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SinceDeletion {
    /// Nothing, or a deletion. Also set once `enqueue_hidden_deletions` has enqueued the key.
    NoObject,
    RecreatedObject,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SyncProgress {
    /// More initial notifications may come.
    Receiving,
    /// All have come, and the sync waits for their acknowledgements.
    Acknowledging,
    /// `poll_synced` has returned true.
    Reported,
}

impl<T> Acknowledged<T> {
    /// Creates an empty stream.
    pub fn new(config: QueueConfig) -> Self {
        let seed = config.seed;
        let config = ControllerConfig { queue: config, ..ControllerConfig::new(seed) };
        let mut controller = Controller::new(config.workers(usize::MAX));
        controller.open();
        Acknowledged {
            controller,
            delivered: LastDelivered::new(seed),
            other_initial: BTreeMap::new(),
            deleted: BTreeMap::new(),
            unacknowledged_initial: HashSet::with_hasher(FixedState::with_seed(seed)),
            sync: SyncProgress::Receiving,
            skipped: 0,
        }
    }

    /// Records a notification. Pass every notification of the handler, in order.
    pub fn tell(&mut self, now: Time, notification: &Notification<T>) {
        let key = notification.key().to_key();
        if matches!(notification, Notification::Deleted { .. }) {
            self.deleted.insert(key.clone(), SinceDeletion::NoObject);
        } else {
            self.deleted.remove(&key);
        }
        if self.was_delivered(notification) {
            return;
        }
        if let Notification::Added { object, initial: true, .. } = notification {
            self.unacknowledged_initial.insert(key.clone());
            self.count_as_delivered(&key, object);
        }
        _ = self.controller.enqueue(now, key);
        self.check_step();
    }

    /// Remembers an initial object, so that its deletion is delivered even if no item has had the object.
    fn count_as_delivered(&mut self, key: &Key, object: &Obj<T>) {
        match self.delivered.get(key) {
            None => _ = self.delivered.put(object.clone()),
            Some(known) if same_incarnation(known.uid(), object.uid()) => {}
            Some(_) => self.other_initial.entry(key.clone()).or_default().push(object.clone()),
        }
    }

    /// True if `take` has already delivered this change, which it can because the cache is ahead of the notifications.
    fn was_delivered(&self, notification: &Notification<T>) -> bool {
        match notification {
            // These carry an object that may have been delivered, but they are news themselves.
            Notification::Deleted { .. } | Notification::Updated { cause: Cause::Resync, .. } => false,
            Notification::Added { object, .. } | Notification::Updated { new: object, .. } => {
                self.delivered.get(&notification.key()).is_some_and(|last| Obj::ptr_eq(last, object))
            }
        }
    }

    /// Marks the end of the initial notifications. Call it even if there were none.
    pub fn told_initial(&mut self) {
        if self.sync == SyncProgress::Receiving {
            self.sync = SyncProgress::Acknowledging;
        }
    }

    /// Returns true exactly once: when the initial notifications have ended and each of their keys is acknowledged.
    #[must_use]
    pub fn poll_synced(&mut self) -> bool {
        let has_synced = self.sync == SyncProgress::Acknowledging && self.unacknowledged_initial.is_empty();
        if has_synced {
            self.sync = SyncProgress::Reported;
        }
        has_synced
    }

    /// Returns the next item, using `read_cache` to read its object from the cache. Returns `None` if no key is ready, which
    /// excludes keys that are in flight or waiting for a retry.
    pub fn take(&mut self, now: Time, mut read_cache: impl FnMut(&Key) -> Option<Obj<T>>) -> Option<InFlight<T>> {
        // The loop terminates, because each iteration consumes a ready key and none becomes ready meanwhile.
        loop {
            let run = self.controller.next(now)?;
            let object = read_cache(run.key());
            let last = self.exchange_delivered(run.key(), object.as_ref());
            if object.is_none() && last.is_none() {
                self.skip(now, run);
                continue;
            }
            if let Some(since) = self.deleted.get_mut(run.key()) {
                *since = if object.is_some() { SinceDeletion::RecreatedObject } else { SinceDeletion::NoObject };
            }
            let initial = self.unacknowledged_initial.contains(run.key());
            let is_new_to_this_run = initial && is_same_object(last.as_ref(), object.as_ref());
            self.check_step();
            return Some(InFlight { run, object, last, initial, is_new_to_this_run });
        }
    }

    /// Records that an item delivers `object`, and returns the object that it replaces or reports as deleted.
    fn exchange_delivered(&mut self, key: &Key, object: Option<&Obj<T>>) -> Option<Obj<T>> {
        // A deleted object stays in `delivered` until its deletion is settled.
        let last = match object {
            Some(object) => self.delivered.put(object.clone()),
            None => self.delivered.get(key).cloned(),
        };
        let reports_deletion = last.is_some() && !is_same_object(last.as_ref(), object);
        if reports_deletion {
            return last;
        }

        let Some(others) = self.other_initial.get_mut(key) else { return last };
        let other = others.pop().expect("an empty list is removed");
        if others.is_empty() {
            self.other_initial.remove(key);
        }
        if object.is_none() {
            self.delivered.put(other.clone());
        }
        Some(other)
    }

    /// Finishes a key with nothing to deliver: its object was deleted before the first delivery, or the deletion is settled.
    fn skip(&mut self, now: Time, run: Run) {
        self.skipped += 1;
        self.unacknowledged_initial.remove(run.key());
        let finished = self.controller.finished(now, run, Verdict::Done);
        self.forget_deletion_unless_pending(&finished.key);
    }

    /// A pending key keeps its entry in `deleted`, because its next item may deliver a recreated object.
    fn forget_deletion_unless_pending(&mut self, key: &Key) {
        if self.controller.state(key).is_none() {
            self.deleted.remove(key);
        }
    }

    /// Acknowledges an item. The verdict has the same effect as that of a reconcile.
    ///
    /// # Panics
    ///
    /// If the item belongs to another stream.
    pub fn answer(&mut self, now: Time, item: InFlight<T>, verdict: Verdict) -> Finished {
        let is_settled = settles(&verdict);
        let settles_deletion = item.object.is_none() && is_settled;
        self.unacknowledged_initial.remove(item.key());
        let finished = self.controller.finished(now, item.run, verdict);
        if is_settled && self.other_initial.contains_key(&finished.key) {
            _ = self.controller.enqueue(now, finished.key.clone());
        }
        if settles_deletion {
            self.delivered.remove(&finished.key);
            self.forget_deletion_unless_pending(&finished.key);
        }
        self.check_step();
        finished
    }

    /// When the next retry is due. Call [`take`](Self::take) then.
    pub fn next_deadline(&self) -> Option<Deadline> {
        self.controller.next_deadline()
    }

    /// Stops delivering items. Those in flight can still be acknowledged.
    pub fn stop(&mut self) {
        self.controller.stop();
    }

    /// Removes and returns the last delivered objects, so that the caller can drop them one at a time.
    pub fn take_objects(&mut self) -> impl Iterator<Item = Obj<T>> + use<T> {
        let mut others = Vec::new();
        while let Some((_, mut objects)) = self.other_initial.pop_first() {
            others.append(&mut objects);
        }
        self.delivered.take().chain(others)
    }

    /// The number of ready keys, as of the last call that passed a time. Some may have nothing to deliver.
    pub fn ready(&self) -> usize {
        self.controller.queue().len()
    }

    /// The number of pending keys: those that are ready, in flight or waiting for a retry.
    pub fn waiting(&self) -> usize {
        self.controller.queue().tracked()
    }

    /// The number of delivered objects that still exist, or whose deletion is not settled.
    pub fn given(&self) -> usize {
        self.delivered.len()
    }

    /// The stream's counters. `reconciles` counts delivered items.
    pub fn counts(&self) -> Counts {
        let mut counts = self.controller.counts();
        counts.reconciles -= self.skipped;
        counts.done -= self.skipped;
        counts
    }

    /// Asserts all invariants. It visits every key, so it is meant for tests.
    ///
    /// # Panics
    ///
    /// If an invariant is violated. The message names it.
    pub fn check(&self) {
        self.controller.check();
        self.check_initial();
        for key in self.deleted.keys() {
            let is_in_use = self.controller.state(key).is_some() || self.delivered.get(key).is_some();
            assert!(is_in_use || self.controller.queue().is_shutting_down(), "the deleted key {key} has leaked");
        }
    }

    #[cfg(not(debug_assertions))]
    fn check_step(&self) {}

    /// Runs in debug builds if there are few initial keys. The controller and the queue check themselves.
    #[cfg(debug_assertions)]
    fn check_step(&self) {
        if self.unacknowledged_initial.capacity() <= 2 * CHECKED {
            self.check_initial();
        }
    }

    fn check_initial(&self) {
        // Notifications after a stop are not queued, so the stream may never sync.
        if self.controller.queue().is_shutting_down() {
            return;
        }
        for key in &self.unacknowledged_initial {
            assert!(self.controller.state(key).is_some(), "initial key {key} blocks the sync but is not queued");
        }
    }
}

impl<T> fmt::Debug for Acknowledged<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys wait, {:?}", self.waiting(), self.counts())
    }
}

/// True if the stream has not finished with the changes of `key` that it has recorded. That also holds after a stop.
pub(crate) fn is_unfinished<T>(stream: &Acknowledged<T>, key: &Key) -> bool {
    // A deletion stays in `deleted` until it is acknowledged, so a delay alone does not count.
    stream.controller.queue().is_unfinished(key, true)
        || stream.deleted.contains_key(key)
        || stream.other_initial.contains_key(key)
}

/// Returns the objects of an item, so that the caller can keep them alive while it holds a lock.
pub(crate) fn objects_of_item<T>(item: &InFlight<T>) -> [Option<Obj<T>>; 2] {
    [item.object.clone(), item.last.clone()]
}

/// Enqueues the keys whose [recreated object](SinceDeletion) was delivered and has left the cache again. Call it after
/// coalescing has dropped an add and a delete.
pub(crate) fn enqueue_hidden_deletions<T>(stream: &mut Acknowledged<T>, now: Time, is_cached: &dyn Fn(&Key) -> bool) {
    for (key, since) in &mut stream.deleted {
        if *since == SinceDeletion::RecreatedObject && !is_cached(key) {
            *since = SinceDeletion::NoObject;
            _ = stream.controller.enqueue(now, key.clone());
        }
    }
}

/// True if both are versions of one object.
fn is_same_object<T>(a: Option<&Obj<T>>, b: Option<&Obj<T>>) -> bool {
    matches!((a, b), (Some(a), Some(b)) if same_incarnation(a.uid(), b.uid()))
}

/// True if the item is not delivered again after this verdict.
fn settles(verdict: &Verdict) -> bool {
    match verdict {
        Verdict::Done | Verdict::GiveUp(_) => true,
        Verdict::RequeueAfter(_)
        | Verdict::Retry(_)
        | Verdict::RetryAfter(..)
        | Verdict::Panicked(_)
        | Verdict::Unanswered
        | Verdict::CutShort(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Uid, Version};
    use crate::rng::Rng;
    use crate::time::Duration;
    use alloc::string::String;
    use std::collections::{BTreeMap, BTreeSet, VecDeque};
    use std::format;
    use std::string::ToString;
    use std::vec::Vec;

    fn object(name: &str, version: u64) -> Obj<u64> {
        Obj::new(Key::new("ns", name), Uid::new("u"), Version::new(&version.to_string()), version)
    }

    /// A cache and its undelivered notifications.
    #[derive(Default)]
    struct World {
        live: BTreeMap<Key, Obj<u64>>,
        pending: VecDeque<Notification<u64>>,
        version: u64,
    }

    impl World {
        fn put(&mut self, name: &str, initial: bool) {
            self.version += 1;
            let new = object(name, self.version);
            let cause = if initial { Cause::List } else { Cause::Watch };
            self.pending.push_back(match self.live.insert(new.key().to_key(), new.clone()) {
                None => Notification::Added { object: new, initial, cause },
                Some(old) => Notification::Updated { old, new, cause },
            });
        }

        fn delete(&mut self, name: &str) {
            let Some(old) = self.live.remove(&Key::new("ns", name)) else { return };
            let object = old.clone();
            let cause = Cause::Watch;
            self.pending.push_back(Notification::Deleted { object, old, cause, final_state_known: true });
        }

        fn resync(&mut self) {
            let repeat = |object: &Obj<u64>| Notification::Updated {
                old: object.clone(),
                new: object.clone(),
                cause: Cause::Resync,
            };
            self.pending.extend(self.live.values().map(repeat));
        }

        fn deliver(&mut self, stream: &mut Acknowledged<u64>, now: Time) {
            while let Some(notification) = self.pending.pop_front() {
                stream.tell(now, &notification);
            }
        }

        fn take(&self, stream: &mut Acknowledged<u64>, now: Time) -> Option<InFlight<u64>> {
            stream.take(now, |key| self.live.get(key).cloned())
        }
    }

    fn stream() -> Acknowledged<u64> {
        Acknowledged::new(QueueConfig::new(7))
    }

    fn failed() -> Verdict {
        Verdict::Retry(String::from("no"))
    }

    #[test]
    fn notifications_after_stop_are_not_delivered_and_never_sync() {
        let mut stream = stream();
        stream.stop();
        let initial = Notification::Added { object: object("a", 1), initial: true, cause: Cause::List };
        stream.tell(Time::ZERO, &initial);
        stream.told_initial();
        assert!(stream.take(Time::ZERO, |_| Some(object("a", 1))).is_none() && !stream.poll_synced());
        stream.check();
    }

    fn describe(item: &InFlight<u64>) -> String {
        format!("{item:?}")
    }

    /// A stream with a random consumer, and what that consumer should have seen.
    struct Model {
        seed: u64,
        rng: Rng,
        now: Time,
        world: World,
        stream: Acknowledged<u64>,
        /// The number of initial notifications that the stream has not received yet.
        initial_pending: usize,
        /// The initial keys that the stream has received, and that are not acknowledged.
        initial: BTreeSet<Key>,
        in_flight: Vec<InFlight<u64>>,
        /// The version of each object as the consumer knows it.
        view: BTreeMap<Key, u64>,
        sync_reports: u32,
    }

    impl Model {
        fn new(seed: u64) -> Self {
            let mut rng = Rng::new(seed);
            let mut world = World::default();
            for name in 0..rng.below(4) {
                world.put(&format!("i{name}"), true);
            }
            Model {
                seed,
                rng,
                now: Time::ZERO,
                initial_pending: world.pending.len(),
                world,
                stream: stream(),
                initial: BTreeSet::new(),
                in_flight: Vec::new(),
                view: BTreeMap::new(),
                sync_reports: 0,
            }
        }

        fn random_step(&mut self) {
            let name = format!("{}{}", ["i", "n"][self.rng.below(2) as usize], self.rng.below(4));
            match self.rng.below(10) {
                0 | 1 => self.world.put(&name, false),
                2 => self.world.delete(&name),
                3 if self.rng.below(8) == 0 => self.world.resync(),
                4 | 5 => self.notify_one(),
                6 | 7 => self.take_one(),
                8 if !self.in_flight.is_empty() => self.acknowledge_one(),
                _ => self.now = self.now + self.rng.span(Duration::from_millis(20)),
            }
            self.sync_reports += u32::from(self.stream.poll_synced());
            let may_be_synced = self.initial_pending == 0 && self.initial.is_empty();
            assert!(self.sync_reports == 0 || may_be_synced, "seed {}: synced too early", self.seed);
            self.stream.check();
        }

        fn notify_one(&mut self) {
            if let Some(notification) = self.world.pending.pop_front() {
                self.stream.tell(self.now, &notification);
                if self.initial_pending > 0 {
                    self.initial.insert(notification.key().to_key());
                    // An earlier run may have processed the object.
                    self.view.insert(notification.key().to_key(), **notification.object());
                    self.initial_pending -= 1;
                }
            }
            if self.initial_pending == 0 {
                self.stream.told_initial();
            }
        }

        fn take_one(&mut self) {
            let seed = self.seed;
            let Some(item) = self.world.take(&mut self.stream, self.now) else { return };
            let key = item.key();
            let version = |object: Option<&Obj<u64>>| object.map(|object| **object);
            assert!(self.in_flight.iter().all(|other| other.key() != key), "seed {seed}: {key} is in flight twice");
            assert!(item.object().is_some() || item.last().is_some(), "seed {seed}: {item:?}");
            assert_eq!(version(item.object()), version(self.world.live.get(key)), "seed {seed}: the newest state");
            let is_new_to_this_run = item.is_initial() && item.object().is_some();
            let last = self.view.get(key).copied().filter(|_| !is_new_to_this_run);
            assert_eq!(version(item.last()), last, "seed {seed}");
            assert_eq!(item.is_initial(), self.initial.contains(key), "seed {seed}: {item:?}");
            self.in_flight.push(item);
        }

        fn acknowledge_one(&mut self) {
            let index = self.rng.below(self.in_flight.len() as u64) as usize;
            let item = self.in_flight.swap_remove(index);
            self.initial.remove(item.key());
            let verdict = match self.rng.below(5) {
                0 => failed(),
                1 => Verdict::Unanswered,
                2 => Verdict::RequeueAfter(self.rng.span(Duration::from_millis(50))),
                3 => Verdict::GiveUp(String::new()),
                _ => Verdict::Done,
            };
            self.acknowledge(item, verdict);
        }

        fn acknowledge(&mut self, item: InFlight<u64>, verdict: Verdict) {
            if let Some(object) = item.object() {
                self.view.insert(item.key().clone(), **object);
            } else if matches!(verdict, Verdict::Done | Verdict::GiveUp(_)) {
                self.view.remove(item.key());
            } else {
                assert!(self.view.contains_key(item.key()), "seed {}: {item:?} was never delivered", self.seed);
            }
            self.stream.answer(self.now, item, verdict);
        }

        /// Passes the remaining notifications to the stream, and settles every item.
        fn settle(&mut self) {
            const MAX_DEADLINES: usize = 1_000;
            self.stream.told_initial();
            self.world.deliver(&mut self.stream, self.now);
            for item in core::mem::take(&mut self.in_flight) {
                self.acknowledge(item, Verdict::Done);
            }
            for _ in 0..MAX_DEADLINES {
                while let Some(item) = self.world.take(&mut self.stream, self.now) {
                    self.acknowledge(item, Verdict::Done);
                }
                let Some(deadline) = self.stream.next_deadline() else { break };
                self.now = deadline.at;
            }
            self.stream.check();
            self.sync_reports += u32::from(self.stream.poll_synced());
        }
    }

    /// Checks the module's guarantees under random changes, lag, verdicts and timing.
    #[test]
    fn random_consumer_converges_with_one_item_per_key_and_no_unknown_deletions() {
        for seed in 0..300 {
            let mut model = Model::new(seed);
            for _ in 0..200 {
                model.random_step();
            }
            model.settle();
            assert_eq!(model.sync_reports, 1, "seed {seed}: synced must be reported once");
            let live: BTreeMap<_, _> = model.world.live.iter().map(|(key, object)| (key.clone(), **object)).collect();
            assert_eq!(model.view, live, "seed {seed}");
            assert_eq!(model.stream.waiting(), 0, "seed {seed}: the stream leaked keys");
            assert_eq!(model.stream.given(), live.len(), "seed {seed}: the stream leaked objects");
        }
    }

    #[test]
    fn object_deleted_before_delivery_is_skipped_and_not_counted() {
        let mut world = World::default();
        let mut stream = stream();
        let now = Time::ZERO;
        world.put("a", false);
        world.delete("a");
        world.deliver(&mut stream, now);
        assert!(world.take(&mut stream, now).is_none());
        assert_eq!((stream.counts(), stream.waiting()), (Counts::default(), 0));
    }

    #[test]
    fn deletion_of_a_saved_object_is_delivered_whether_the_first_list_or_the_watch_reports_it() {
        let mut world = World::default();
        let mut stream = stream();
        let now = Time::ZERO;
        world.put("listed", true);
        world.put("watched", true);
        world.delete("listed");
        world.deliver(&mut stream, now);
        stream.told_initial();
        world.delete("watched");
        world.deliver(&mut stream, now);

        for expected in ["ns/listed@1 is gone, attempt 1, initial", "ns/watched@2 is gone, attempt 1, initial"] {
            assert!(!stream.poll_synced());
            let item = world.take(&mut stream, now).unwrap();
            assert_eq!(describe(&item), expected);
            stream.answer(now, item, Verdict::Done);
        }
        assert!(stream.poll_synced());
        assert_eq!((stream.given(), stream.waiting()), (0, 0));
    }

    #[test]
    fn each_saved_uid_of_a_key_gets_an_item() {
        let with_uid = |uid: &str| Obj::new(Key::new("ns", "a"), Uid::new(uid), Version::new("1"), 0);
        for cached in [None, Some(with_uid("u3"))] {
            let mut stream = stream();
            let now = Time::ZERO;
            for uid in ["u1", "u2"] {
                stream.tell(now, &Notification::Added { object: with_uid(uid), initial: true, cause: Cause::List });
            }
            let mut ended = Vec::new();
            while let Some(item) = stream.take(now, |_| cached.clone()) {
                ended.push(item.last().unwrap().uid().to_string());
                stream.answer(now, item, Verdict::Done);
            }
            assert_eq!(ended, ["u1", "u2"]);
            assert_eq!((stream.given(), stream.waiting()), (cached.iter().count(), 0));
        }
    }

    #[test]
    fn version_delivered_before_its_notification_repeats_only_on_resync() {
        let mut world = World::default();
        let mut stream = stream();
        let now = Time::ZERO;
        world.put("a", false);
        stream.tell(now, &world.pending.pop_front().unwrap());
        world.put("a", false);
        let item = world.take(&mut stream, now).unwrap();
        assert_eq!(describe(&item), "ns/a@2, attempt 1");
        world.deliver(&mut stream, now);
        stream.answer(now, item, Verdict::Done);
        assert!(world.take(&mut stream, now).is_none());
        world.resync();
        world.deliver(&mut stream, now);
        let item = world.take(&mut stream, now).unwrap();
        assert_eq!(describe(&item), "ns/a@2, attempt 1");
        assert!(Obj::ptr_eq(item.last().unwrap(), item.object().unwrap()));
        stream.answer(now, item, Verdict::Done);
    }

    #[test]
    fn deletion_is_redelivered_until_settled() {
        let mut world = World::default();
        let mut stream = stream();
        let mut now = Time::ZERO;
        world.put("a", true);
        world.deliver(&mut stream, now);
        let item = world.take(&mut stream, now).unwrap();
        assert_eq!(describe(&item), "ns/a@1, attempt 1, initial");
        world.delete("a");
        world.deliver(&mut stream, now);
        assert!(world.take(&mut stream, now).is_none(), "one item per key at a time");
        stream.answer(now, item, Verdict::Done);
        for (attempt, verdict) in [(1, failed()), (2, Verdict::Unanswered), (3, Verdict::GiveUp(String::new()))] {
            let item = world.take(&mut stream, now).unwrap();
            assert_eq!(describe(&item), format!("ns/a@1 is gone, attempt {attempt}"));
            stream.answer(now, item, verdict);
            now = stream.next_deadline().map_or(now, |deadline| deadline.at);
        }
        assert_eq!((stream.waiting(), stream.given()), (0, 0));
        let Counts { reconciles, done, failures, unanswered, given_up, .. } = stream.counts();
        assert_eq!((reconciles, done, failures, unanswered, given_up), (4, 1, 1, 1, 1));
    }

    #[test]
    fn failing_key_does_not_block_sync() {
        let mut world = World::default();
        let mut stream = stream();
        let now = Time::ZERO;
        world.put("a", true);
        world.deliver(&mut stream, now);
        stream.told_initial();
        let item = world.take(&mut stream, now).unwrap();
        assert!(!stream.poll_synced());
        stream.answer(now, item, failed());
        assert!(stream.poll_synced());
    }

    #[test]
    fn stop_ends_deliveries_but_accepts_acknowledgements() {
        let mut world = World::default();
        let mut stream = stream();
        let now = Time::ZERO;
        world.put("a", false);
        world.put("b", false);
        world.deliver(&mut stream, now);
        let item = world.take(&mut stream, now).unwrap();
        stream.stop();
        assert!(world.take(&mut stream, now).is_none());
        assert_eq!(stream.answer(now, item, failed()).due, None, "it will not be retried");
        assert!(stream.next_deadline().is_none());
    }
}
