//! The writes of each key that the caches may still lack. Time alone removes one only if its cache is marked as behind.

use super::{Caches, KeyEvent};
use crate::object::Key;
use crate::time::{Duration, Time};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Long enough for the event of a healthy watch.
const FILTERED_DELAY: Duration = Duration::from_millis(250);

/// How long a cache that may fall behind gets to catch up. Without it, each 500 would make a healthy cache unreadable.
const CATCH_UP_GRACE: Duration = Duration::from_secs(3);

/// How often the writes of keys that were not enqueued again are freed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// What a write's response says about the event that a cache will receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The event will arrive and can be recognised.
    Event,
    /// The event can be recognised, but a selector may filter it out.
    MaybeFiltered,
    /// The write was applied, but its events cannot be recognised.
    Applied,
    /// The write may have been applied, or may still be.
    Unknown,
}

/// A finished write that a cache is expected to show.
struct Expected<W> {
    write: W,
    /// When to ask the cache to catch up; `None` once it was asked.
    due: Option<Time>,
    /// When the key stops waiting, if the cache [may fall behind](Caches::may_fall_behind).
    expires: Time,
    has_expired: bool,
    evidence: Evidence,
}

/// The writes of one key that are in flight or expected in a cache.
struct KeyWrites<W> {
    in_flight: usize,
    /// In order. They are removed together, because an object's absence only counts after its creation has arrived.
    expected: Vec<Expected<W>>,
}

/// The outstanding writes of all keys, and their next deadline.
pub(super) struct OwnWrites<W> {
    timeout: Duration,
    keys: BTreeMap<Key, KeyWrites<W>>,
    deadline: Option<Time>,
    next_sweep: Time,
}

impl<W> OwnWrites<W> {
    pub(super) fn new(timeout: Duration) -> Self {
        OwnWrites { timeout, keys: BTreeMap::new(), deadline: None, next_sweep: Time::ZERO }
    }

    pub(super) fn started(&mut self, key: &Key) {
        self.keys.entry(key.clone()).or_insert(KeyWrites { in_flight: 0, expected: Vec::new() }).in_flight += 1;
    }

    pub(super) fn ended(&mut self, now: Time, key: &Key, expected: impl IntoIterator<Item = (W, Evidence)>) {
        let Some(writes) = self.keys.get_mut(key) else { return };
        writes.in_flight -= 1;
        writes.expected.extend(expected.into_iter().map(|(write, evidence)| {
            let delay = match evidence {
                Evidence::Event | Evidence::Unknown => self.timeout,
                Evidence::MaybeFiltered => self.timeout.min(FILTERED_DELAY),
                Evidence::Applied => Duration::ZERO,
            };
            Expected { write, due: Some(now + delay), expires: now + self.timeout, has_expired: false, evidence }
        }));
    }

    /// Returns true if a cache may lack a write of the key.
    pub(super) fn holds(
        &mut self,
        now: Time,
        key: &Key,
        caches: &impl Caches<Write = W>,
        events: &mut Vec<(Key, KeyEvent)>,
    ) -> bool {
        let Some(writes) = self.keys.get_mut(key) else { return false };
        let check = writes.check(now, caches);
        if check.timed_out {
            events.push((key.clone(), KeyEvent::WritesTimedOut));
        }
        self.deadline = self.deadline.into_iter().chain(check.due).min();
        if !check.is_missing {
            self.keys.remove(key);
        }
        check.is_missing
    }

    /// Returns true if the held keys have to be checked again.
    pub(super) fn tick(&mut self, now: Time, caches: &impl Caches<Write = W>) -> bool {
        if self.deadline.take_if(|deadline| *deadline <= now).is_some() {
            return true;
        }
        let sweeps = now >= self.next_sweep;
        if sweeps {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.keys.retain(|_, writes| writes.check(now, caches).is_missing);
        }
        sweeps
    }

    pub(super) fn expected(&self, key: &Key) -> impl Iterator<Item = &W> {
        let all = self.keys.get(key).into_iter().flat_map(|writes| &writes.expected);
        all.filter(|expected| !expected.has_expired).map(|expected| &expected.write)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.deadline
    }

    pub(super) fn forget(&mut self) {
        for writes in self.keys.values_mut() {
            writes.expected.clear();
        }
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }
}

/// The result of comparing one key's writes with the caches.
struct Check {
    is_missing: bool,
    timed_out: bool,
    due: Option<Time>,
}

impl<W> KeyWrites<W> {
    /// Checks whether the caches contain this key's writes, and asks each cache that is overdue to catch up.
    fn check(&mut self, now: Time, caches: &impl Caches<Write = W>) -> Check {
        let mut check = Check { is_missing: self.in_flight > 0, timed_out: false, due: None };
        for expected in &mut self.expected {
            if expected.has_expired || caches.contains(&expected.write) {
                continue;
            }
            let may_expire = caches.may_fall_behind(&expected.write);
            if expected.due.take_if(|due| *due <= now).is_some() {
                check.timed_out |= !may_expire && matches!(expected.evidence, Evidence::Event | Evidence::Unknown);
                expected.expires = expected.expires.max(now + CATCH_UP_GRACE);
                caches.catch_up(&mut expected.write);
                if caches.contains(&expected.write) {
                    continue;
                }
            }
            if may_expire && expected.expires <= now {
                caches.mark_behind(&expected.write);
                expected.has_expired = true;
                continue;
            }
            check.is_missing = true;
            let due = expected.due.or(may_expire.then_some(expected.expires));
            check.due = check.due.into_iter().chain(due).min();
        }
        check
    }
}
