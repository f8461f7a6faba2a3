//! [`WallClock`]: the time of day, which the reflector needs to read a `Retry-After` date and to notice a suspend.

use crate::time::{Duration, Time};

/// The driver's last reading of the wall clock, if it has passed one.
#[derive(Default)]
pub(super) struct WallClock(Option<Reading>);

#[derive(Clone, Copy)]
struct Reading {
    /// The time since the Unix epoch.
    unix: Duration,
    /// The monotonic time of the reading.
    at: Time,
}

impl WallClock {
    /// The time since the Unix epoch at `now`, if it is known.
    pub(super) fn unix(&self, now: Time) -> Option<Duration> {
        self.0.map(|reading| reading.unix.saturating_add(now.since(reading.at)))
    }

    /// Records a reading, and returns how much the wall clock has gained on the monotonic clock since the last one.
    /// That is zero after a backward jump, and `None` for the first reading.
    pub(super) fn set(&mut self, now: Time, unix: Duration) -> Option<Duration> {
        let expected = self.unix(now);
        self.0 = Some(Reading { unix, at: now });
        expected.map(|expected| unix.saturating_sub(expected))
    }
}
