//! [`Memory`]: the reflector's data that outlives a state.

use super::catch_up::CatchUp;
use super::checking::Presence;
use super::failure::Repeats;
use super::health::Record;
use super::idle_timeout::IdleTimeout;
use super::probe_budget::SharedProbeBudget;
use super::probing::{ProbeRetry, RestoreCheck};
use crate::time::{Duration, Time};
use alloc::sync::Arc;

/// What the reflector has learned from earlier requests.
pub(super) struct Memory {
    /// Version probes carry the selectors, because one without them was forbidden.
    pub(super) probe_with_selectors: bool,
    /// Consecutive watches that ended immediately without an event.
    pub(super) short_watches: u32,
    /// Consecutive watches that failed with 5xx.
    pub(super) internal_errors: u32,
    /// Watches that timed out in silence since the last bookmark, not counting the one that delivered it.
    pub(super) unbookmarked: u32,
    /// The previous watch timed out in silence.
    pub(super) was_silent: bool,
    /// The next request must use a new connection.
    pub(super) fresh_connection: bool,
    /// The next request must refresh its credentials.
    pub(super) refresh_credentials: bool,
    pub(super) last_sent: Time,
    /// The start of the quiet period that leads to a version probe: the last event, bookmark, complete list or probe.
    /// It is moved forward by any time in which the driver did not run, the body was paused or no watch could be opened.
    pub(super) quiet_since: Time,
    /// When the first of the consecutive watches that failed to open was sent.
    pub(super) unopened_since: Option<Time>,
    pub(super) restore_check: RestoreCheck,
    /// `restore_check` follows a 5xx or a missing response, and not only broken watches.
    pub(super) had_outage: bool,
    pub(super) probe_budget: Option<Arc<dyn SharedProbeBudget>>,
    pub(super) idle_timeout: IdleTimeout,
    /// Set while the last probe has not returned the server's version, and nothing else has shown it.
    pub(super) probe_retry: Option<ProbeRetry>,
    pub(super) wall: Option<WallClock>,
    pub(super) repeats: Repeats,
    pub(super) record: Record,
    pub(super) catch_up: CatchUp,
    pub(super) presence: Presence,
}

/// The last reading of the wall clock.
#[derive(Clone, Copy)]
pub(super) struct WallClock {
    /// The time since the Unix epoch.
    pub(super) unix: Duration,
    /// The monotonic time of the reading.
    pub(super) at: Time,
}

impl Memory {
    pub(super) fn new() -> Self {
        Memory {
            probe_with_selectors: false,
            short_watches: 0,
            internal_errors: 0,
            unbookmarked: 0,
            was_silent: false,
            fresh_connection: false,
            refresh_credentials: false,
            last_sent: Time::ZERO,
            quiet_since: Time::ZERO,
            unopened_since: None,
            restore_check: RestoreCheck::Unneeded,
            had_outage: false,
            probe_budget: None,
            idle_timeout: IdleTimeout::default(),
            probe_retry: None,
            wall: None,
            repeats: Repeats::default(),
            record: Record::default(),
            catch_up: CatchUp::default(),
            presence: Presence::default(),
        }
    }

    /// Returns the wall clock at `now`, if it is known.
    pub(super) fn unix(&self, now: Time) -> Option<Duration> {
        self.wall.map(|wall| wall.unix.saturating_add(now.since(wall.at)))
    }

    /// Restarts the period after which a silent watch is probed.
    pub(super) fn restart_quiet_period(&mut self, now: Time) {
        self.quiet_since = now;
        self.unopened_since = None;
        self.restore_check = RestoreCheck::Unneeded;
        self.had_outage = false;
        self.probe_retry = None;
    }

    /// Excludes the time since `from`, in which no event could have been received, from the quiet period.
    pub(super) fn exclude_from_quiet_period(&mut self, now: Time, from: Time) {
        self.quiet_since = self.quiet_since + now.since(self.quiet_since.max(from));
    }
}
