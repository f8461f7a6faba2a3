//! [`Admission`]: decides whether a queued key runs, is held, or is dropped.
//!
//! ```text
//! queue ─► paused? ─► shard ─► namespace ─► own writes ─► decodes ─► run
//!   ▲                   └─ dropped ─┤            │           │
//!   └──────── the reason ends ──────┴─── held ───┴───────────┘
//! ```
//!
//! While the whole controller is paused, keys stay in the queue. A key that is held on its own leaves the queue, keeps its
//! backoff and occupies no worker.

mod early_runs;
#[cfg(test)]
mod model;
mod writes;

pub use early_runs::{EarlyRuns, Rerun};
pub use writes::ExpectedEvent;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::{fmt, mem};
use informer_core::__private::controller::{is_queued, next_at_least, return_held};
use informer_core::controller::{Controller, Run};
use informer_core::object::Key;
use informer_core::queue::Priority;
use informer_core::time::{Duration, Time};
use writes::OwnWrites;

/// Up to this many keys that wait for their writes are checked after every change of a cache.
const EAGER_CHECKS: usize = 32;

/// Each further key delays the next check by this much. Checking a key takes about a microsecond under the controller's lock,
/// so that bounds the share of time for which the lock is held. An event that enqueues a key checks it at once.
const CHECK_DELAY_PER_KEY: Duration = Duration::from_micros(50);

/// Why an enqueued key is not reconciled yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldReason {
    /// A source has not delivered its initial state.
    Starting,
    /// The Lease is not held, or the controller was aborted.
    NotLeader,
    /// The caches may lack writes from before the Lease was acquired, or hold objects that a restore has removed.
    CachesBehind,
    /// A multi-namespace source has no usable cache of the key's namespace.
    Namespace,
    /// A cache may lack a write of an earlier reconcile of the key.
    OwnWrites,
    /// The newest version of the object does not decode.
    Undecodable,
}

impl fmt::Display for HoldReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            HoldReason::Starting => "waiting for informers",
            HoldReason::NotLeader => "standby",
            HoldReason::CachesBehind => "waiting for the caches to catch up",
            HoldReason::Namespace => {
                "not reconciled, because a namespace it needs is forbidden, not synced or not watched in a source"
            }
            HoldReason::OwnWrites => "waiting for its last writes to reach the caches",
            HoldReason::Undecodable => "not reconciled, because the object cannot be decoded; the log names the field",
        })
    }
}

/// Why an enqueued key is not reconciled at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    /// The key belongs to another shard.
    OtherShard,
    /// The primary informer does not watch its namespace. Adding the namespace enqueues its objects.
    NamespaceNotWatched,
}

/// What happened to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyEvent {
    /// The key is held for a new reason.
    Held(HoldReason),
    /// The key left the controller.
    Dropped(DropReason),
    /// The key's writes did not arrive in time, so the caches were asked to catch up.
    WritesTimedOut,
}

/// The conditions that apply to all keys.
#[derive(Clone, Copy, Debug)]
pub struct Conditions {
    /// Every source has delivered its initial state.
    pub synced: bool,
    /// The Lease is held, if there is one, and the controller was not aborted.
    pub leading: bool,
    /// The caches contain every write from before the Lease was acquired, and have listed since the last known restore.
    pub fresh: bool,
}

impl Conditions {
    /// Why no key may run, if none may.
    pub fn hold_reason(self) -> Option<HoldReason> {
        let checks = [
            (self.synced, HoldReason::Starting),
            (self.leading, HoldReason::NotLeader),
            (self.fresh, HoldReason::CachesBehind),
        ];
        checks.into_iter().find(|(is_met, _)| !is_met).map(|(_, reason)| reason)
    }
}

/// The caches that a controller's reconciles read. After a change, call [`Admission::recheck`].
pub trait Caches {
    /// One write that one cache should receive.
    type Write;

    /// True if the key may belong to another shard.
    fn is_outside_shard(&self, key: &Key) -> bool;
    /// True if every source has a usable cache of the key's namespace. The call may keep that namespace in the caches
    /// for the run, so a key that runs must be the last one passed here.
    fn is_namespace_ready(&mut self, key: &Key) -> bool;
    /// True if the primary informer watches the key's namespace.
    fn is_namespace_watched(&self, key: &Key) -> bool;
    /// True if the key's object does not decode, and the reconciler does not handle that.
    fn is_undecodable(&self, key: &Key) -> bool;
    /// True if the cache is known to reflect the write.
    fn contains(&self, write: &Self::Write) -> bool;
    /// Asks the cache to catch up with the server. Once it has, it [contains](Self::contains) the write.
    fn catch_up(&self, write: &mut Self::Write);
    /// True if the key goes on without this write after the timeout, because the cache is that of a member cluster.
    fn may_fall_behind(&self, _write: &Self::Write) -> bool {
        false
    }
    /// The key no longer waits for this write. No reconcile may act on the cache until it has caught up.
    fn mark_behind(&self, _write: &Self::Write) {}
}

/// What to do with a queued key.
enum KeyAction {
    Run,
    Hold(HoldReason),
    Drop(DropReason),
}

/// The held keys of one controller, and the writes that they wait for.
pub struct Admission<W> {
    /// The held keys by reason, each with the trigger that first queued it. A key has one reason at a time.
    held: BTreeMap<HoldReason, BTreeMap<Key, u16>>,
    /// The reasons that may have ended for some keys.
    to_recheck: BTreeSet<HoldReason>,
    writes: OwnWrites<W>,
    /// A cache has changed, or a write has timed out, since the keys that wait for their writes were checked.
    has_unchecked_change: bool,
    /// The earliest time for that check.
    next_write_check: Time,
    events: Vec<(Key, KeyEvent)>,
}

impl<W> Admission<W> {
    /// A cache that lacks a write after `write_timeout` is asked to catch up.
    pub fn new(write_timeout: Duration) -> Self {
        Admission {
            held: BTreeMap::new(),
            to_recheck: BTreeSet::new(),
            writes: OwnWrites::new(write_timeout),
            has_unchecked_change: false,
            next_write_check: Time::ZERO,
            events: Vec::new(),
        }
    }

    /// Returns the next run of `controller`, after releasing, holding and dropping keys as necessary. Keys below the
    /// priority `lowest` stay in the queue.
    pub fn next(
        &mut self,
        now: Time,
        controller: &mut Controller,
        conditions: Conditions,
        lowest: Priority,
        caches: &mut impl Caches<Write = W>,
    ) -> Option<Run> {
        if conditions.synced {
            controller.open();
        }
        if conditions.hold_reason().is_some() {
            return None;
        }
        self.schedule_write_check(now, caches);

        let known_events = self.events.len();
        while let Some(reason) = self.to_recheck.pop_first() {
            self.release_keys(now, controller, reason, caches);
        }
        let run = next_at_least(controller, now, lowest, |key, trigger| self.admit(now, key, trigger, caches));

        // Unlike a held key, a dropped one does not keep its backoff.
        for (key, event) in &self.events[known_events..] {
            if matches!(event, KeyEvent::Dropped(_)) {
                controller.forget(key);
            }
        }
        run
    }

    /// Has the keys that wait for their writes checked again, if something has changed and the last check is long
    /// enough ago. For example, 32 such keys are checked after every change, and 1,032 at most every 50 ms.
    fn schedule_write_check(&mut self, now: Time, caches: &impl Caches<Write = W>) {
        if self.writes.tick(now, caches) {
            self.cache_changed();
        }
        if self.has_unchecked_change && now >= self.next_write_check {
            self.has_unchecked_change = false;
            let further_keys = self.held(HoldReason::OwnWrites).len().saturating_sub(EAGER_CHECKS);
            self.next_write_check = now + CHECK_DELAY_PER_KEY * u32::try_from(further_keys).unwrap_or(u32::MAX);
            self.recheck(HoldReason::OwnWrites);
        }
    }

    /// Returns the keys to the queue for which `reason` has ended. They are decided again when they have their turn.
    fn release_keys(
        &mut self,
        now: Time,
        controller: &mut Controller,
        reason: HoldReason,
        caches: &mut impl Caches<Write = W>,
    ) {
        let mut keys = self.held.remove(&reason).unwrap_or_default();
        keys.retain(|key, trigger| {
            let stays = matches!(self.decide(now, key, caches), KeyAction::Hold(new) if new == reason);
            if stays {
                return true;
            }
            if reason == HoldReason::Namespace {
                // A whole namespace is a backlog, like an initial list.
                controller.enqueue_from(now, key.clone(), Priority::Low, *trigger);
            } else {
                return_held(controller, now, key.clone(), *trigger);
            }
            false
        });
        self.held.insert(reason, keys);
    }

    /// Returns true if the key, whose turn it is, may run. Otherwise holds or drops it.
    fn admit(&mut self, now: Time, key: &Key, trigger: u16, caches: &mut impl Caches<Write = W>) -> bool {
        // An event queues a key even while it is held.
        let (earlier_reason, first_trigger) = self.remove_held(key).unzip();
        match self.decide(now, key, caches) {
            KeyAction::Run => return true,
            KeyAction::Hold(reason) => {
                self.held.entry(reason).or_default().insert(key.clone(), first_trigger.unwrap_or(trigger));
                if earlier_reason != Some(reason) {
                    self.events.push((key.clone(), KeyEvent::Held(reason)));
                }
            }
            KeyAction::Drop(reason) => self.events.push((key.clone(), KeyEvent::Dropped(reason))),
        }
        false
    }

    /// Returns the key's reason and trigger, if it was held.
    fn remove_held(&mut self, key: &Key) -> Option<(HoldReason, u16)> {
        self.held.iter_mut().find_map(|(reason, keys)| Some((*reason, keys.remove(key)?)))
    }

    /// Follows the diagram of the [module](self). It also advances the key's waits for its writes.
    fn decide(&mut self, now: Time, key: &Key, caches: &mut impl Caches<Write = W>) -> KeyAction {
        if caches.is_outside_shard(key) {
            KeyAction::Drop(DropReason::OtherShard)
        } else if !caches.is_namespace_ready(key) {
            match caches.is_namespace_watched(key) {
                true => KeyAction::Hold(HoldReason::Namespace),
                false => KeyAction::Drop(DropReason::NamespaceNotWatched),
            }
        } else if self.writes.poll(now, key, caches, &mut self.events) {
            KeyAction::Hold(HoldReason::OwnWrites)
        } else if caches.is_undecodable(key) {
            KeyAction::Hold(HoldReason::Undecodable)
        } else {
            KeyAction::Run
        }
    }

    /// Makes [`next`](Self::next) check the keys that are held for `reason` again. Returns false if there are none.
    pub fn recheck(&mut self, reason: HoldReason) -> bool {
        let any = self.held(reason).len() > 0;
        if any {
            self.to_recheck.insert(reason);
        }
        any
    }

    /// A cache has changed, so it may have received a write. Unlike [`recheck`](Self::recheck), this is throttled.
    pub fn cache_changed(&mut self) {
        if self.held(HoldReason::OwnWrites).len() > 0 {
            self.has_unchecked_change = true;
        }
    }

    /// True if the check after a [change](Self::cache_changed) is still to come.
    pub fn has_unchecked_change(&self) -> bool {
        self.has_unchecked_change
    }

    /// Like [`recheck`](Self::recheck), for one key.
    pub fn recheck_key(&mut self, now: Time, controller: &mut Controller, key: &Key, reason: HoldReason) -> bool {
        let trigger = self.held.get_mut(&reason).and_then(|keys| keys.remove(key));
        trigger.is_some_and(|trigger| return_held(controller, now, key.clone(), trigger))
    }

    /// A write on behalf of `key` is about to be sent. It may outlast the reconcile.
    pub fn write_started(&mut self, key: &Key) {
        self.writes.started(key);
    }

    /// A started write has ended, and these caches should receive it. Follow it with [`recheck_key`](Self::recheck_key).
    pub fn write_ended(&mut self, now: Time, key: &Key, expected: impl IntoIterator<Item = (W, ExpectedEvent)>) {
        self.writes.ended(now, key, expected);
    }

    /// The writes of the key that the caches may still lack.
    pub fn expected_writes(&self, key: &Key) -> impl Iterator<Item = &W> {
        self.writes.expected(key)
    }

    /// The caches are known to contain every write that has ended.
    pub fn forget_writes(&mut self) {
        self.writes.forget();
        self.recheck(HoldReason::OwnWrites);
    }

    /// When to call [`next`](Self::next) again, if the controller is not paused.
    pub fn deadline(&self) -> Option<Time> {
        if !self.to_recheck.is_empty() {
            return Some(Time::ZERO);
        }
        let check = self.has_unchecked_change.then_some(self.next_write_check);
        self.writes.deadline().into_iter().chain(check).min()
    }

    /// The keys that are held on their own for `reason`, with their triggers.
    pub fn held(&self, reason: HoldReason) -> impl ExactSizeIterator<Item = (&Key, &u16)> {
        self.held.get(&reason).map(BTreeMap::iter).unwrap_or_default()
    }

    /// True if `key` only waits for its turn. A held key does not, although each of its events queues it for another check.
    pub fn awaits_worker(&self, controller: &Controller, key: &Key) -> bool {
        is_queued(controller, key) && !self.is_held(key)
    }

    /// True if `key` is held on its own, for any reason.
    pub fn is_held(&self, key: &Key) -> bool {
        self.held.values().any(|keys| keys.contains_key(key))
    }

    /// Takes the events since the last call.
    pub fn take_events(&mut self) -> Vec<(Key, KeyEvent)> {
        mem::take(&mut self.events)
    }
}
