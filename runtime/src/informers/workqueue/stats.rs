//! The measurements behind the `workqueue_*` metrics.
#![cfg_attr(not(feature = "metrics"), allow(dead_code))]

use informer_core::time::{Duration, Time};

/// In seconds. The powers of ten are also boundaries of client-go's work queue histograms.
pub(crate) const BUCKETS: [f64; 18] =
    [0.0001, 0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 100.0, 300.0, 1_000.0];

/// A histogram. It has no lock, because its queue has one.
#[derive(Clone, Copy, Default)]
pub(crate) struct Durations {
    pub(crate) seconds: f64,
    /// The count of each of the [`BUCKETS`], and that of longer durations.
    pub(crate) counts: [u64; BUCKETS.len() + 1],
}

impl Durations {
    pub(crate) fn record(&mut self, duration: Duration) {
        let seconds = duration.as_secs_f64();
        self.seconds += seconds;
        self.counts[BUCKETS.iter().take_while(|bound| **bound < seconds).count()] += 1;
    }
}

/// The numbers of a work queue or of a controller's queue, at one instant.
pub(crate) struct QueueStats {
    pub(crate) depth: usize,
    pub(crate) adds: u64,
    pub(crate) retries: u64,
    /// How long each key that a worker has now has taken so far.
    pub(crate) running: Vec<Duration>,
    pub(crate) waited: Durations,
    pub(crate) worked: Durations,
}

/// A work queue without its key type.
pub(crate) trait Measured: Send + Sync {
    fn stats(&self) -> Option<QueueStats>;
}

/// What a work queue records once it has metrics.
#[derive(Default)]
pub(super) struct Meter {
    /// Keys that were queued before this have no time.
    since: Time,
    pub(super) retries: u64,
    /// When each key that a worker has now was handed out.
    running: Vec<Time>,
    waited: Durations,
    worked: Durations,
}

impl Meter {
    pub(super) fn new(since: Time) -> Self {
        Meter { since, ..Meter::default() }
    }

    pub(super) fn started(&mut self, now: Time, queued_at: Time) {
        self.waited.record(now.since(queued_at.max(self.since)));
        self.running.push(now);
    }

    pub(super) fn finished(&mut self, now: Time, started: Time) {
        if let Some(index) = self.running.iter().position(|time| *time == started) {
            self.running.swap_remove(index);
        }
        self.worked.record(now.since(started));
    }

    pub(super) fn stats(&self, now: Time, depth: usize, adds: u64) -> QueueStats {
        let running = self.running.iter().map(|started| now.since(*started)).collect();
        QueueStats { depth, adds, retries: self.retries, running, waited: self.waited, worked: self.worked }
    }
}
