//! [`RestoreCheck`]: decides when to check that a silent watch is not on a server that was restored from a backup.
//!
//! A restored server accepts a watch from a version in its future, and stays silent. The check is a *probe*: the
//! reflector cancels the watch, and requests the server's newest version with a list of one object.
//!
//! A probe is due when one of these happens first:
//!
//! - The *quiet period* ends: the server has not shown its version for 10 minutes, by default.
//! - One backoff step has passed since a failed probe. The watch runs meanwhile, so that a server that refuses only
//!   lists still delivers its events.
//! - A watch has opened after a failure that a restore causes. [`RestoreCheck::watch_opened`] has the delays.
//!
//! An event, a bookmark, a complete list or a successful probe shows the server's version, and resets all three.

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

/// How long the first watch after a shorter failure may be silent before a probe. Busy watches then need none.
const SILENCE_AFTER_FAILURE: Duration = Duration::from_secs(15);

/// How long a probe is postponed. A healthy watch gets a bookmark sooner, and then needs none.
const POSTPONED_FOR: Duration = Duration::from_secs(70);

#[derive(Default)]
pub(super) struct RestoreCheck {
    /// The start of the quiet period. It is moved forward by any time in which the driver did not run, the body was
    /// paused or no watch could be opened.
    quiet_since: Time,
    /// When the first of the consecutive watches that failed to open was sent.
    unopened_since: Option<Time>,
    after_failure: AfterFailure,
    /// A watch has got a 5xx or no response in this quiet period.
    had_outage: bool,
    /// Set while the last full probe has not returned the server's version, and nothing else has shown it.
    retry: Option<ProbeRetry>,
    /// Limits how many informers of a server probe at once after a failure.
    budget: Option<Arc<dyn SharedProbeBudget>>,
    /// Probes carry the informer's selectors, because one without them was forbidden.
    needs_selectors: bool,
}

/// The probe that follows a failed watch. Its time is fixed only when the next watch opens.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum AfterFailure {
    /// No failure that needs a probe has occurred since the server last showed its version.
    #[default]
    NoProbe,
    /// The server was down. The length of that outage decides when the probe is due.
    Outage,
    /// A watch has timed out or broken. The probe is due this long after the next watch opens.
    Delay(Duration),
    /// A brief probe has failed. The next is due [`POSTPONED_FOR`] after the next watch opens, however late that is.
    Postponed,
    /// A watch has opened since, and the probe is due at this time, even if that watch ends first.
    DueAt(Time, Attempt),
}

/// How hard a probe tries. The watch is closed meanwhile, and a new one waits a minute for its first bookmark. A busy
/// kind keeps only 75 s of history, so a slow probe can let the cursor expire.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The probe has the timeouts of a list, and is repeated with backoff.
    Full,
    /// For a failed watch without a sign of an outage. The probe has a short timeout. If it fails, the watch resumes at
    /// once, and the next probe is [postponed](POSTPONED_FOR).
    Brief,
}

/// The next attempt after probes that did not return the server's version.
#[derive(Clone, Copy)]
struct ProbeRetry {
    at: Time,
    /// The backoff step that led to `at`. The reflector's own backoff cannot be used, because an open watch resets it.
    step: Duration,
}

impl RestoreCheck {
    /// Restarts the period after which a silent watch is probed, and cancels any earlier probe.
    pub(super) fn restart_quiet_period(&mut self, now: Time) {
        self.quiet_since = now;
        self.unopened_since = None;
        self.after_failure = AfterFailure::NoProbe;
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

    /// Records that a watch has got a 5xx, or no response because its connection failed before the headers.
    pub(super) fn server_failed(&mut self) {
        self.after_failure = AfterFailure::Outage;
        self.had_outage = true;
    }

    /// Records that a watch has timed out. The server may be overloaded, so it gets no immediate probe.
    pub(super) fn server_timed_out(&mut self) {
        self.after_failure = AfterFailure::Delay(SILENCE_AFTER_FAILURE);
    }

    /// Records that an open watch broke after `silence`. A known idle timeout of a proxy is not reported here.
    pub(super) fn watch_broke(&mut self, silence: Duration) {
        // A long silence suggests such a timeout, which is known only once a second watch has broken in the same way.
        // A probe replaces that watch, and so delays its break. After a late probe, the cursor could expire first.
        let delay = if silence >= SILENCE_AFTER_FAILURE { Duration::ZERO } else { SILENCE_AFTER_FAILURE };
        self.after_failure = AfterFailure::Delay(delay);
    }

    /// Schedules the probe after a failure. `header_delay` is how long the new watch has waited for its headers.
    ///
    /// | The last failure | The probe is due |
    /// |---|---|
    /// | Any below, if `header_delay` is 5 s or more | At once |
    /// | A 5xx or no response, and no watch has opened for 5 s or more | At once |
    /// | A 5xx or no response, in a shorter outage | After 15 s |
    /// | A watch request has timed out | After 15 s |
    /// | An open watch broke after 15 s of silence or more | At once |
    /// | An open watch broke sooner | After 15 s |
    ///
    /// Even then, [`probe_at`](Self::probe_at) gives the watch 1 s by default, and [`try_start`](Self::try_start) may
    /// postpone the probe.
    pub(super) fn watch_opened(&mut self, now: Time, header_delay: Duration) {
        let attempt = self.attempt_after_failure(header_delay);
        let probe_in = |delay| AfterFailure::DueAt(now + delay, attempt);
        let was_long_outage = self.unopened_since.is_some_and(|since| now.since(since) >= LONG_OUTAGE);
        // A proxy that retries can hold a request for the whole outage.
        let may_hide_outage = header_delay >= LONG_OUTAGE;
        self.after_failure = match self.after_failure {
            AfterFailure::Outage if was_long_outage || may_hide_outage => probe_in(Duration::ZERO),
            AfterFailure::Outage => probe_in(SILENCE_AFTER_FAILURE),
            AfterFailure::Delay(_) if may_hide_outage => probe_in(Duration::ZERO),
            AfterFailure::Delay(delay) => probe_in(delay),
            AfterFailure::Postponed => AfterFailure::DueAt(now + POSTPONED_FOR, Attempt::Full),
            // Late headers without a failure are only a busy server.
            AfterFailure::NoProbe | AfterFailure::DueAt(..) => self.after_failure,
        };
        if let Some(since) = self.unopened_since.take() {
            self.exclude_from_quiet_period(now, since);
        }
    }

    fn attempt_after_failure(&self, header_delay: Duration) -> Attempt {
        let suggests_outage = self.had_outage || header_delay >= LATE_HEADERS || self.retry.is_some();
        if suggests_outage { Attempt::Full } else { Attempt::Brief }
    }

    /// Returns when to replace a silent watch that opened at `opened_at` with a probe.
    pub(super) fn probe_at(&self, tuning: &Tuning, opened_at: Time) -> Time {
        let mut due = self.quiet_since + tuning.version_probe;
        if tuning.probes_versions() {
            if let AfterFailure::DueAt(at, _) = self.after_failure {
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
        self.after_failure != AfterFailure::NoProbe || self.retry.is_some()
    }

    /// Returns how to send a probe that is due, or `None` if it is postponed because other informers have used up the
    /// budget. The budget applies only to the probe after a failed watch.
    pub(super) fn try_start(&mut self, now: Time, cursor: &Version) -> Option<Attempt> {
        let attempt = match self.after_failure {
            AfterFailure::DueAt(at, attempt) if at <= now => attempt,
            // The probe is due for another reason: the end of the quiet period, or a retry.
            AfterFailure::DueAt(..)
            | AfterFailure::NoProbe
            | AfterFailure::Outage
            | AfterFailure::Delay(_)
            | AfterFailure::Postponed => return Some(Attempt::Full),
        };
        if self.budget.as_ref().is_none_or(|budget| budget.try_start(now, cursor)) {
            return Some(attempt);
        }
        self.after_failure = AfterFailure::DueAt(now + POSTPONED_FOR, Attempt::Full);
        None
    }

    pub(super) fn brief_probe_failed(&mut self) {
        self.after_failure = AfterFailure::Postponed;
    }

    /// Schedules the next attempt for one backoff step, plus jitter, after `watch_at`, when the watch resumes. The step
    /// doubles with each failure, up to `max_step`.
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
