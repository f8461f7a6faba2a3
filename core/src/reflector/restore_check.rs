//! [`RestoreCheck`]: decides when a silent watch gives way to a version probe, which [`probing`](super::probing) sends.
//!
//! A restored server accepts a watch from its future, and stays silent. A probe is due at the first of three times:
//!
//! - the end of the quiet period, 10 minutes by default after the server last showed its version;
//! - soon after a watch opens that follows a broken connection or a 5xx, because a restore causes those;
//! - one backoff step after a failed probe. The watch runs between the attempts, so that a server that refuses only
//!   lists still delivers its events.
//!
//! An event, a bookmark, a complete list or a successful probe shows the server's version, and resets all three.
//!
//! A probe cancels the watch, which restarts the minute until its first bookmark, and a busy kind keeps only 75 s of
//! history. So a break without an outage gets one brief attempt. If that fails, the watch resumes at once and has time
//! for a bookmark.

use super::opening::LATE_HEADERS;
use super::probe_budget::SharedProbeBudget;
use super::tuning::Tuning;
use crate::object::Version;
use crate::rng::Rng;
use crate::time::{Duration, Time};
use alloc::sync::Arc;

/// An outage that is long enough for a restore. Its probe is due at once, because a restored server must be probed
/// before new writes take it past our version again.
const LONG_OUTAGE: Duration = Duration::from_secs(5);

/// How long the first watch after a shorter outage may be silent before a probe. Busy watches then need none.
const SILENCE_AFTER_OUTAGE: Duration = Duration::from_secs(15);

/// How long a probe is postponed. A healthy watch gets a bookmark sooner, and then needs none.
const POSTPONED_FOR: Duration = Duration::from_secs(70);

/// When and how the next version probe is sent.
#[derive(Default)]
pub(super) struct RestoreCheck {
    /// The start of the quiet period. It is moved forward by any time in which the driver did not run, the body was
    /// paused or no watch could be opened.
    quiet_since: Time,
    /// When the first of the consecutive watches that failed to open was sent.
    unopened_since: Option<Time>,
    schedule: Schedule,
    /// `schedule` follows a 5xx or a missing response, and not only broken watches.
    had_outage: bool,
    /// Set while the last probe has not returned the server's version, and nothing else has shown it.
    retry: Option<ProbeRetry>,
    budget: Option<Arc<dyn SharedProbeBudget>>,
    /// Probes carry the selectors, because one without them was forbidden.
    needs_selectors: bool,
}

/// Whether a probe must show that the server still has our version. A restore causes a broken connection or a 5xx.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Schedule {
    /// There was no such failure since the server last showed its version.
    #[default]
    Unneeded,
    /// The server was down. The length of that outage decides when the probe is due.
    AfterOutage,
    /// The probe is due this long after the next watch opens.
    AfterOpening(Duration),
    /// A brief probe has failed. The next is due [`POSTPONED_FOR`] after the next watch opens, however late that is.
    Postponed,
    /// A watch has opened since, and the probe is due at this time, even if that watch ends first.
    At(Time, Attempt),
}

/// How long a probe may take, and what follows its failure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// It has the timeouts of a list, and is repeated with backoff.
    Full,
    /// It has a short timeout, and is postponed if it fails.
    Brief,
}

/// The next attempt after probes that did not return the server's version.
#[derive(Clone, Copy)]
struct ProbeRetry {
    at: Time,
    /// The backoff step that led to `at`. The reflector's own backoff cannot be used, because an open watch resets it.
    step: Duration,
}

/// What the watches have shown.
impl RestoreCheck {
    /// Restarts the period after which a silent watch is probed, and cancels any earlier probe.
    pub(super) fn restart_quiet_period(&mut self, now: Time) {
        self.quiet_since = now;
        self.unopened_since = None;
        self.schedule = Schedule::Unneeded;
        self.had_outage = false;
        self.retry = None;
    }

    /// Excludes the time since `from`, in which no event could have been received, from the quiet period.
    pub(super) fn exclude_from_quiet_period(&mut self, now: Time, from: Time) {
        self.quiet_since = self.quiet_since + now.since(self.quiet_since.max(from));
    }

    /// True if a watch has failed to open in this quiet period, and none has opened since.
    pub(super) fn awaits_open_watch(&self) -> bool {
        self.unopened_since.is_some()
    }

    pub(super) fn watch_failed_to_open(&mut self, sent_at: Time) {
        self.unopened_since.get_or_insert(sent_at);
    }

    /// Records that a watch has got a 5xx, or no response.
    pub(super) fn server_failed(&mut self) {
        self.schedule = Schedule::AfterOutage;
        self.had_outage = true;
    }

    /// Records that a watch has timed out. The server may be overloaded, so it gets no immediate probe.
    pub(super) fn server_timed_out(&mut self) {
        self.schedule = Schedule::AfterOpening(SILENCE_AFTER_OUTAGE);
    }

    /// Records that an open watch broke after `silence`.
    pub(super) fn watch_broke(&mut self, silence: Duration) {
        // A probe replaces the watch, so a late one would delay the second break that shows an idle timeout. The server
        // may keep only 75 s of history.
        let delay = if silence >= SILENCE_AFTER_OUTAGE { Duration::ZERO } else { SILENCE_AFTER_OUTAGE };
        self.schedule = Schedule::AfterOpening(delay);
    }

    /// Schedules the probe, if one is needed, for a watch whose headers have arrived after `held_for`.
    pub(super) fn watch_opened(&mut self, now: Time, held_for: Duration) {
        let was_long_outage = self.unopened_since.is_some_and(|since| now.since(since) >= LONG_OUTAGE);
        let is_lone_break = !self.had_outage && held_for < LATE_HEADERS && self.retry.is_none();
        let attempt = if is_lone_break { Attempt::Brief } else { Attempt::Full };
        self.schedule = match self.schedule {
            // A proxy that retries can hold a request for the whole outage. Late headers alone are only a busy server.
            Schedule::AfterOutage | Schedule::AfterOpening(_) if held_for >= LONG_OUTAGE => Schedule::At(now, attempt),
            Schedule::AfterOutage if was_long_outage => Schedule::At(now, attempt),
            Schedule::AfterOutage => Schedule::At(now + SILENCE_AFTER_OUTAGE, attempt),
            Schedule::AfterOpening(delay) => Schedule::At(now + delay, attempt),
            Schedule::Postponed => Schedule::At(now + POSTPONED_FOR, Attempt::Full),
            unchanged @ (Schedule::Unneeded | Schedule::At(..)) => unchanged,
        };

        if let Some(since) = self.unopened_since.take() {
            self.exclude_from_quiet_period(now, since);
        }
    }
}

/// The probe.
impl RestoreCheck {
    /// Returns when to replace a silent watch that opened at `opened_at` with a probe.
    pub(super) fn probe_at(&self, tuning: &Tuning, opened_at: Time) -> Time {
        let mut due = self.quiet_since + tuning.version_probe;
        if tuning.probes_versions() {
            if let Schedule::At(at, _) = self.schedule {
                due = due.min(at);
            }
            if let Some(retry) = self.retry {
                due = due.min(retry.at);
            }
        }
        // Pending events directly follow the response headers, so a new watch first gets some time for them.
        due.max(opened_at + tuning.short_watch)
    }

    /// True if the next probe follows a failed watch or probe, and not only a long silence.
    pub(super) fn follows_failure(&self) -> bool {
        self.schedule != Schedule::Unneeded || self.retry.is_some()
    }

    /// Returns how to send a probe that is due. Postpones it and returns `None` if it follows a failed watch, and
    /// other informers have used up the budget.
    pub(super) fn try_start(&mut self, now: Time, cursor: &Version) -> Option<Attempt> {
        let Some(attempt) = self.scheduled_attempt(now) else { return Some(Attempt::Full) };
        if self.budget.as_ref().is_none_or(|budget| budget.try_start(now, cursor)) {
            return Some(attempt);
        }
        self.schedule = Schedule::At(now + POSTPONED_FOR, Attempt::Full);
        None
    }

    fn scheduled_attempt(&self, now: Time) -> Option<Attempt> {
        let Schedule::At(at, attempt) = self.schedule else { return None };
        (at <= now).then_some(attempt)
    }

    pub(super) fn brief_probe_failed(&mut self) {
        self.schedule = Schedule::Postponed;
    }

    /// Schedules the next attempt for one backoff step after `watch_at`, when the watch resumes.
    pub(super) fn full_probe_failed(
        &mut self,
        now: Time,
        watch_at: Time,
        max_step: Duration,
        tuning: &Tuning,
        rng: &mut Rng,
    ) {
        let step = self.retry.map_or(tuning.backoff, |retry| retry.step.saturating_mul(2)).min(max_step);
        self.restart_quiet_period(now);
        self.retry = Some(ProbeRetry { at: watch_at + step + rng.span(step), step });
    }

    pub(super) fn share_budget(&mut self, budget: Arc<dyn SharedProbeBudget>) {
        self.budget = Some(budget);
    }

    pub(super) fn needs_selectors(&self) -> bool {
        self.needs_selectors
    }

    pub(super) fn require_selectors(&mut self) {
        self.needs_selectors = true;
    }
}
