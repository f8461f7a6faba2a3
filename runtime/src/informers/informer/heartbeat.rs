//! [`Heartbeat`]: shows that a factory's drivers are not being run.
//!
//! A runtime that is not driven runs no code of ours, so the reader of the health has to notice. The factory's
//! [timekeeper](super::wakeups) wakes every [`WALL_CLOCK_EVERY`] anyway, even if it is idle or paused by backpressure. If
//! it sleeps much longer, nothing runs its timer, and so nothing reads the factory's watches either.

use super::driver::WALL_CLOCK_EVERY;
use super::status::NEVER;
use crate::base::sync::atomic::{AtomicU64, Ordering};
use informer_core::time::{Duration, Time};

/// How late a busy runtime may run the timer.
const MAX_DELAY: Duration = Duration::from_secs(5);

/// Since when the timekeeper sleeps, in nanoseconds of the drivers' clock.
pub(crate) struct Heartbeat(AtomicU64);

impl Default for Heartbeat {
    fn default() -> Self {
        Heartbeat(AtomicU64::new(NEVER))
    }
}

impl Heartbeat {
    /// Records that the timekeeper works. A long step of its own does not keep the other drivers from running.
    pub(super) fn wake_up(&self) {
        self.0.store(NEVER, Ordering::Relaxed);
    }

    pub(super) fn fall_asleep(&self, now: Time) {
        self.0.store(now.as_nanos(), Ordering::Relaxed);
    }

    /// When the timekeeper last ran, if its timer is overdue.
    pub(super) fn stalled_since(&self, now: Time) -> Option<Time> {
        let nanos = self.0.load(Ordering::Relaxed);
        let asleep_since = (nanos != NEVER).then(|| Time::from_nanos(nanos))?;
        (now > asleep_since + WALL_CLOCK_EVERY + MAX_DELAY).then_some(asleep_since)
    }
}
