//! [`CleanupTime`]: how much of its deadline a cleanup has used.
//!
//! Slow reconciles of other parents keep a parent in the queue. If that used up the deadline, healthy cleanups would be
//! abandoned for lack of attempts. So each wait for a worker extends the deadline.

use informer_core::time::{Duration, Time};

/// The attempts of this process to clean up after one parent.
#[derive(Default)]
pub(super) struct CleanupTime {
    /// The start of the first attempt, plus the extensions since then.
    tried_since: Option<Time>,
    last_active: Time,
    extension: Duration,
}

impl CleanupTime {
    /// An attempt begins or ends. Returns the time since the first one began, without the extensions.
    pub(super) fn mark_active(&mut self, now: Time) -> Duration {
        self.last_active = now;
        now.since(*self.tried_since.get_or_insert(now))
    }

    /// Extends the deadline when a worker takes the parent, which has waited for one since `waiting_since`.
    pub(super) fn left_queue(&mut self, now: Time, waiting_since: Time) {
        // An event can have queued the parent while the last attempt still ran.
        let waited = now.since(waiting_since.max(self.last_active));
        self.extension += waited;
        self.tried_since = self.tried_since.map(|since| since + waited);
    }

    /// How much later the deadline is.
    pub(super) fn extension(&self) -> Duration {
        self.extension
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes an attempt of 10 ms after a wait. Returns how long the cleanup has been tried, and the extension.
    fn attempt(time: &mut CleanupTime, queued: u64, started: u64) -> [u128; 2] {
        time.left_queue(Time::from_millis(started), Time::from_millis(queued));
        time.mark_active(Time::from_millis(started));
        let tried_for = time.mark_active(Time::from_millis(started + 10));
        [tried_for.as_millis(), time.extension().as_millis()]
    }

    #[test]
    fn waits_for_a_worker_extend_the_deadline_but_attempts_and_delays_do_not() {
        let mut time = CleanupTime::default();
        assert_eq!(attempt(&mut time, 20, 100), [10, 80]);
        // The retry is due after 5 ms.
        assert_eq!(attempt(&mut time, 115, 200), [25, 165]);
        // A child has changed during the second attempt.
        assert_eq!(attempt(&mut time, 201, 300), [35, 255]);
    }
}
