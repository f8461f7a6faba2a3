//! Debounced adds: a key becomes ready once its adds have paused, or after a longest delay.
//!
//! ```text
//! adds:   x  x   x            x  x  x  x  x  x  x  x
//!                └─ quiet ─┤  └────── longest ─────┤
//! ready:                   ▲                       ▲
//! ```
//!
//! A later add does not move the key's timer, which would wake a waiting worker each time. It only notes the new due
//! time, and the timer is set again when it fires too early.

use super::WorkQueue;
use super::entry::Stage;
use super::timers::NO_TOKEN;
use crate::time::{Duration, Time};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::Hash;

/// The bursts that have not ended, by the slot of their key. Each of these keys has a timer.
#[derive(Default)]
pub(super) struct Bursts(BTreeMap<u32, Burst>);

struct Burst {
    /// When the key becomes ready, unless it is added again.
    due: Time,
    /// The end of the longest delay, or of another delay of the key if that is earlier.
    limit: Time,
}

impl Bursts {
    pub(super) fn due(&self, slot: u32) -> Option<Time> {
        self.0.get(&slot).map(|burst| burst.due)
    }

    /// Keeps further adds from postponing another delay of the key, which ends at `at`.
    pub(super) fn limit_to(&mut self, slot: u32, at: Time) {
        if let Some(burst) = self.0.get_mut(&slot) {
            burst.limit = burst.limit.min(at);
            burst.due = burst.due.min(at);
        }
    }

    pub(super) fn end(&mut self, slot: u32) {
        self.0.remove(&slot);
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Adds a key once `quiet` has passed without another call for it, and at the latest `longest` after the first call.
    ///
    /// It never postpones another delay of the key. A key that is already waiting for a worker needs no second run, so
    /// the call then changes nothing.
    ///
    /// Returns false and ignores the key if the queue is shutting down.
    pub fn add_debounced(&mut self, now: Time, key: K, quiet: Duration, longest: Duration) -> bool {
        self.advance(now);
        if self.is_shutting_down() {
            self.reject(&key);
            return false;
        }
        let slot = self.find_or_insert(key);
        let entry = &self.entries[slot as usize];
        if matches!(entry.stage, Stage::Ready | Stage::ProcessingAgain(_)) {
            return true;
        }

        let now = self.clock.now();
        let earlier_limit = match self.bursts.0.get(&slot) {
            Some(burst) => Some(burst.limit),
            None => self.timers.get(entry.timer).map(|timer| timer.at),
        };
        let limit = earlier_limit.map_or(now + longest, |limit| limit.min(now + longest));
        let due = limit.min(now + quiet);
        if due > now {
            self.bursts.0.insert(slot, Burst { due, limit });
        }
        self.ready_at(slot, due, NO_TOKEN);
        self.check_step();
        true
    }
}

/// Makes every debounced key ready now. Returns false if there is none.
pub fn end_bursts<K>(queue: &mut WorkQueue<K>, now: Time) -> bool {
    queue.advance(now);
    let slots = Vec::from_iter(queue.bursts.0.keys().copied());
    for slot in &slots {
        queue.remove_timer(*slot);
        queue.ready_at(*slot, queue.clock.now(), NO_TOKEN);
    }
    queue.check_step();
    !slots.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::QueueConfig;

    const QUIET: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(50);

    /// The milliseconds at which a worker gets the key, if `step` is called in each.
    fn runs(mut step: impl FnMut(&mut WorkQueue<()>, Time, u64)) -> Vec<u64> {
        let mut queue = WorkQueue::new(QueueConfig::new(7));
        let mut runs = Vec::new();
        for millis in 0..200 {
            let now = Time::from_millis(millis);
            step(&mut queue, now, millis);
            if let Some(((), ticket)) = queue.get(now) {
                runs.push(millis);
                queue.done(now, ticket);
            }
        }
        assert_eq!(queue.tracked(), 0);
        assert!(queue.bursts.0.is_empty());
        runs
    }

    fn runs_after_adds_at(adds: &[u64], mut other: impl FnMut(&mut WorkQueue<()>, Time, u64)) -> Vec<u64> {
        runs(|queue, now, millis| {
            other(queue, now, millis);
            if adds.contains(&millis) {
                queue.add_debounced(now, (), QUIET, LONGEST);
            }
        })
    }

    #[test]
    fn debounced_key_runs_once_after_each_burst() {
        assert_eq!(runs_after_adds_at(&[0, 9, 18, 100], |_, _, _| {}), [28, 110]);
    }

    #[test]
    fn debounced_key_runs_after_the_longest_delay_while_adds_go_on() {
        let adds = Vec::from_iter(0..120);
        assert_eq!(runs_after_adds_at(&adds, |_, _, _| {}), [50, 101, 129]);
    }

    #[test]
    fn debounced_add_does_not_postpone_an_earlier_or_later_delay() {
        let adds = Vec::from_iter(1..30);
        for (delay_set_at, delay) in [(0, 25), (5, 20)] {
            let found = runs_after_adds_at(&adds, |queue, now, millis| {
                if millis == delay_set_at {
                    queue.add_after(now, (), Duration::from_millis(delay));
                }
            });
            assert_eq!(found, [25, 39]);
        }
    }

    #[test]
    fn debounced_add_without_a_quiet_period_is_a_plain_add() {
        let add = |queue: &mut WorkQueue<()>, now, millis| {
            if millis == 3 {
                queue.add_debounced(now, (), Duration::ZERO, Duration::MAX);
            }
        };
        assert_eq!(runs(add), [3]);
    }

    #[test]
    fn debounced_add_during_processing_runs_the_key_again() {
        let mut queue = WorkQueue::new(QueueConfig::new(7));
        queue.add(Time::ZERO, "a");
        let (_, ticket) = queue.get(Time::ZERO).unwrap();
        queue.add_debounced(Time::ZERO, "a", QUIET, Duration::MAX);
        queue.add_debounced(Time::from_millis(5), "a", QUIET, Duration::MAX);
        queue.done(Time::from_millis(6), ticket);
        assert_eq!(queue.state(&"a").unwrap().due, Some(Time::from_millis(15)));
        assert!(queue.get(Time::from_millis(14)).is_none());
        assert!(queue.get(Time::from_millis(15)).is_some());
    }
}
