//! What a controller reports about finished reconciles: each one's result, and their counts.

use super::outcome::Verdict;
use super::overdue::DEADLINE_ADVICE;
use crate::escape::Escaped;
use crate::object::Key;
use crate::time::{Duration, Time};
use alloc::sync::Arc;
use core::fmt;

/// The result of one reconcile, and when its key runs next. `Display` gives a log line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finished {
    /// The key that was reconciled.
    pub key: Key,
    /// Which attempt it was.
    pub attempt: u32,
    /// How it ended.
    pub verdict: Verdict,
    /// When it ended.
    pub at: Time,
    /// When the key becomes ready again by itself, if it does; a change makes it ready sooner.
    pub due: Option<Time>,
    /// The name of the controller. Runtimes set it; it is empty in the bare core and for acknowledged streams.
    pub controller: Arc<str>,
    /// How long the key waited for a worker.
    pub queued_for: Duration,
    /// How long the reconcile took.
    pub duration: Duration,
}

impl fmt::Display for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| {
            write!(f, "{}: attempt {} ", self.key, self.attempt)?;
            match &self.verdict {
                Verdict::Done => return f.write_str("done"),
                Verdict::GiveUp(message) => return write!(f, "failed: {message}; not retried until something changes"),
                Verdict::RequeueAfter(_) => f.write_str("done")?,
                Verdict::Retry(message) | Verdict::RetryAfter(message, _) => write!(f, "failed: {message}")?,
                Verdict::Panicked(message) => write!(f, "panicked: {message}")?,
                Verdict::Unanswered => f.write_str("was dropped without an acknowledgement")?,
                Verdict::CutShort(deadline) => {
                    write!(f, "was cancelled at its deadline of {deadline:?} ({DEADLINE_ADVICE})")?;
                }
            }
            match self.due.map(|due| due.since(self.at)) {
                Some(delay) if self.verdict.is_success() => write!(f, "; again in {delay:?}"),
                Some(delay) => write!(f, "; retrying in {delay:?}"),
                None if self.verdict.is_success() => f.write_str("; not requeued, as the controller is stopping"),
                None => f.write_str("; not retrying, as the controller is stopping"),
            }
        })
    }
}

/// Reconcile counters. Each finished reconcile counts in `reconciles` and in exactly one other field, apart from
/// `overdue`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// Runs that were started.
    pub reconciles: u64,
    /// Runs that succeeded.
    pub done: u64,
    /// Runs that succeeded and asked to be requeued.
    pub requeued: u64,
    /// Runs that failed and are retried.
    pub failures: u64,
    /// Runs that failed and are not retried.
    pub given_up: u64,
    /// Runs that panicked.
    pub panics: u64,
    /// Items that were dropped without being acknowledged.
    pub unanswered: u64,
    /// Runs that were cancelled at their deadline.
    pub cut_short: u64,
    /// Runs that were reported as still running past their deadline.
    pub overdue: u64,
}

impl Counts {
    /// Counts the end of a run.
    pub(super) fn record(&mut self, verdict: &Verdict) {
        match verdict {
            Verdict::Done => self.done += 1,
            Verdict::RequeueAfter(_) => self.requeued += 1,
            Verdict::Retry(_) | Verdict::RetryAfter(..) => self.failures += 1,
            Verdict::Panicked(_) => self.panics += 1,
            Verdict::Unanswered => self.unanswered += 1,
            Verdict::CutShort(_) => self.cut_short += 1,
            Verdict::GiveUp(_) => self.given_up += 1,
        }
    }
}
