//! [`Successes`]: whether a key has had a successful attempt since one of its adds.
//!
//! A busy key may never be idle, although its workers finish with each change. So each attempt gets a number, and an add
//! is *covered* once an attempt with a later number has succeeded.
//!
//! | An attempt that ends | Has succeeded |
//! |---|---|
//! | With a result, as in `work` | If that is `Ok` |
//! | With `done` alone | Unless its key has failures, or the program has added the key meanwhile, which may be a retry |

use super::{Origin, Priority, WorkQueue};
use crate::time::Time;
use alloc::collections::BTreeMap;
use core::hash::Hash;

/// The number of a key's latest attempt when the key was added. Later attempts have greater numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddMark(u64);

/// The attempts of the tracked keys, by slot.
#[derive(Default)]
pub(super) struct Successes {
    last_number: u64,
    by_slot: BTreeMap<u32, Attempts>,
}

#[derive(Clone, Copy, Default)]
struct Attempts {
    latest: u64,
    latest_success: u64,
    /// The latest attempt has failed, or may have asked for a retry.
    is_in_doubt: bool,
}

impl Successes {
    pub(super) fn begin(&mut self, slot: u32) {
        self.last_number += 1;
        let attempts = self.by_slot.entry(slot).or_default();
        attempts.latest = self.last_number;
        attempts.is_in_doubt = false;
    }

    pub(super) fn doubt(&mut self, slot: u32) {
        if let Some(attempts) = self.by_slot.get_mut(&slot) {
            attempts.is_in_doubt = true;
        }
    }

    pub(super) fn succeed(&mut self, slot: u32) {
        if let Some(attempts) = self.by_slot.get_mut(&slot) {
            attempts.latest_success = attempts.latest;
        }
    }

    pub(super) fn remove(&mut self, slot: u32) {
        self.by_slot.remove(&slot);
    }
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Judges an attempt by the state of its key at `done`.
    #[cold]
    pub(super) fn judge_attempt(&mut self, slot: u32) {
        let entry = &self.entries[slot as usize];
        let has_retry = entry.failures > 0 || self.bursts.due(slot).is_some() || self.was_dropped(&entry.key);
        if let Some(successes) = &mut self.successes
            && successes.by_slot.get(&slot).is_some_and(|attempts| !attempts.is_in_doubt && !has_retry)
        {
            successes.succeed(slot);
        }
    }

    fn attempts_of(&self, key: &K) -> Attempts {
        let attempts = self.successes.as_ref().zip(self.find(key)).and_then(|(all, slot)| all.by_slot.get(&slot));
        attempts.copied().unwrap_or_default()
    }
}

/// Adds a key for a change of an object. Unlike an add by the program, that cannot be a retry.
pub fn add_for_change<K: Clone + Eq + Hash>(queue: &mut WorkQueue<K>, now: Time, key: K) {
    queue.add_from(now, key, Priority::Normal, Origin::CHANGE);
}

/// Returns the mark for an add of `key` now. The queue numbers its attempts from the first call on.
pub fn mark_add<K: Clone + Eq + Hash>(queue: &mut WorkQueue<K>, key: &K) -> AddMark {
    queue.successes.get_or_insert_default();
    AddMark(queue.attempts_of(key).latest)
}

/// True if the workers have finished with the add of `key` that has `mark`.
pub fn is_covered<K: Clone + Eq + Hash>(queue: &WorkQueue<K>, key: &K, mark: AddMark) -> bool {
    // A mapped key can outlive its objects, so its delay may be a periodic check.
    let may_be_periodic = true;
    queue.attempts_of(key).latest_success > mark.0 || !queue.is_unfinished(key, may_be_periodic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::QueueConfig;
    use crate::queue::ending::{AttemptEnd, end_attempt};
    use crate::time::Duration;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    proptest! {
        /// The oracle numbers the steps. An add is finished once an attempt that began after it has done its work.
        #[test]
        fn add_is_covered_exactly_after_a_later_success(steps in prop::collection::vec(0..9, 0..80)) {
            let mut queue = WorkQueue::new(QueueConfig::new(7));
            let now = Time::ZERO;
            let mut adds = Vec::new();
            let mut finished_before = 0;
            let mut in_flight = None;
            for (number, step) in steps.into_iter().enumerate() {
                if step < 3 {
                    adds.push((number, mark_add(&mut queue, &"key")));
                    add_for_change(&mut queue, now, "key");
                } else if let Some((ticket, began)) = in_flight.take() {
                    match step {
                        3 => _ = end_attempt(&mut queue, now, &ticket, AttemptEnd::Succeeded),
                        4 => queue.forget(&"key"),
                        5 => _ = end_attempt(&mut queue, now, &ticket, AttemptEnd::Failed { backoff: Duration::ZERO }),
                        6 => _ = end_attempt(&mut queue, now, &ticket, AttemptEnd::Cancelled),
                        7 => _ = queue.add_rate_limited(now, "key"),
                        _ => _ = queue.add(now, "key"),
                    }
                    queue.done(now, ticket);
                    if step <= 4 {
                        finished_before = began;
                    }
                } else {
                    in_flight = queue.get(now).map(|(_, ticket)| (ticket, number));
                }

                // The caller forgets an add once it is covered.
                for (added, mark) in &adds {
                    prop_assert_eq!(is_covered(&queue, &"key", *mark), *added < finished_before, "step {}", number);
                }
                adds.retain(|(added, _)| *added >= finished_before);
            }
        }
    }
}
