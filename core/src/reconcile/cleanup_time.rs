//! [`CleanupTime`]: how much of its deadline a cleanup has used.

use crate::time::{Duration, Time};

/// The attempts of this process to clean up after one parent.
pub(super) struct CleanupTime {
    first_active: Time,
    last_active: Time,
    /// How long the parent has waited for a worker between the attempts.
    queued_for: Duration,
}

impl CleanupTime {
    pub(super) fn new(now: Time) -> Self {
        CleanupTime { first_active: now, last_active: now, queued_for: Duration::ZERO }
    }

    /// An attempt begins or ends.
    pub(super) fn mark_active(&mut self, now: Time) {
        self.last_active = now;
    }

    /// A worker has taken the parent. An event can have queued it while the last attempt still ran, which was no wait.
    pub(super) fn left_queue(&mut self, queued_at: Time, now: Time) {
        self.queued_for += now.since(queued_at.max(self.last_active));
        self.last_active = now;
    }

    /// The time since the first attempt, without the waits for a worker.
    pub(super) fn tried_for(&self) -> Duration {
        self.without_waits(self.last_active.since(self.first_active))
    }

    /// Subtracts the waits for a worker from `elapsed`.
    pub(super) fn without_waits(&self, elapsed: Duration) -> Duration {
        elapsed.saturating_sub(self.queued_for)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_and_delays_count_and_waits_for_a_worker_do_not() {
        let at = Time::from_millis;
        let mut time = CleanupTime::new(at(100));
        time.mark_active(at(110));
        // The retry is due after 5 ms.
        time.left_queue(at(115), at(200));
        time.mark_active(at(210));
        assert_eq!(time.tried_for(), Duration::from_millis(25));

        // A child has changed during the second attempt.
        time.left_queue(at(201), at(300));
        time.mark_active(at(310));
        assert_eq!(time.tried_for(), Duration::from_millis(35));
        assert_eq!(time.without_waits(Duration::from_millis(310)), Duration::from_millis(135));
    }
}
