//! [`ControllerConfig`]: the settings of a controller.

use crate::queue::{Limiter, QueueConfig};
use crate::time::Duration;

/// Settings of a [`Controller`](super::Controller).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ControllerConfig {
    /// How many keys run at a time, at least 1.
    pub workers: usize,
    /// Settings of the work queue.
    pub queue: QueueConfig,
    /// How long a run may take; unlimited if `None` or zero. See [`Run::deadline`](super::Run::deadline) and
    /// [`Controller::overdue`](super::Controller::overdue).
    pub reconcile_deadline: Option<Duration>,
    /// The driver [cancels](super::Controller::cut_short) runs at their deadline, so a run is reported as
    /// [overdue](super::Controller::overdue) only if it is still running a second later.
    pub cuts_short: bool,
    /// How long a key waits after its first event, so that a burst causes one run. Later events do not extend the wait.
    pub debounce: Duration,
}

impl ControllerConfig {
    /// The default number of workers: enough that one slow object does not block the others, and too few to load the
    /// server. Unbounded concurrency has caused controller outages.
    pub const WORKERS: usize = 4;

    /// Returns the default settings. `seed` is the [seed of the queue's hash table](QueueConfig::seed), and affects
    /// neither the order of keys nor any delay.
    pub const fn new(seed: u64) -> Self {
        ControllerConfig {
            workers: Self::WORKERS,
            queue: QueueConfig::new(seed),
            reconcile_deadline: None,
            cuts_short: false,
            debounce: Duration::ZERO,
        }
    }

    /// Sets the number of workers; 0 counts as 1.
    #[must_use]
    pub const fn workers(mut self, workers: usize) -> Self {
        self.workers = if workers == 0 { 1 } else { workers };
        self
    }

    /// Sets the rate limiter for retries.
    #[must_use]
    pub fn limiter(mut self, limiter: Limiter) -> Self {
        self.queue.limiter = limiter;
        self
    }

    /// Sets the deadline for each run; zero disables it.
    #[must_use]
    pub const fn reconcile_deadline(mut self, deadline: Duration) -> Self {
        self.reconcile_deadline = Some(deadline);
        self
    }

    /// Declares that the driver cancels runs at their deadline.
    #[must_use]
    pub const fn cuts_short(mut self) -> Self {
        self.cuts_short = true;
        self
    }
}
