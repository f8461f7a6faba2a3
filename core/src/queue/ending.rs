//! What the end of a worker's attempt means for its key.
//!
//! | The attempt | Failure count | The key is handed out again | After the shutdown |
//! |---|---|---|---|
//! | Has succeeded | Reset | Only for another add, plain or delayed | The same |
//! | Has failed | One more | After the rate limiter's delay | Not retried, so that a drain ends |
//! | Was cancelled | Unchanged | At once | At once, because a drain must not count it as done |

use super::entry::{KeyState, Place};
use super::{Origin, Ticket, WorkQueue};
use crate::time::{Duration, Time};
use core::hash::Hash;

/// How a worker's attempt at a key has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptEnd {
    /// The worker's function has returned `Ok`.
    Succeeded,
    /// It has returned an error, or has panicked.
    Failed {
        /// The least delay of the retry.
        backoff: Duration,
    },
    /// It was dropped before it had a result.
    Cancelled,
}

/// Records the end of an attempt, and returns whether the key will be handed out again. Call `done` afterwards.
pub fn end_attempt<K: Clone + Eq + Hash>(
    queue: &mut WorkQueue<K>,
    now: Time,
    ticket: &Ticket,
    end: AttemptEnd,
) -> bool {
    queue.advance(now);
    let entry = &mut queue.entries[ticket.slot as usize];
    match end {
        AttemptEnd::Succeeded => {
            entry.failures = 0;
            if let Some(successes) = &mut queue.successes {
                successes.succeed(ticket.slot);
            }
        }
        AttemptEnd::Failed { backoff } => {
            let key = entry.key.clone();
            queue.add_rate_limited_after(now, key, backoff);
        }
        AttemptEnd::Cancelled => {
            let priority = entry.rank.returning();
            queue.make_ready(ticket.slot, priority, Origin::UNNAMED, queue.clock.now());
            queue.await_next_attempt(ticket.slot);
        }
    }
    queue.check_step();

    let KeyState { place, due, .. } = queue.state_of(&queue.entries[ticket.slot as usize]);
    place == Place::ProcessingAgain || due.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::QueueConfig;

    const SECOND: Duration = Duration::from_secs(1);
    const FAILED: AttemptEnd = AttemptEnd::Failed { backoff: SECOND };

    /// A queue in which "a" has failed once, and is being retried at the returned time.
    fn retrying() -> (WorkQueue<&'static str>, Time, Ticket) {
        let mut queue = WorkQueue::new(QueueConfig::new(7));
        queue.add_rate_limited(Time::ZERO, "a");
        let now = Time::ZERO + SECOND;
        let (_, ticket) = queue.get(now).unwrap();
        (queue, now, ticket)
    }

    #[test]
    fn end_of_an_attempt_sets_the_failures_and_the_next_run() {
        let retry = Time::ZERO + 2 * SECOND;
        for (end, expected) in [
            (AttemptEnd::Succeeded, None),
            (FAILED, Some(KeyState { place: Place::Idle, due: Some(retry), retries: 2 })),
            (AttemptEnd::Cancelled, Some(KeyState { place: Place::Ready, due: None, retries: 1 })),
        ] {
            let (mut queue, now, ticket) = retrying();
            assert_eq!(end_attempt(&mut queue, now, &ticket, end), expected.is_some(), "{end:?}");
            queue.done(now, ticket);
            assert_eq!(queue.state(&"a"), expected, "{end:?}");
        }
    }

    #[test]
    fn success_keeps_a_delay_that_the_worker_has_set() {
        let (mut queue, now, ticket) = retrying();
        queue.add_after(now, "a", SECOND);
        assert!(end_attempt(&mut queue, now, &ticket, AttemptEnd::Succeeded));
        queue.done(now, ticket);
        assert_eq!(queue.state(&"a"), Some(KeyState { place: Place::Idle, due: Some(now + SECOND), retries: 0 }));
    }

    #[test]
    fn drain_ends_after_a_failure_but_not_after_a_cancellation() {
        for (end, runs_again) in [(FAILED, false), (AttemptEnd::Cancelled, true)] {
            let (mut queue, now, ticket) = retrying();
            queue.shut_down_with_drain();
            assert_eq!(end_attempt(&mut queue, now, &ticket, end), runs_again, "{end:?}");
            queue.done(now, ticket);
            assert_eq!(queue.is_drained(), !runs_again, "{end:?}");
            assert_eq!(queue.get(now).is_some(), runs_again, "{end:?}");
        }
    }
}
