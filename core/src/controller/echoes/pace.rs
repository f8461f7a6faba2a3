//! [`StatusPace`]: slows down a reconciler that changes its parent's status each time that such a change has run it.
//!
//! A status with the current time in it never comes to rest. One that advances by phases does, so the first changes are free.

use crate::controller::outcome::Verdict;
use crate::time::{Duration, Time};
use alloc::string::String;

/// How many runs in a row follow each other without a delay.
const FREE_RUNS: u32 = 100;

/// A run that may only have written the current time counts as this many of those.
const CLOCK_COST: u32 = 5;

/// The delay doubles between these two, or up to the reconciler's own interval if that is longer.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const LONGEST_DELAY: Duration = Duration::from_secs(60);

/// By then, two delays have passed without another event, so a busy input is not the cause.
pub(super) const REPORTED_RUN: u32 = FREE_RUNS + 2;

/// A part of the status that a write has changed.
pub struct StatusChange {
    /// Its name, for people.
    pub(crate) field: String,
    /// Its value may be the current time.
    pub(crate) may_be_clock: bool,
}

#[derive(Default)]
pub(super) struct StatusPace {
    /// Of the current run.
    pub(super) change: Option<StatusChange>,
    /// The runs in a row that only an echo has caused, and that have changed the status again.
    pub(super) runs: u32,
    /// The delay of the last run's echo, if that run has changed the status and succeeded.
    pub(super) delay: Option<Duration>,
    /// When that echo runs the key, once it has arrived. An earlier run has another cause.
    pub(super) due: Option<Time>,
}

impl StatusPace {
    /// Returns the changing field when it is time to report it.
    pub(super) fn run_ended(&mut self, started: Time, verdict: &Verdict) -> Option<String> {
        let last = core::mem::take(self);
        let change = last.change.filter(|_| verdict.is_success())?;
        let is_caused_by_echo = last.due.is_some_and(|due| due <= started);
        self.runs = match last.runs {
            runs if !is_caused_by_echo => runs,
            runs if runs < FREE_RUNS && change.may_be_clock => FREE_RUNS.min(runs + CLOCK_COST),
            runs => runs.saturating_add(1),
        };
        let interval = if let Verdict::RequeueAfter(interval) = verdict { *interval } else { Duration::ZERO };
        let factor = self.runs.checked_sub(FREE_RUNS).map_or(0, |doublings| 2_u32.saturating_pow(doublings));
        self.delay = Some(FIRST_DELAY.saturating_mul(factor).min(interval.max(LONGEST_DELAY)));
        (is_caused_by_echo && self.runs == REPORTED_RUN).then_some(change.field)
    }
}
