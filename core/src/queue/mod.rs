//! [`WorkQueue`]: a deduplicating queue with priorities, delays and rate-limited retries.
//!
//! A key is queued at most once, and is never processed by two workers at the same time.
//!
//! Programs use the adapters' `WorkQueue`, in `runtime/src/informers/workqueue`. That adds a lock and waiting to this
//! one, and calls `done` when an item is dropped.
//!
//! ```text
//!            add                 get                  done
//!   (idle) ───────► ready ──────────────► processing ───────► (idle)
//!     │             ▲   ▲                   │
//!     │ add_after   │   │ done              │ add
//!     ▼         due │   │                   ▼
//!   delayed ────────┘   └───────────── processing, again
//! ```
//!
//! - Keys of one [`Priority`] are handed out in the order in which they became ready. A key that is added while it is
//!   processed becomes ready again after `done`.
//! - A delay is independent of these states. Of several delays for one key the earliest counts. A plain add neither
//!   waits for a delay nor cancels it. Only [`add_debounced`](WorkQueue::add_debounced) extends a delay, its own.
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

// This file has `add`, `get` and `done`, like client-go's `queue.go`. `delays` adds the methods of its delaying and
// rate-limiting queues.

pub(crate) mod debounce;
mod delays;
mod demotion;
pub(crate) mod ending;
mod entry;
pub(crate) mod flush;
mod invariants;
pub(crate) mod limiter;
#[cfg(test)]
mod model;
mod origin;
mod ready;
mod shutdown;
pub(crate) mod successes;
#[cfg(test)]
mod tests;
mod timers;

pub use entry::{KeyState, Place};
pub use limiter::{Bucket, Limiter};
pub use ready::Priority;

#[cfg(debug_assertions)]
pub(crate) use invariants::CHECKED;
pub(crate) use origin::Origin;

use crate::time::{Clock, Time};
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use core::fmt;
use core::hash::{BuildHasher, Hash};
use debounce::Bursts;
use entry::{Entry, Stage, TicketNumber};
use flush::Flush;
use foldhash::fast::FixedState;
use hashbrown::HashTable;
use limiter::Tokens;
use ready::Ready;
use slab::Slab;
use successes::Successes;
use timers::{NO_TIMER, Timers};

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
    bursts: Bursts,
    flushes: Slab<Flush>,
    limiter: Limiter,
    tokens: Tokens,
    processing: usize,
    /// The number of keys in [`Place::ProcessingAgain`].
    again: usize,
    /// The number of the last ticket.
    tickets: u32,
    phase: QueuePhase,
    /// The hashes of the keys that the shutdown has dropped or rejected, if the driver has asked for them.
    dropped: Option<BTreeSet<u64>>,
    /// Set once the driver has marked an add.
    successes: Option<Box<Successes>>,
}

/// Whether the queue is open or shutting down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum QueuePhase {
    Open,
    ShutDown,
    Draining,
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
            bursts: Bursts::default(),
            flushes: Slab::new(),
            limiter: config.limiter,
            tokens: Tokens::default(),
            processing: 0,
            again: 0,
            tickets: config.seed as u32, // helps to detect another queue's ticket
            phase: QueuePhase::Open,
            dropped: None,
            successes: None,
        }
    }

    /// Adds a key behind those that are already ready. A ready key keeps its position, and a key in processing becomes
    /// ready again when it is done.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add(&mut self, now: Time, key: K) -> bool {
        self.add_with_priority(now, key, Priority::Normal)
    }

    /// Like [`add`](Self::add), with a priority. Adding a waiting key again can raise its priority, but never lowers
    /// it.
    pub fn add_with_priority(&mut self, now: Time, key: K, priority: Priority) -> bool {
        self.add_from(now, key, priority, Origin::UNNAMED)
    }

    pub(crate) fn add_from(&mut self, now: Time, key: K, priority: Priority, origin: Origin) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            self.reject(&key);
            return false;
        }
        let slot = self.find_or_insert(key);
        self.make_ready(slot, priority, origin, self.clock.now());
        self.check_step();
        true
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
        if let Some(successes) = &mut self.successes {
            successes.begin(slot);
        }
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
        if self.successes.is_some() && self.entries.contains(ticket.slot as usize) {
            self.judge_attempt(ticket.slot);
        }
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
        if !self.flushes.is_empty() {
            self.count_attempt(ticket.slot);
        }
        self.check_step();
    }

    /// Takes the ready keys for which `keep` is false out of the queue.
    pub(crate) fn retain_ready(&mut self, mut keep: impl FnMut(&K) -> bool) {
        let mut removed = alloc::vec::Vec::new();
        self.ready.retain(|slot| {
            let stays = keep(&self.entries[slot as usize].key);
            if !stays {
                removed.push(slot);
            }
            stays
        });
        for slot in removed {
            self.entries[slot as usize].stage = Stage::Idle;
            self.drop_if_vacant(slot);
        }
        self.check_step();
    }

    fn find(&self, key: &K) -> Option<u32> {
        let hash = self.hasher.hash_one(key);
        self.table.find(hash, |slot| self.entries[*slot as usize].key == *key).copied()
    }

    /// Returns the slot of a key, creating an entry if necessary.
    fn find_or_insert(&mut self, key: K) -> u32 {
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
}

impl<K> WorkQueue<K> {
    /// The most keys that a queue can hold. Slots are 32-bit numbers, and the highest is reserved for "none".
    pub const MAX_KEYS: usize = (NO_TIMER - 1) as usize;

    /// Queues a key, or merges the add if the key is queued already. A key in processing is marked to run again.
    fn make_ready(&mut self, slot: u32, priority: Priority, origin: Origin, at: Time) {
        if let Some(successes) = self.successes.as_mut().filter(|_| origin != Origin::CHANGE) {
            successes.doubt(slot);
        }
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
                entry.rank = entry.rank.after_add(Priority::Normal);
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

    /// Iterates over all tracked keys, in an unspecified but reproducible order.
    pub fn states(&self) -> impl Iterator<Item = (&K, KeyState)> {
        self.entries.iter().map(|(_, entry)| (&entry.key, self.state_of(entry)))
    }

    /// The keys that are ready or in processing, for reporting a drain that takes too long.
    pub fn unfinished(&self) -> impl Iterator<Item = &K> {
        self.entries.iter().filter(|(_, entry)| entry.stage.place() != Place::Idle).map(|(_, entry)| &entry.key)
    }

    fn state_of(&self, entry: &Entry<K>) -> KeyState {
        let due = self.timers.get(entry.timer).map(|timer| self.bursts.due(timer.slot).unwrap_or(timer.at));
        KeyState { place: entry.stage.place(), due, retries: entry.failures }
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

    /// How often a key was queued, not counting adds of a key that was already waiting.
    pub fn adds(&self) -> u64 {
        self.adds
    }

    /// Frees the entry of an idle key without a delay or failures.
    fn drop_if_vacant(&mut self, slot: u32) {
        let entry = &self.entries[slot as usize];
        if entry.is_vacant() {
            let found = self.table.find_entry(entry.hash, |at| *at == slot);
            found.expect("every entry is in the table").remove();
            self.entries.remove(slot as usize);
            if let Some(successes) = &mut self.successes {
                successes.remove(slot);
            }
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
