//! [`WorkQueue`]: a deduplicating queue with priorities, delays and rate-limited retries.
//!
//! A key is queued at most once, and is never processed by two workers at the same time.
//!
//! ```text
//!            add                 get                  done
//!   (idle) ───────► ready ──────────────► processing ───────► (idle)
//!     │ ▲             ▲                     │     ▲
//!     │ │ due         │ done                │ add │ add
//!     ▼ │             │                     ▼     │
//!   delayed           └─────────────── processing, again
//! ```
//!
//! - Keys of one [`Priority`] are handed out in the order in which they became ready. A key that is added while it is
//!   processed becomes ready again after `done`.
//! - A delay is independent of these states. Of several delays for one key the earliest counts. A plain add neither
//!   waits for a delay nor cancels it.
//! - [`add_rate_limited`](WorkQueue::add_rate_limited) counts a failure and sets a delay. [`forget`](WorkQueue::forget)
//!   resets the count and keeps the delay.
//! - After [`shut_down`](WorkQueue::shut_down), adds are ignored and delays are dropped. Keys that were added before
//!   are still handed out.
//!
//! The queue never blocks. Each call that takes the time first makes due keys ready; the driver calls again at
//! [`next_deadline`](WorkQueue::next_deadline). It stores one entry for each key that is ready, delayed, being
//! processed or has failures.
//!
//! ```
//! use informer_core::queue::{QueueConfig, WorkQueue};
//! use informer_core::time::{Duration, Time};
//!
//! let mut queue = WorkQueue::new(QueueConfig::new(7));
//! let now = Time::from_millis(0);
//! queue.add(now, "a");
//! queue.add(now, "b");
//! queue.add(now, "a"); // merged
//!
//! let (key, ticket) = queue.get(now).unwrap();
//! assert_eq!((key, queue.len(), queue.processing()), ("a", 1, 1));
//!
//! queue.add_rate_limited(now, "a"); // it failed: again in 5 ms
//! queue.done(now, ticket);
//! let (key, ticket) = queue.get(now).unwrap();
//! assert_eq!(key, "b");
//! queue.done(now, ticket);
//! assert!(queue.get(now).is_none());
//!
//! let deadline = queue.next_deadline().unwrap();
//! assert_eq!(deadline.at, now + Duration::from_millis(5));
//! let (key, ticket) = queue.get(deadline.at).unwrap();
//! assert_eq!((key, queue.retries(&"a")), ("a", 1));
//! queue.forget(&"a"); // it worked
//! queue.done(deadline.at, ticket);
//! assert_eq!(queue.tracked(), 0);
//! ```

mod entry;
mod limiter;
#[cfg(test)]
mod model;
mod origin;
mod ready;
#[cfg(test)]
mod tests;
mod timers;

pub use entry::{KeyState, Place};
pub use limiter::{Bucket, Limiter};
pub use ready::Priority;

pub(crate) use origin::Origin;

use crate::time::{Clock, Deadline, Duration, Time};
use core::fmt;
use core::hash::{BuildHasher, Hash};
use entry::{Entry, Stage, TicketNumber};
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use limiter::Tokens;
use ready::{Rank, Ready};
use slab::Slab;
use timers::{NO_TIMER, NO_TOKEN, Timers};

/// Debug builds check every entry after each call only while the queue's capacity is at most this, because the check
/// takes time proportional to the capacity.
#[cfg(debug_assertions)]
pub(crate) const CHECKED: usize = 64;

/// The configuration of a [`WorkQueue`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueConfig {
    /// The retry delays for failed keys.
    pub limiter: Limiter,
    /// The seed of the hash table. In production it should be unpredictable, or chosen object names could slow the
    /// table down. It does not affect the order of keys.
    pub seed: u64,
}

impl QueueConfig {
    /// Creates a configuration with the default limiter.
    pub const fn new(seed: u64) -> Self {
        QueueConfig { limiter: Limiter::exponential(Limiter::BASE, Limiter::CAP), seed }
    }

    /// Sets the limiter.
    #[must_use]
    pub fn limiter(mut self, limiter: Limiter) -> Self {
        self.limiter = limiter;
        self
    }
}

/// Proof that a key was handed out. Pass it to [`done`](WorkQueue::done) when processing ends.
///
/// It cannot be cloned and `done` consumes it, so only a key in processing can be finished, and only once. Dropping a
/// ticket leaves its key in processing forever. A caller that runs user code must therefore call `done` on every exit
/// path, including a panic.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a key whose ticket is dropped is never handed out again: give it to `WorkQueue::done`"]
pub struct Ticket {
    slot: u32,
    number: u32,
}

/// A queue of keys, each handed out to one worker at a time; see the [module](self).
pub struct WorkQueue<K> {
    clock: Clock,
    entries: Slab<Entry<K>>,
    /// The slots of `entries`, found by the hash of their keys.
    table: HashTable<u32>,
    hasher: FixedState,
    /// The ready slots, in order. Only `get` removes one, so none is stale.
    ready: Ready,
    /// How often a key was queued, not counting adds that were merged.
    adds: u64,
    timers: Timers,
    limiter: Limiter,
    tokens: Tokens,
    processing: usize,
    /// The number of keys in [`Place::ProcessingAgain`].
    again: usize,
    /// The number of the last ticket.
    tickets: u32,
    phase: QueuePhase,
}

/// Whether the queue is open or shutting down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueuePhase {
    Open,
    ShutDown,
    Draining,
}

impl<K> WorkQueue<K> {
    /// The most keys that a queue can hold. Slots are 32-bit numbers, and the highest is reserved for "none".
    pub const MAX_KEYS: usize = (NO_TIMER - 1) as usize;

    /// True after [`shut_down`](Self::shut_down) or [`shut_down_with_drain`](Self::shut_down_with_drain).
    pub fn is_shutting_down(&self) -> bool {
        self.phase != QueuePhase::Open
    }

    /// True if the last shutdown call was [`shut_down_with_drain`](Self::shut_down_with_drain). To wait for a drain,
    /// wait while this is true and [`is_drained`](Self::is_drained) is false. A later [`shut_down`](Self::shut_down)
    /// then ends the wait immediately.
    pub fn is_draining(&self) -> bool {
        self.phase == QueuePhase::Draining
    }

    /// True once the queue is shutting down and no key is ready or in processing. Unlike client-go, which waits only
    /// for keys in flight, a drain includes the queued ones.
    pub fn is_drained(&self) -> bool {
        self.is_shutting_down() && self.ready.is_empty() && self.processing == 0
    }

    /// True once [`get`](Self::get) will never return another key: the queue is shutting down, no key is ready, and no
    /// key in processing was added again. Workers may then exit.
    pub fn is_exhausted(&self) -> bool {
        self.is_shutting_down() && self.ready.is_empty() && self.again == 0
    }

    /// The number of ready keys, as of the last call that passed a time. It excludes delayed keys and those in
    /// processing.
    pub fn len(&self) -> usize {
        self.ready.len()
    }

    /// True if no key is ready.
    pub fn is_empty(&self) -> bool {
        self.ready.is_empty()
    }

    /// How many keys are handed out and not done.
    pub fn processing(&self) -> usize {
        self.processing
    }

    /// How many keys are delayed, as of the last call with a time. A key can be delayed and ready at once.
    pub fn delayed(&self) -> usize {
        self.timers.len()
    }

    /// The number of keys that are ready, in processing, delayed or have failures.
    pub fn tracked(&self) -> usize {
        self.entries.len()
    }

    /// When the next delayed key becomes ready. This is always later than the last time passed in.
    pub fn next_deadline(&self) -> Option<Deadline> {
        self.timers.first().map(|timer| Deadline { at: timer.at, why: "a delayed key" })
    }

    /// Iterates over all tracked keys, in an unspecified but reproducible order.
    pub fn states(&self) -> impl Iterator<Item = (&K, KeyState)> {
        self.entries.iter().map(|(_, entry)| (&entry.key, self.state_of(entry)))
    }

    /// The keys that are ready or in processing, for reporting a drain that takes too long.
    pub fn unfinished(&self) -> impl Iterator<Item = &K> {
        self.entries.iter().filter(|(_, entry)| entry.stage.place() != Place::Idle).map(|(_, entry)| &entry.key)
    }

    fn state_of(&self, entry: &Entry<K>) -> KeyState {
        let due = self.timers.get(entry.timer).map(|timer| timer.at);
        KeyState { place: entry.stage.place(), due, retries: entry.failures }
    }

    /// Shuts the queue down. Further adds are ignored and delays are dropped, but ready keys are still handed out. It
    /// also ends a wait for a drain.
    pub fn shut_down(&mut self) {
        self.end(QueuePhase::ShutDown);
    }

    /// Like [`shut_down`](Self::shut_down), but the caller should wait until [`is_drained`](Self::is_drained). Retries
    /// of failing workers are rejected, so the drain terminates.
    pub fn shut_down_with_drain(&mut self) {
        self.end(QueuePhase::Draining);
    }

    fn end(&mut self, phase: QueuePhase) {
        self.phase = phase;
        for timer in self.timers.take() {
            self.entries[timer.slot as usize].timer = NO_TIMER;
            self.drop_if_vacant(timer.slot);
        }
        self.check_step();
    }

    /// Makes due keys ready, in the order of their due times. Every other call with a time does this first.
    pub fn advance(&mut self, now: Time) {
        let now = self.clock.advance(now);
        self.end_delays(now, now);
    }

    /// Ends the delays that would end by `until`, in the order of their due times.
    pub(crate) fn skip_delays_until(&mut self, now: Time, until: Time) {
        let now = self.clock.advance(now);
        self.end_delays(now, until);
    }

    fn end_delays(&mut self, now: Time, until: Time) {
        // The loop terminates, because each iteration removes a timer and sets none.
        loop {
            let entries = &mut self.entries;
            let Some(due) = self.timers.pop_due(until, |slot, at| entries[slot as usize].timer = at) else { break };
            let entry = &mut self.entries[due.slot as usize];
            entry.timer = NO_TIMER;
            let priority = entry.rank.returning();
            self.make_ready(due.slot, priority, Origin::UNNAMED, due.at.min(now));
        }
    }

    /// Queues a key, or merges the add if the key is queued already. A key in processing is marked to run again.
    fn make_ready(&mut self, slot: u32, priority: Priority, origin: Origin, at: Time) {
        let entry = &mut self.entries[slot as usize];
        if entry.stage.place() != Place::Ready {
            entry.rank = entry.rank.after_add(priority);
        }
        let raises_priority = priority == Priority::Normal && origin != Origin::FOLLOW_UP;
        match entry.stage {
            Stage::Idle => {
                entry.stage = Stage::join(&mut self.ready, slot, priority);
                entry.origin = origin;
                entry.queued_at = at;
                self.adds += 1;
            }
            Stage::Processing(ticket) => {
                entry.stage = Stage::ProcessingAgain(ticket);
                entry.origin = origin;
                entry.queued_at = at;
                self.again += 1;
                self.adds += 1;
            }
            Stage::ReadyLow(position) if raises_priority => {
                self.ready.promote(position);
                entry.stage = Stage::Ready;
                entry.rank = entry.rank.promoted();
                entry.origin = origin;
            }
            // The key is queued already, and keeps its position.
            Stage::Ready | Stage::ReadyLow(_) | Stage::ProcessingAgain(_) => {
                if entry.origin == Origin::FOLLOW_UP {
                    entry.origin = origin;
                }
            }
        }
    }

    /// What has queued the key of a new ticket.
    pub(crate) fn origin(&self, ticket: &Ticket) -> Origin {
        self.entries[ticket.slot as usize].origin
    }

    /// When the key of a new ticket was queued.
    pub(crate) fn queued_at(&self, ticket: &Ticket) -> Time {
        self.entries[ticket.slot as usize].queued_at
    }

    /// The priority with which the key of a new ticket has waited.
    pub(crate) fn priority(&self, ticket: &Ticket) -> Priority {
        self.entries[ticket.slot as usize].rank.priority()
    }

    /// True if the key of a new ticket began its wait with low priority because of [`demote`](Self::demote).
    pub(crate) fn was_demoted(&self, ticket: &Ticket) -> bool {
        matches!(self.entries[ticket.slot as usize].rank, Rank::Demoted | Rank::Promoted)
    }

    /// Makes a key that is being processed return with low priority, unless it is added with normal priority after this call.
    pub(crate) fn demote(&mut self, ticket: &Ticket) {
        self.entries[ticket.slot as usize].rank = Rank::Demoted;
    }

    /// Cancels the delayed add of a key that is being processed, if it has one.
    pub(crate) fn cancel_delay(&mut self, ticket: &Ticket) {
        self.remove_timer(ticket.slot);
        self.check_step();
    }

    fn remove_timer(&mut self, slot: u32) {
        let entries = &mut self.entries;
        let position = entries[slot as usize].timer;
        if position != NO_TIMER {
            self.timers.remove(position, |slot, at| entries[slot as usize].timer = at);
            entries[slot as usize].timer = NO_TIMER;
        }
    }

    /// How often a key was queued, not counting adds of a key that was already waiting.
    pub fn adds(&self) -> u64 {
        self.adds
    }

    /// Queues the key at `at`, or now if that time has come. `token` is when the bucket's token for this delay is
    /// available, or [`NO_TOKEN`].
    fn add_at(&mut self, slot: u32, at: Time, token: Time) {
        if at <= self.clock.now() {
            let priority = self.entries[slot as usize].rank.returning();
            return self.make_ready(slot, priority, Origin::UNNAMED, self.clock.now());
        }
        let entries = &mut self.entries;
        let position = entries[slot as usize].timer;
        let place = |slot: u32, at| entries[slot as usize].timer = at;
        match self.timers.get_mut(position) {
            None => self.timers.set(at, slot, token, place),
            Some(timer) => {
                timer.token = timer.token.min(token);
                self.timers.make_earlier(position, at, place);
            }
        }
    }

    /// Returns when the bucket allows the retry of a key that fails now.
    fn token(&mut self, bucket: Bucket, slot: u32) -> Time {
        let now = self.clock.now();
        let position = self.entries[slot as usize].timer;
        // Reuse a token that the key has reserved but not used, so that repeated failures do not pile up delays.
        match self.timers.get_mut(position).map(|timer| core::mem::replace(&mut timer.token, NO_TOKEN)) {
            Some(token) if token != NO_TOKEN => token,
            _ => now + self.tokens.reserve(&bucket, now),
        }
    }

    /// Frees the entry of an idle key without a delay or failures.
    fn drop_if_vacant(&mut self, slot: u32) {
        let entry = &self.entries[slot as usize];
        if entry.is_vacant() {
            let found = self.table.find_entry(entry.hash, |at| *at == slot);
            found.expect("every entry is in the table").remove();
            self.entries.remove(slot as usize);
        }
    }

    #[cfg(not(debug_assertions))]
    fn check_step(&self) {}

    /// Runs after every call in debug builds. Checks the counters, and each entry if the capacity is at most
    /// [`CHECKED`].
    #[cfg(debug_assertions)]
    fn check_step(&self) {
        self.check_counts();
        if self.entries.capacity() <= CHECKED {
            self.check_entries();
        }
    }

    fn check_counts(&self) {
        assert_eq!(self.table.len(), self.entries.len(), "every key must have one table entry");
        assert!(self.ready.len() + self.processing <= self.entries.len(), "a key is ready or processed once");
        assert!(self.again <= self.processing, "only keys in processing can be marked to run again");
        assert!(self.timers.len() == 0 || !self.is_shutting_down(), "a delay outlives the queue");
        assert!(
            self.next_deadline().is_none_or(|deadline| deadline.at > self.clock.now()),
            "a due key was left behind"
        );
    }

    /// Checks each entry against the counters.
    fn check_entries(&self) {
        self.timers.check(|slot| self.entries[slot as usize].timer);
        let mut ready = alloc::vec![false; self.entries.iter().last().map_or(0, |(slot, _)| slot + 1)];
        for slot in self.ready.iter() {
            assert!(!core::mem::replace(&mut ready[*slot as usize], true), "slot {slot} is ready twice");
        }
        let mut processing = 0;
        let mut again = 0;
        let mut delayed = 0;
        for (slot, entry) in &self.entries {
            assert!(!entry.is_vacant(), "slot {slot} is vacant but not freed");
            assert_eq!(entry.stage.place() == Place::Ready, ready[slot], "slot {slot} is {:?}", entry.stage.place());
            let found = self.table.find(entry.hash, |at| *at as usize == slot);
            assert!(found.is_some(), "slot {slot} is not in the table");
            processing += usize::from(matches!(entry.stage.place(), Place::Processing | Place::ProcessingAgain));
            again += usize::from(entry.stage.place() == Place::ProcessingAgain);
            delayed += usize::from(entry.timer != NO_TIMER);
        }
        assert_eq!((processing, again, delayed), (self.processing, self.again, self.timers.len()));
    }
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Creates an empty queue.
    pub fn new(config: QueueConfig) -> Self {
        WorkQueue {
            clock: Clock::default(),
            entries: Slab::new(),
            table: HashTable::new(),
            hasher: FixedState::with_seed(config.seed),
            ready: Ready::default(),
            adds: 0,
            timers: Timers::default(),
            limiter: config.limiter,
            tokens: Tokens::default(),
            processing: 0,
            again: 0,
            tickets: config.seed as u32, // helps to detect another queue's ticket
            phase: QueuePhase::Open,
        }
    }

    /// Adds a key behind those that are already ready. A ready key keeps its position, and a key in processing becomes
    /// ready again when it is done.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add(&mut self, now: Time, key: K) -> bool {
        self.add_with_priority(now, key, Priority::Normal)
    }

    /// Like [`add`](Self::add), with a priority. Adding a waiting key again can raise its priority, but never lowers it.
    pub fn add_with_priority(&mut self, now: Time, key: K, priority: Priority) -> bool {
        self.add_from(now, key, priority, Origin::UNNAMED)
    }

    pub(crate) fn add_from(&mut self, now: Time, key: K, priority: Priority, origin: Origin) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            return false;
        }
        let slot = self.slot(key);
        self.make_ready(slot, priority, origin, self.clock.now());
        self.check_step();
        true
    }

    /// Adds a key after `delay`, or immediately if that is zero. If the key is already delayed, the earlier time
    /// applies.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add_after(&mut self, now: Time, key: K, delay: Duration) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            return false;
        }
        let slot = self.slot(key);
        self.add_at(slot, self.clock.now() + delay, NO_TOKEN);
        self.check_step();
        true
    }

    /// Counts a failure of the key and adds it after the [`Limiter`]'s delay.
    ///
    /// Delays do not pile up: while a delayed key has reserved a token of the bucket, further calls reuse that token.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add_rate_limited(&mut self, now: Time, key: K) -> bool {
        self.add_rate_limited_after(now, key, Duration::ZERO)
    }

    /// Like [`add_rate_limited`](Self::add_rate_limited), with a delay of at least `min_delay`.
    pub fn add_rate_limited_after(&mut self, now: Time, key: K, min_delay: Duration) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            return false;
        }
        let now = self.clock.now();
        let slot = self.slot(key);
        let entry = &mut self.entries[slot as usize];
        let at = now + self.limiter.backoff(entry.failures).max(min_delay);
        entry.failures = entry.failures.saturating_add(1);
        let token = self.limiter.bucket.map(|bucket| self.token(bucket, slot));
        self.add_at(slot, token.map_or(at, |token| at.max(token)), token.unwrap_or(NO_TOKEN));
        self.check_step();
        true
    }

    /// Resets the failure count of a key. As in client-go, it does not cancel a pending delay.
    pub fn forget(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        self.entries[slot as usize].failures = 0;
        self.drop_if_vacant(slot);
        self.check_step();
    }

    /// Cancels the delayed add of a key, if it has one.
    pub(crate) fn cancel_delay_of(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        self.remove_timer(slot);
        self.drop_if_vacant(slot);
        self.check_step();
    }

    /// Undoes [`demote`](Self::demote). A ready key keeps its position.
    pub(crate) fn end_demotion(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        let entry = &mut self.entries[slot as usize];
        if entry.rank == Rank::Demoted {
            entry.rank = Rank::Low;
        }
    }

    /// The priority with which the end of a delay would queue the key.
    pub(crate) fn returning_priority(&self, key: &K) -> Priority {
        self.find(key).map_or(Priority::Normal, |slot| self.entries[slot as usize].rank.returning())
    }

    /// The number of rate-limited adds of the key since the last [`forget`](Self::forget).
    pub fn retries(&self, key: &K) -> u32 {
        self.find(key).map_or(0, |slot| self.entries[slot as usize].failures)
    }

    /// The key's state as of the last call that passed a time, or `None` if the key is not tracked.
    pub fn state(&self, key: &K) -> Option<KeyState> {
        self.find(key).map(|slot| self.state_of(&self.entries[slot as usize]))
    }

    /// Hands out the next ready key, with the [`Ticket`] that ends its processing.
    ///
    /// Returns `None` if no key is ready. If the queue [is exhausted](Self::is_exhausted), none ever will be.
    pub fn get(&mut self, now: Time) -> Option<(K, Ticket)> {
        self.get_at_least(now, Priority::Low)
    }

    /// Like [`get`](Self::get), but leaves the keys below the priority `lowest` in the queue.
    #[inline]
    pub(crate) fn get_at_least(&mut self, now: Time, lowest: Priority) -> Option<(K, Ticket)> {
        self.advance(now);
        let slot = match lowest {
            Priority::Low => self.ready.pop()?,
            Priority::Normal => self.ready.pop_normal()?,
        };
        self.tickets = self.tickets.wrapping_add(1);
        let entry = &mut self.entries[slot as usize];
        entry.stage = Stage::Processing(TicketNumber(self.tickets));
        let handed_out = (entry.key.clone(), Ticket { slot, number: self.tickets });
        self.processing += 1;
        self.check_step();
        Some(handed_out)
    }

    /// Ends the processing of a key. If it was added meanwhile, it is ready again.
    ///
    /// # Panics
    ///
    /// If another queue handed the ticket out.
    pub fn done(&mut self, now: Time, ticket: Ticket) {
        self.advance(now);
        let Some(entry) = self.entries.get_mut(ticket.slot as usize) else { foreign_ticket() };
        let number = TicketNumber(ticket.number);
        match entry.stage {
            Stage::Processing(issued) if issued == number => {
                entry.stage = Stage::Idle;
                self.drop_if_vacant(ticket.slot);
            }
            Stage::ProcessingAgain(issued) if issued == number => {
                let priority = entry.rank.returning();
                entry.rank = entry.rank.after_add(priority);
                entry.stage = Stage::join(&mut self.ready, ticket.slot, priority);
                self.again -= 1;
            }
            Stage::Idle | Stage::Ready | Stage::ReadyLow(_) | Stage::Processing(_) | Stage::ProcessingAgain(_) => {
                foreign_ticket()
            }
        }
        self.processing -= 1;
        self.check_step();
    }

    fn find(&self, key: &K) -> Option<u32> {
        let hash = self.hasher.hash_one(key);
        self.table.find(hash, |slot| self.entries[*slot as usize].key == *key).copied()
    }

    /// Returns the slot of a key, creating an entry if necessary.
    fn slot(&mut self, key: K) -> u32 {
        let entries = &mut self.entries;
        let hash = self.hasher.hash_one(&key);
        let found =
            self.table.entry(hash, |slot| entries[*slot as usize].key == key, |slot| entries[*slot as usize].hash);
        match found {
            hashbrown::hash_table::Entry::Occupied(found) => *found.get(),
            hashbrown::hash_table::Entry::Vacant(free) => {
                assert!(entries.len() < Self::MAX_KEYS, "WorkQueue: more than {} keys at a time", Self::MAX_KEYS);
                let slot = entries.insert(Entry::new(key, hash)) as u32;
                free.insert(slot);
                slot
            }
        }
    }

    /// Asserts all invariants. It visits every key, so it is meant for tests.
    ///
    /// # Panics
    ///
    /// If an invariant is violated. The message names it.
    pub fn check(&self) {
        self.check_counts();
        self.check_entries();
        for (slot, entry) in &self.entries {
            assert_eq!(self.find(&entry.key), Some(slot as u32), "slot {slot} cannot be found by its key");
        }
    }
}

#[cold]
fn foreign_ticket() -> ! {
    panic!("WorkQueue::done: this ticket belongs to another queue; pass it to the queue whose `get` returned it")
}

impl<K> fmt::Debug for WorkQueue<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkQueue")
            .field("phase", &self.phase)
            .field("ready", &self.len())
            .field("processing", &self.processing)
            .field("delayed", &self.delayed())
            .field("tracked", &self.tracked())
            .finish()
    }
}
