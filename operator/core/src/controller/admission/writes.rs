//! [`OwnWrites`]: the writes of each key that the caches may still lack.
//!
//! A key waits until each cache contains each write. Time alone ends a [`Wait`] only if the cache is marked as behind:
//!
//! ```text
//!            its event is overdue:                  only in a member cluster, after the timeout:
//!            ask the cache to catch up              mark the cache as behind
//! ForEvent ───────────────────────────► ForCatchUp ─────────────────────────────► Abandoned
//! ```

use super::{Caches, KeyEvent};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use informer_core::object::Key;
use informer_core::time::{Duration, Time};

/// Long enough for the event of a healthy watch.
const FILTERED_DELAY: Duration = Duration::from_millis(250);

/// How long a cache that may fall behind gets to catch up. Without it, each 500 would make a healthy cache unreadable.
const CATCH_UP_GRACE: Duration = Duration::from_secs(3);

/// How often the writes of keys that were not enqueued again are freed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// What a write's response says about the event that a cache will receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedEvent {
    /// The event will arrive and can be recognised.
    Recognisable,
    /// The event can be recognised, but a selector may filter it out.
    MaybeFiltered,
    /// The write was applied, but its events cannot be recognised.
    Unrecognisable,
    /// The write may have been applied, or may still be.
    Uncertain,
}

/// A finished write that a cache is expected to show.
struct Expected<W> {
    write: W,
    event: ExpectedEvent,
    /// The end of the timeout, counted from the write's response.
    timeout_at: Time,
    wait: Wait,
}

/// How a key waits for one write in one cache.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    /// The watch may still deliver the write.
    ForEvent { until: Time },
    /// The cache was asked to catch up. The wait has an end only if the cache [may fall
    /// behind](Caches::may_fall_behind).
    ForCatchUp { until: Option<Time> },
    /// The key goes on without the write.
    Abandoned,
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

    pub(super) fn ended(&mut self, now: Time, key: &Key, expected: impl IntoIterator<Item = (W, ExpectedEvent)>) {
        let Some(writes) = self.keys.get_mut(key) else { return };
        writes.in_flight -= 1;
        writes.expected.extend(expected.into_iter().map(|(write, event)| {
            let delay = match event {
                ExpectedEvent::Recognisable | ExpectedEvent::Uncertain => self.timeout,
                ExpectedEvent::MaybeFiltered => self.timeout.min(FILTERED_DELAY),
                ExpectedEvent::Unrecognisable => Duration::ZERO,
            };
            Expected { write, event, timeout_at: now + self.timeout, wait: Wait::ForEvent { until: now + delay } }
        }));
    }

    /// Advances the waits of the key, which may ask caches to catch up. Returns true if the key still has to wait.
    pub(super) fn poll(
        &mut self,
        now: Time,
        key: &Key,
        caches: &impl Caches<Write = W>,
        events: &mut Vec<(Key, KeyEvent)>,
    ) -> bool {
        let Some(writes) = self.keys.get_mut(key) else { return false };
        let progress = writes.poll(now, caches);
        if progress.has_timed_out {
            events.push((key.clone(), KeyEvent::WritesTimedOut));
        }
        self.deadline = earlier(self.deadline, progress.poll_at);
        if !progress.is_waiting {
            self.keys.remove(key);
        }
        progress.is_waiting
    }

    /// Returns true if the held keys have to be polled again, because the deadline has passed or a sweep has run.
    pub(super) fn tick(&mut self, now: Time, caches: &impl Caches<Write = W>) -> bool {
        if self.deadline.take_if(|deadline| *deadline <= now).is_some() {
            return true;
        }
        let is_sweep_due = now >= self.next_sweep;
        if is_sweep_due {
            self.next_sweep = now + SWEEP_INTERVAL;
            self.keys.retain(|_, writes| writes.poll(now, caches).is_waiting);
        }
        is_sweep_due
    }

    pub(super) fn expected(&self, key: &Key) -> impl Iterator<Item = &W> {
        let all = self.keys.get(key).into_iter().flat_map(|writes| &writes.expected);
        all.filter(|expected| expected.wait != Wait::Abandoned).map(|expected| &expected.write)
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
struct Progress {
    /// A write is in flight, or a cache lacks one.
    is_waiting: bool,
    /// A wait for an event has just used up the whole timeout, outside a member cluster.
    has_timed_out: bool,
    /// When the first wait reaches its next stage.
    poll_at: Option<Time>,
}

impl<W> KeyWrites<W> {
    fn poll(&mut self, now: Time, caches: &impl Caches<Write = W>) -> Progress {
        let mut progress = Progress { is_waiting: self.in_flight > 0, has_timed_out: false, poll_at: None };
        for expected in &mut self.expected {
            expected.poll(now, caches, &mut progress);
        }
        progress
    }
}

impl<W> Expected<W> {
    /// Moves the wait to its next stage if that is due, and adds what remains of it to `progress`.
    fn poll(&mut self, now: Time, caches: &impl Caches<Write = W>, progress: &mut Progress) {
        if self.wait == Wait::Abandoned || caches.contains(&self.write) {
            return;
        }

        let may_fall_behind = caches.may_fall_behind(&self.write);
        if matches!(self.wait, Wait::ForEvent { until } if until <= now) {
            let had_whole_timeout = matches!(self.event, ExpectedEvent::Recognisable | ExpectedEvent::Uncertain);
            progress.has_timed_out |= had_whole_timeout && !may_fall_behind;
            let until = self.timeout_at.max(now + CATCH_UP_GRACE);
            self.wait = Wait::ForCatchUp { until: may_fall_behind.then_some(until) };
            caches.catch_up(&mut self.write);
            if caches.contains(&self.write) {
                return;
            }
        }

        let poll_at = match self.wait {
            Wait::ForEvent { until } => Some(until),
            Wait::ForCatchUp { until: Some(until) } if until <= now => {
                caches.mark_behind(&self.write);
                self.wait = Wait::Abandoned;
                return;
            }
            Wait::ForCatchUp { until } => until,
            Wait::Abandoned => return,
        };
        progress.is_waiting = true;
        progress.poll_at = earlier(progress.poll_at, poll_at);
    }
}

fn earlier(one: Option<Time>, other: Option<Time>) -> Option<Time> {
    one.into_iter().chain(other).min()
}
