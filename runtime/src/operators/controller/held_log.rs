//! [`HeldLog`]: limits the warnings about keys whose writes have not reached a cache in time.
//!
//! When a server fails all writes, every attempt of every key ends in that timeout.

use informer_core::time::{Duration, Time};
use std::collections::BTreeMap;

/// How many timeouts of one cache get warnings of their own. The count starts again after an [`INTERVAL`] without others.
const LOGGED_IN_FULL: u32 = 3;

/// The time between two counts. The watchdog, which logs them, wakes at least this often.
pub(super) const INTERVAL: Duration = Duration::from_secs(30);

/// The recent timeouts by the subject of their cache. That is `None` if the cache has caught up at once.
#[derive(Default)]
pub(super) struct HeldLog(BTreeMap<Option<String>, Timeouts>);

struct Timeouts {
    logged: u32,
    unlogged: Option<Summary>,
    due: Time,
}

/// The timeouts of one cache that have had no warning.
#[derive(Default)]
pub(super) struct Summary {
    pub(super) count: u64,
    pub(super) latest: String,
}

impl HeldLog {
    /// Returns true if this timeout gets its own warning. Otherwise it counts toward the next summary.
    pub(super) fn admit(&mut self, now: Time, subject: Option<String>, description: &str) -> bool {
        let timeouts = self.0.entry(subject).or_insert(Timeouts { logged: 0, unlogged: None, due: now + INTERVAL });
        if timeouts.logged < LOGGED_IN_FULL {
            timeouts.logged += 1;
            return true;
        }
        let summary = timeouts.unlogged.get_or_insert_default();
        summary.count += 1;
        description.clone_into(&mut summary.latest);
        false
    }

    /// Takes the summaries that are due, and forgets the caches that need none.
    pub(super) fn take_summaries(&mut self, now: Time) -> Vec<Summary> {
        self.0.retain(|_, timeouts| now < timeouts.due || timeouts.unlogged.is_some());
        let mut summaries = Vec::new();
        for timeouts in self.0.values_mut().filter(|timeouts| timeouts.due <= now) {
            timeouts.due = now + INTERVAL;
            summaries.extend(timeouts.unlogged.take());
        }
        summaries
    }

    /// When the next summary may be due.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.0.values().map(|timeouts| timeouts.due).min()
    }
}
