//! [`CleanupTime`]: how much of its deadline a cleanup has used.
//!
//! Behind a slow API server, the default limits keep parents in the queue. If that used up the deadline, healthy
//! cleanups would be abandoned for lack of attempts. So the waits that these limits cause extend the deadline:
//!
//! - A retry that a slow failure has sent to the backlog gets its whole wait.
//! - Any other attempt gets at most the time in which the server was slow since the last attempt began. For the first
//!   attempt, that is since the controller's start.

use crate::controller::concurrency::QueueWait;
use crate::time::{Duration, Time};

/// The attempts of this process to clean up after one parent.
#[derive(Default)]
pub(super) struct CleanupTime {
    /// The start of the first attempt, plus the extensions since then.
    tried_since: Option<Time>,
    last_active: Time,
    extension: Duration,
    /// The running total [`QueueWait::server_slow_for`], as it was when the last attempt began.
    server_slow_for: Duration,
}

impl CleanupTime {
    /// An attempt begins or ends. Returns the time since the first one began, without the extensions.
    pub(super) fn mark_active(&mut self, now: Time) -> Duration {
        self.last_active = now;
        now.since(*self.tried_since.get_or_insert(now))
    }

    /// Extends the deadline when a worker takes the parent.
    ///
    /// For example, the parent has waited for 8 s, and since the last attempt began, the total of the server's slow
    /// time has grown from 10 s to 13 s. The extension is 3 s, or all 8 s if the parent was in the backlog.
    pub(super) fn left_queue(&mut self, wait: QueueWait) {
        // An event can have queued the parent while the last attempt still ran.
        let waited = wait.until.since(wait.from.max(self.last_active));
        let slow_since_last_attempt = wait.server_slow_for.saturating_sub(self.server_slow_for);
        let extension = if wait.was_demoted { waited } else { waited.min(slow_since_last_attempt) };

        self.extension += extension;
        self.tried_since = self.tried_since.map(|since| since + extension);
        self.server_slow_for = wait.server_slow_for;
    }

    /// How much later the deadline is.
    pub(super) fn extension(&self) -> Duration {
        self.extension
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(from: u64, until: u64, server_slow_for: u64) -> QueueWait {
        let server_slow_for = Duration::from_millis(server_slow_for);
        QueueWait {
            from: Time::from_millis(from),
            until: Time::from_millis(until),
            was_demoted: false,
            server_slow_for,
        }
    }

    /// Makes an attempt of 10 ms. Returns how long the cleanup has been tried, and the extension.
    fn attempt(time: &mut CleanupTime, wait: QueueWait) -> [u128; 2] {
        time.left_queue(wait);
        time.mark_active(wait.until);
        let tried_for = time.mark_active(wait.until + Duration::from_millis(10));
        [tried_for.as_millis(), time.extension().as_millis()]
    }

    #[test]
    fn waits_behind_a_slow_server_extend_the_deadline_but_attempts_and_delays_do_not() {
        let mut time = CleanupTime::default();
        assert_eq!(attempt(&mut time, wait(20, 100, 100)), [10, 80]);
        // The retry is due after 5 ms.
        assert_eq!(attempt(&mut time, wait(115, 200, 200)), [25, 165]);
        // A child has changed during the second attempt.
        assert_eq!(attempt(&mut time, wait(201, 300, 300)), [35, 255]);
    }

    #[test]
    fn retry_in_the_backlog_extends_the_deadline_on_a_fast_server_too() {
        let mut time = CleanupTime::default();
        assert_eq!(attempt(&mut time, wait(0, 0, 0)), [10, 0]);
        assert_eq!(attempt(&mut time, QueueWait { was_demoted: true, ..wait(15, 1_000, 0) }), [25, 985]);
    }

    #[test]
    fn waits_on_a_standby_or_behind_a_fast_server_do_not_extend_the_deadline() {
        let mut time = CleanupTime::default();
        assert_eq!(attempt(&mut time, wait(0, 1_000, 0)), [10, 0]);
        assert_eq!(attempt(&mut time, wait(1_010, 1_100, 30)), [80, 30]);
        assert_eq!(attempt(&mut time, wait(1_110, 1_200, 30)), [180, 30]);
    }
}
