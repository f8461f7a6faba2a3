//! Flushes: waits until each key that was added before one moment has had an attempt that began after its add.
//!
//! | At that moment, the key is | Attempts that must end |
//! |---|---|
//! | Ready, or debounced | The next |
//! | In processing | The current one |
//! | In processing, and added again or debounced | The current one and the next |
//! | Waiting for a retry or another delay | None, because that can take without end |
//!
//! A cancelled attempt does not count. Later adds do not prolong a flush, so it also ends on a busy queue.

use super::{Place, WorkQueue};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A flush leaves the table room for this multiple of its keys, so that a queue of varying size is not rehashed each time.
const TABLE_HEADROOM: usize = 4;

/// Identifies a flush of one queue. Pass it to [`end_flush`], or the queue keeps it.
#[derive(Debug)]
#[must_use]
pub struct FlushId(usize);

/// The number of attempts that must still end, by the slot of their key.
pub(super) struct Flush(BTreeMap<u32, u8>);

/// Starts a flush of the keys that the queue has now. Its cost follows their number.
pub fn begin_flush<K>(queue: &mut WorkQueue<K>) -> FlushId {
    // The slab keeps its peak size, and a pass visits its vacant slots too. The table can shrink.
    let entries = &queue.entries;
    queue.table.shrink_to(TABLE_HEADROOM * entries.len(), |slot| entries[*slot as usize].hash);

    let mut attempts = Vec::new();
    for &slot in &queue.table {
        let place = entries[slot as usize].stage.place();
        let has_current = matches!(place, Place::Processing | Place::ProcessingAgain);
        let has_next = matches!(place, Place::Ready | Place::ProcessingAgain) || queue.bursts.due(slot).is_some();
        if has_current || has_next {
            attempts.push((slot, u8::from(has_current) + u8::from(has_next)));
        }
    }
    FlushId(queue.flushes.insert(Flush(BTreeMap::from_iter(attempts))))
}

/// True once every attempt of the flush has ended. After the shutdown, that may never happen.
pub fn is_flushed<K>(queue: &WorkQueue<K>, flush: &FlushId) -> bool {
    queue.flushes[flush.0].0.is_empty()
}

/// True if a flush is complete and has not been ended, so that its caller has to be woken.
#[inline]
pub fn has_complete_flush<K>(queue: &WorkQueue<K>) -> bool {
    !queue.flushes.is_empty() && queue.flushes.iter().any(|(_, flush)| flush.0.is_empty())
}

/// Forgets a flush, complete or not.
pub fn end_flush<K>(queue: &mut WorkQueue<K>, flush: FlushId) {
    queue.flushes.remove(flush.0);
}

/// The keys that have failed since they last succeeded.
pub fn failing_keys<K: Clone>(queue: &WorkQueue<K>) -> Vec<K> {
    let entry = |slot: u32| &queue.entries[slot as usize];
    let mut slots = Vec::from_iter(queue.table.iter().copied().filter(|slot| entry(*slot).failures > 0));
    // The table's order depends on its seed.
    slots.sort_unstable();
    slots.into_iter().map(|slot| entry(slot).key.clone()).collect()
}

impl<K> WorkQueue<K> {
    /// Counts the end of an attempt in each flush that waits for it.
    #[cold]
    pub(super) fn count_attempt(&mut self, slot: u32) {
        for (_, Flush(attempts)) in &mut self.flushes {
            match attempts.get_mut(&slot) {
                Some(1) => _ = attempts.remove(&slot),
                Some(left) => *left -= 1,
                None => {}
            }
        }
    }

    /// Makes each flush that waits for a key in processing wait for its next attempt too.
    pub(super) fn await_next_attempt(&mut self, slot: u32) {
        for (_, Flush(attempts)) in &mut self.flushes {
            if let Some(left) = attempts.get_mut(&slot) {
                *left = 2;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::ending::{AttemptEnd, end_attempt};
    use crate::queue::{Priority, QueueConfig};
    use crate::time::{Duration, Time};
    use alloc::collections::BTreeSet;
    use proptest::prelude::*;

    const MILLI: Duration = Duration::from_millis(1);

    #[test]
    fn flush_does_not_wait_for_a_delay_or_a_retry_and_names_the_failing_key() {
        let mut queue = WorkQueue::new(QueueConfig::new(7));
        queue.add_after(Time::ZERO, "periodic", Duration::from_secs(3_600));
        queue.add(Time::ZERO, "broken");
        let flush = begin_flush(&mut queue);
        let (_, ticket) = queue.get(Time::ZERO).unwrap();
        end_attempt(&mut queue, Time::ZERO, &ticket, AttemptEnd::Failed { backoff: MILLI });
        assert!(!has_complete_flush(&queue));

        queue.done(Time::ZERO, ticket);
        assert!(is_flushed(&queue, &flush) && has_complete_flush(&queue));
        assert_eq!(failing_keys(&queue), ["broken"]);
        end_flush(&mut queue, flush);
        assert!(!has_complete_flush(&queue));
    }

    #[test]
    fn flush_visits_no_more_slots_after_a_burst_than_before() {
        let mut queue = WorkQueue::new(QueueConfig::new(7));
        for key in 0..10_000 {
            queue.add(Time::ZERO, key);
        }
        while queue.len() > 1 {
            let (_, ticket) = queue.get(Time::ZERO).unwrap();
            queue.done(Time::ZERO, ticket);
        }
        let flush = begin_flush(&mut queue);
        assert!(queue.table.capacity() < 16 && !is_flushed(&queue, &flush));
        queue.check();
    }

    proptest! {
        /// The oracle numbers the adds. An attempt covers the adds of its key before its start, unless it is cancelled.
        #[test]
        fn flush_ends_only_after_an_attempt_for_each_earlier_add(
            steps in prop::collection::vec((0..9, 0..4u8), 0..120),
        ) {
            let mut queue = WorkQueue::new(QueueConfig::new(7));
            let mut now = Time::ZERO;
            let mut uncovered = BTreeSet::new();
            let mut in_flight = Vec::new();
            let mut flushes = Vec::new();
            for (number, (operation, key)) in steps.into_iter().enumerate() {
                match operation {
                    0 => _ = queue.add(now, key),
                    1 => _ = queue.add_with_priority(now, key, Priority::Low),
                    2 => _ = queue.add_debounced(now, key, 2 * MILLI, 5 * MILLI),
                    3 => now = now + MILLI,
                    4 | 5 => in_flight.extend(queue.get(now).map(|(key, ticket)| (key, ticket, number))),
                    6 | 7 if !in_flight.is_empty() => {
                        let (finished, ticket, began) = in_flight.remove(usize::from(key) % in_flight.len());
                        let end = match (operation, key) {
                            (7, 0 | 1) => AttemptEnd::Cancelled,
                            (7, _) => AttemptEnd::Failed { backoff: 3 * MILLI },
                            _ => AttemptEnd::Succeeded,
                        };
                        end_attempt(&mut queue, now, &ticket, end);
                        queue.done(now, ticket);
                        if end != AttemptEnd::Cancelled {
                            uncovered.retain(|(added, key)| *key != finished || *added > began);
                        }
                    }
                    _ => flushes.push((begin_flush(&mut queue), number)),
                }
                if operation <= 2 {
                    uncovered.insert((number, key));
                }
                for (flush, began) in &flushes {
                    let has_earlier_add = uncovered.first().is_some_and(|(added, _)| added < began);
                    prop_assert!(!(has_earlier_add && is_flushed(&queue, flush)), "step {number}");
                }
            }

            // One more attempt of each key completes every flush.
            now = now + 10 * MILLI;
            for (_, ticket, _) in in_flight {
                queue.done(now, ticket);
            }
            while let Some((_, ticket)) = queue.get(now) {
                queue.done(now, ticket);
            }
            prop_assert!(flushes.iter().all(|(flush, _)| is_flushed(&queue, flush)));
        }
    }
}
