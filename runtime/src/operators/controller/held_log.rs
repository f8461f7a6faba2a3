//! [`HeldLog`]: logs the keys whose writes have not reached a cache in time, without a warning for each of them.
//!
//! When a server fails all writes, every attempt of every key ends in that timeout. The observer receives each one.

use super::own_writes::LaggingCache;
use super::running::ControllerCore;
use crate::observe::tracing::held_keys;
use crate::observe::{Observed, notify_observer_without_warning};
use informer_core::Key;
use informer_core::time::{Duration, Time};
use std::collections::BTreeMap;

/// How many timeouts of one cache get warnings of their own. The count starts again after an [`INTERVAL`] without others.
const LOGGED_IN_FULL: u32 = 3;

/// The time between two counts. The watchdog, which logs them, wakes at least this often.
const INTERVAL: Duration = super::running::SLOW_RECONCILE;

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
struct Summary {
    count: u64,
    latest: String,
}

impl HeldLog {
    /// Returns true if this timeout gets its own warning. Otherwise it counts toward the next summary.
    fn admit(&mut self, now: Time, subject: Option<String>, description: &str) -> bool {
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
    fn take_summaries(&mut self, now: Time) -> Vec<Summary> {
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

impl ControllerCore {
    /// Reports that the writes of `key` have timed out. `cache` is one that still lacks them.
    pub(super) fn report_held(&self, key: &Key, cache: Option<&LaggingCache>) {
        let controller = &*self.name;
        let description = cache.map_or_else(|| key.to_string(), |cache| describe(key, cache));
        let subject = cache.map(|cache| cache.lag.subject.clone());
        let is_logged = self.state.lock().held_log.admit(self.clock.now(), subject, &description);

        let timed_out = Observed::OwnWritesTimedOut { controller, key };
        if is_logged {
            self.observe(&timed_out);
        } else {
            notify_observer_without_warning(self.observer.as_ref(), &timed_out);
        }

        let Some(cache) = cache else { return };
        if is_logged {
            held_keys(format_args!("controller of {controller}: {description}"));
        }
        let held = Observed::KeyHeld { controller, key, api_version: &cache.api_version, cache: &cache.lag };
        notify_observer_without_warning(self.observer.as_ref(), &held);
    }

    /// Logs the counts that are due.
    pub(super) fn summarize_held(&self) {
        let summaries = self.state.lock().held_log.take_summaries(self.clock.now());
        for Summary { count, latest } in summaries {
            held_keys(format_args!(
                "controller of {}: {count} more waits for writes to reach a cache have timed out in {INTERVAL:?}; the \
                 latest: {latest}",
                self.name
            ));
        }
    }
}

/// Names the cache's own fault if it has one, and otherwise a write that may never have been applied.
fn describe(key: &Key, cache: &LaggingCache) -> String {
    let LaggingCache { api_version, lag, is_outcome_unknown } = cache;
    let has_fault = lag.dead || lag.failure.is_some() || !lag.blocked_by.is_empty();
    if *is_outcome_unknown && !has_fault {
        format!(
            "{key} is held by the cache of {api_version} {}: a write has failed, but may have been applied, so the cache is \
             checked against the server",
            lag.subject
        )
    } else {
        format!("{key} is held by the cache of {api_version} {lag}")
    }
}
