//! [`LoopThrottle`]: slows down a reconciler that changes its parent's status each time that such a change has run it.
//!
//! A status with the current time in it never comes to rest. One that advances by phases does, so the first changes are
//! free. For example, a reconciler that writes `status.lastChecked` follows its own echo 20 times at once. It then
//! waits 100 ms, 200 ms, 400 ms and so on, up to a minute.
//!
//! | A run that succeeds and changes the status | Adds to the score |
//! |---|---|
//! | Started before the last run's echo was due, so it had another cause | Nothing |
//! | Was caused by that echo, and may only have written the time | [`CLOCK_COST`], until [`FREE_SCORE`] is reached |
//! | Was caused by that echo otherwise | 1 |

use alloc::string::String;
use informer_core::controller::Verdict;
use informer_core::time::{Duration, Time};

/// Below this score, runs follow each other without a delay. Each further point doubles the delay.
const FREE_SCORE: u32 = 100;

/// What a run adds to the score if it may only have written the current time.
const CLOCK_COST: u32 = 5;

/// The delay doubles between these two, or up to the reconciler's own interval if that is longer.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const LONGEST_DELAY: Duration = Duration::from_secs(60);

/// By then, two delays have passed without another event, so a busy input is not the cause.
pub(super) const REPORTED_SCORE: u32 = FREE_SCORE + 2;

/// A part of the status that a write has changed.
#[derive(Clone)]
pub struct StatusChange {
    /// Its name, for people.
    pub(crate) field: String,
    /// Its value may be the current time.
    pub(crate) may_be_clock: bool,
}

/// How long one parent has been in a loop of status changes. The default is not in a loop.
#[derive(Default)]
pub(super) struct LoopThrottle {
    score: u32,
    /// When the last run's echo runs the key, once it has arrived.
    echo_due: Option<Time>,
}

impl LoopThrottle {
    /// Counts a run that began at `started`, has succeeded and has made `change`. Returns the changing field when it is
    /// time to report it.
    pub(super) fn count_run(&mut self, started: Time, change: StatusChange) -> Option<String> {
        let is_caused_by_echo = self.echo_due.take().is_some_and(|due| due <= started);
        if !is_caused_by_echo {
            return None;
        }
        self.score = if change.may_be_clock && self.score < FREE_SCORE {
            FREE_SCORE.min(self.score + CLOCK_COST)
        } else {
            self.score.saturating_add(1)
        };
        (self.score == REPORTED_SCORE).then_some(change.field)
    }

    /// How long the echo of the run that has just ended with `verdict` waits.
    pub(super) fn delay(&self, verdict: &Verdict) -> Duration {
        let Some(doublings) = self.score.checked_sub(FREE_SCORE) else { return Duration::ZERO };
        let interval = if let Verdict::RequeueAfter(interval) = verdict { *interval } else { Duration::ZERO };
        FIRST_DELAY.saturating_mul(2_u32.saturating_pow(doublings)).min(interval.max(LONGEST_DELAY))
    }

    /// An echo has arrived, and runs the key at `due`. Of several, the first counts, as the earliest does in the queue.
    pub(super) fn echo_arrived(&mut self, due: Time) {
        self.echo_due.get_or_insert(due);
    }

    /// True if the last run's echo has arrived, and is being delayed.
    pub(super) fn delays_echo(&self) -> bool {
        self.score >= FREE_SCORE && self.echo_due.is_some()
    }

    /// The parent's spec has changed, so its status may have new phases to go through.
    pub(super) fn spec_changed(&mut self) {
        self.score = 0;
    }
}
