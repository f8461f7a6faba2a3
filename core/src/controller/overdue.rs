//! Tracks running reconciles and reports those that exceed the controller's deadline as [`Overdue`].
//!
//! A hung reconcile would silently hold its key and its worker forever. A controller with a deadline
//! ([`ControllerConfig::reconcile_deadline`](super::ControllerConfig)) therefore records when each run started. What
//! the driver can do depends on the reconciler:
//!
//! ```text
//!                 at the deadline                          later
//! a future        is dropped, `Controller::cut_short`      one that does not yield cannot be dropped: overdue
//! a function      overdue: it cannot be stopped            `Controller::finished`, when it returns
//! ```
//!
//! Each overdue run is reported once. It holds its key until it returns or is dropped, so a key never runs twice
//! concurrently.
//!
//! Invariant: runs are numbered in start order, which is also deadline order. Runs numbered below `reported` have been
//! reported, so the first run at or above it is due next.

use crate::escape::Escaped;
use crate::object::Key;
use crate::time::{Duration, Time};
use alloc::collections::BTreeMap;
use core::fmt;

/// How long after its deadline a run that should have been cancelled is reported as overdue. A busy driver may cancel
/// slightly late, which is not worth a report.
pub(super) const CANCELLATION_GRACE: Duration = Duration::from_secs(1);

/// A reconcile that is still running past its deadline. `Display` gives a log line.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Overdue {
    /// The key being reconciled.
    pub key: Key,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// When it was started.
    pub started: Time,
    /// How long it may run.
    pub deadline: Duration,
    /// The time of this report.
    pub at: Time,
}

impl Overdue {
    /// How long it had been running at the time of this report.
    pub fn running(&self) -> Duration {
        self.at.since(self.started)
    }
}

impl fmt::Display for Overdue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| {
            write!(
                f,
                "{}: attempt {} has been running for {:?}, past its deadline of {:?}; it blocks its key and its worker \
                 until it returns: {}",
                self.key,
                self.attempt,
                self.running(),
                self.deadline,
                DEADLINE_ADVICE
            )
        })
    }
}

/// The advice in messages about a slow reconcile.
pub(super) const DEADLINE_ADVICE: &str = "add timeouts to the reconciler's calls, or raise the deadline";

/// The running reconciles. Records nothing if there is no deadline.
#[derive(Debug)]
pub(super) struct RunTracker {
    deadline: Option<Duration>,
    grace: Duration,
    runs: BTreeMap<u64, Started>,
    /// The number of the next run.
    next: u64,
    /// Runs with a lower number have been reported or have ended.
    reported: u64,
}

/// A running reconcile and its start time.
#[derive(Debug)]
struct Started {
    key: Key,
    attempt: u32,
    at: Time,
}

impl RunTracker {
    /// A deadline of zero means no deadline.
    pub(super) fn new(deadline: Option<Duration>, grace: Duration) -> Self {
        let deadline = deadline.filter(|deadline| !deadline.is_zero());
        RunTracker { deadline, grace, runs: BTreeMap::new(), next: 0, reported: 0 }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    pub(super) fn len(&self) -> usize {
        self.runs.len()
    }

    /// Records the start of a run. Returns its number and its deadline.
    pub(super) fn start(&mut self, now: Time, key: &Key, attempt: u32) -> (u64, Option<Time>) {
        let number = self.next;
        let Some(deadline) = self.deadline else { return (number, None) };
        self.next += 1;
        self.runs.insert(number, Started { key: key.clone(), attempt, at: now });
        (number, Some(now + deadline))
    }

    pub(super) fn end(&mut self, number: u64) {
        self.runs.remove(&number);
    }

    /// When the next report is due, unless that run ends first.
    pub(super) fn due(&self) -> Option<Time> {
        let (_, first) = self.runs.range(self.reported..).next()?;
        self.report_at(first)
    }

    /// Returns the next report that is due.
    pub(super) fn poll(&mut self, now: Time) -> Option<Overdue> {
        let (number, first) = self.runs.range(self.reported..).next()?;
        let overdue = self.overdue(first, now)?;
        self.reported = number + 1;
        Some(overdue)
    }

    /// All runs that are overdue at `now`, reported or not, oldest first.
    pub(super) fn overdue_at(&self, now: Time) -> impl Iterator<Item = Overdue> {
        self.runs.values().map_while(move |run| self.overdue(run, now))
    }

    fn report_at(&self, run: &Started) -> Option<Time> {
        Some(run.at + self.deadline? + self.grace)
    }

    fn overdue(&self, run: &Started, now: Time) -> Option<Overdue> {
        if self.report_at(run)? > now {
            return None;
        }
        let Started { key, attempt, at } = run;
        Some(Overdue { key: key.clone(), attempt: *attempt, started: *at, deadline: self.deadline?, at: now })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::{Controller, ControllerConfig, Run, Verdict};
    use crate::queue::Limiter;
    use crate::rng::Rng;
    use std::collections::BTreeSet;
    use std::string::ToString;
    use std::vec::Vec;

    const DEADLINE: Duration = Duration::from_secs(30);

    fn key(name: impl ToString) -> Key {
        Key::new("ns", &name.to_string())
    }

    fn open(config: ControllerConfig) -> Controller {
        let mut controller = Controller::new(config);
        controller.open();
        controller
    }

    fn secs(secs: u64) -> Time {
        Time::from_millis(1_000 * secs)
    }

    #[test]
    fn cancelled_run_is_retried_with_backoff() {
        let mut controller = open(ControllerConfig::new(1).reconcile_deadline(DEADLINE).cuts_short());
        let mut now = Time::ZERO;
        controller.enqueue(now, key("a"));
        for (attempt, wait) in [(1, Limiter::BASE), (2, 2 * Limiter::BASE), (3, 4 * Limiter::BASE)] {
            let run = controller.next(now).expect("it is due");
            assert_eq!(run.deadline(), Some(now + DEADLINE));
            now = now + DEADLINE;
            assert_eq!(controller.overdue(now), None, "cancellation precedes the report");
            let finished = controller.cut_short(now, run);
            assert_eq!((finished.attempt, finished.due), (attempt, Some(now + wait)));
            now = now + wait;
        }
        let run = controller.next(now).expect("the key survives its deadline");
        let finished = controller.cut_short(now + DEADLINE, run);
        assert_eq!(
            finished.to_string(),
            "ns/a: attempt 4 was cancelled at its deadline of 30s (add timeouts to the reconciler's calls, or raise the \
             deadline); retrying in 40ms"
        );
        assert_eq!((controller.counts().cut_short, controller.counts().overdue), (4, 0));
        controller.check();
    }

    #[test]
    fn uncancellable_run_is_reported_once_and_keeps_its_key() {
        let mut controller = open(ControllerConfig::new(1).workers(2).reconcile_deadline(DEADLINE));
        controller.enqueue(Time::ZERO, key("hangs"));
        let hangs = controller.next(Time::ZERO).unwrap();
        assert_eq!(controller.next_deadline().unwrap().at, secs(30));
        assert_eq!((controller.overdue(secs(29)), controller.stuck(secs(29)).count()), (None, 0));

        let reported = controller.overdue(secs(30)).expect("its deadline is over");
        assert_eq!((reported.started, reported.running()), (Time::ZERO, DEADLINE));
        assert_eq!(
            reported.to_string(),
            "ns/hangs: attempt 1 has been running for 30s, past its deadline of 30s; it blocks its key and its worker \
             until it returns: add timeouts to the reconciler's calls, or raise the deadline"
        );
        assert_eq!((controller.overdue(secs(90)), controller.next_deadline()), (None, None), "once");

        controller.enqueue(secs(91), key("hangs"));
        controller.enqueue(secs(91), key("other"));
        let other = controller.next(secs(91)).expect("the other worker continues");
        assert_eq!(other.key(), &key("other"));
        controller.finished(secs(91), other, Verdict::Done);
        assert!(controller.next(secs(91)).is_none(), "the key is still running");
        let stuck: Vec<_> = controller.stuck(secs(92)).map(|run| (run.key.clone(), run.running())).collect();
        assert_eq!(stuck, [(key("hangs"), Duration::from_secs(92))]);

        controller.finished(secs(93), hangs, Verdict::Done);
        assert_eq!(controller.stuck(secs(93)).count(), 0);
        let again = controller.next(secs(93)).expect("the key was enqueued during its run");
        controller.finished(secs(93), again, Verdict::Done);
        assert_eq!((controller.counts().overdue, controller.counts().done), (1, 3));
        controller.check();
    }

    #[test]
    fn missed_cancellation_is_reported_after_one_second() {
        let mut controller = open(ControllerConfig::new(1).reconcile_deadline(DEADLINE).cuts_short());
        controller.enqueue(Time::ZERO, key("never yields"));
        let run = controller.next(Time::ZERO).unwrap();
        assert_eq!(controller.next_deadline().unwrap().at, secs(31));
        assert_eq!(controller.overdue(secs(30)), None);
        assert_eq!(controller.overdue(secs(31)).map(|reported| reported.running()), Some(Duration::from_secs(31)));
        // The run succeeds, although late.
        controller.finished(secs(40), run, Verdict::Done);
        assert!(controller.is_idle() && controller.next_deadline().is_none());
    }

    #[test]
    fn stopping_controller_still_reports_overdue_runs() {
        let mut controller = open(ControllerConfig::new(1).reconcile_deadline(DEADLINE));
        controller.enqueue(Time::ZERO, key("a"));
        let run = controller.next(Time::ZERO).unwrap();
        controller.stop();
        assert_eq!(controller.next_deadline().unwrap().at, secs(30));
        assert!(controller.overdue(secs(30)).is_some() && !controller.is_stopped());
        controller.finished(secs(31), run, Verdict::Done);
        assert!(controller.is_stopped() && controller.next_deadline().is_none());
    }

    #[test]
    fn absent_or_zero_deadline_reports_nothing() {
        for config in [ControllerConfig::new(1), ControllerConfig::new(1).reconcile_deadline(Duration::ZERO)] {
            let mut controller = open(config);
            controller.enqueue(Time::ZERO, key("a"));
            let run = controller.next(Time::ZERO).unwrap();
            assert_eq!((run.deadline(), controller.next_deadline()), (None, None));
            assert_eq!((controller.overdue(secs(1 << 30)), controller.stuck(secs(1 << 30)).count()), (None, 0));
            controller.finished(secs(1 << 30), run, Verdict::Done);
            controller.check();
        }
    }

    #[test]
    #[should_panic(expected = "Controller::cut_short requires a reconcile deadline")]
    fn cut_short_without_deadline_panics() {
        let mut controller = open(ControllerConfig::new(1));
        controller.enqueue(Time::ZERO, key("a"));
        let run = controller.next(Time::ZERO).unwrap();
        controller.cut_short(secs(30), run);
    }

    /// Runs randomly hang, are cancelled or finish. No key runs twice concurrently or is lost, and a driver that wakes
    /// at every deadline gets one report for each overdue run.
    #[test]
    fn random_runs_are_reported_once_and_keys_are_neither_lost_nor_doubled() {
        let deadline = Duration::from_millis(40);
        for seed in 0..300 {
            let mut rng = Rng::new(seed);
            let workers = 1 + rng.below(4) as usize;
            let cuts = rng.below(2) == 0;
            let mut config = ControllerConfig::new(seed).workers(workers).reconcile_deadline(deadline);
            config.cuts_short = cuts;
            let due = deadline + if cuts { CANCELLATION_GRACE } else { Duration::ZERO };
            let mut controller = open(config);
            let mut now = Time::ZERO;
            let mut runs = Vec::<(Run, Time)>::new();
            let mut wanted = BTreeSet::<Key>::new();
            let mut reported = BTreeSet::<(Key, Time)>::new();
            let mut want_reported = BTreeSet::<(Key, Time)>::new();
            for _ in 0..400 {
                match rng.below(5) {
                    0 => {
                        let key = key(rng.below(6));
                        wanted.insert(key.clone());
                        controller.enqueue(now, key);
                    }
                    1 => {
                        let step = now + rng.span(Duration::from_millis(if cuts { 600 } else { 30 }));
                        now = controller.next_deadline().map_or(step, |deadline| deadline.at.min(step));
                    }
                    2 => {
                        if let Some(run) = controller.next(now) {
                            assert!(
                                runs.iter().all(|(other, _)| other.key() != run.key()),
                                "seed {seed}: key runs twice concurrently"
                            );
                            assert_eq!(run.deadline(), Some(now + deadline));
                            wanted.remove(run.key());
                            runs.push((run, now));
                        }
                    }
                    _ if runs.is_empty() => {}
                    _ => {
                        let at = rng.below(runs.len() as u64) as usize;
                        if rng.below(3) == 0 {
                            continue; // it hangs
                        }
                        let (run, _) = runs.swap_remove(at);
                        let over = run.deadline().is_some_and(|deadline| deadline <= now);
                        if cuts && over {
                            wanted.insert(run.key().clone());
                            let finished = controller.cut_short(now, run);
                            assert!(finished.due.is_some(), "seed {seed}: it is retried");
                        } else {
                            controller.finished(now, run, Verdict::Done);
                        }
                    }
                }
                for (run, started) in &runs {
                    if now.since(*started) >= due {
                        want_reported.insert((run.key().clone(), *started));
                    }
                }
                while let Some(overdue) = controller.overdue(now) {
                    assert_eq!(overdue.at, overdue.started + due, "seed {seed}: at its deadline");
                    assert!(reported.insert((overdue.key.clone(), overdue.started)), "seed {seed}: reported twice");
                }
                assert_eq!(reported, want_reported, "seed {seed}");
                let stuck: BTreeSet<_> = controller.stuck(now).map(|run| (run.key, run.started)).collect();
                let running = runs.iter().map(|(run, started)| (run.key().clone(), *started));
                assert_eq!(stuck, running.filter(|run| reported.contains(run)).collect(), "seed {seed}");
                controller.check();
            }
            // From here on, every run finishes immediately.
            for (run, _) in runs.drain(..) {
                controller.finished(now, run, Verdict::Done);
            }
            for _ in 0..100 {
                while let Some(run) = controller.next(now) {
                    wanted.remove(run.key());
                    controller.finished(now, run, Verdict::Done);
                }
                let Some(deadline) = controller.next_deadline() else { break };
                now = deadline.at;
            }
            assert_eq!((wanted, controller.is_idle()), (BTreeSet::new(), true), "seed {seed}: a key was lost");
            assert_eq!(controller.counts().overdue, reported.len() as u64);
        }
    }
}
