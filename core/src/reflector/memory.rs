//! [`Memory`]: the reflector's data that outlives a state.

use super::catch_up::CatchUp;
use super::checking::Presence;
use super::failure::Repeats;
use super::health::Record;
use super::idle_timeout::IdleTimeout;
use crate::time::{Duration, Time};

/// What the reflector has learned from earlier requests.
pub(super) struct Memory {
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
    pub(super) idle_timeout: IdleTimeout,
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
            short_watches: 0,
            internal_errors: 0,
            unbookmarked: 0,
            was_silent: false,
            fresh_connection: false,
            refresh_credentials: false,
            last_sent: Time::ZERO,
            idle_timeout: IdleTimeout::default(),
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
}
