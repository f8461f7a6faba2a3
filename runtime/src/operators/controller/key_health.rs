//! [`KeyHealth`]: what is wrong with the objects that a controller manages, for metrics.

use super::running::ControllerCore;
use crate::base::sync::atomic::Ordering;
use informer_core::time::Duration;
use informer_operator::__private::reconcile::UnhealthyGroup;

/// The problems of one controller's keys at the time of a scrape.
#[derive(Default)]
pub(crate) struct KeyHealth {
    pub(crate) unhealthy: Vec<UnhealthyGroup>,
    /// The longest time for which a key has failed without a success.
    pub(crate) oldest_failure: Duration,
    pub(crate) rewriting_keys: usize,
    pub(crate) abandoned_cleanups: u64,
}

impl ControllerCore {
    pub(crate) fn key_health(&self) -> KeyHealth {
        let mut health = KeyHealth { oldest_failure: self.oldest_failure(), ..KeyHealth::default() };
        let Some(operator) = self.shared.operator.upgrade() else { return health };
        health.rewriting_keys = operator.rewriting_keys(usize::MAX, self.clock.now()).len();
        health.abandoned_cleanups = operator.abandoned_cleanups.load(Ordering::Relaxed);
        if let Some(parents) = &operator.parent_health {
            health.unhealthy = parents.groups();
        }
        health
    }

    /// Zero on a standby, which retries nothing.
    fn oldest_failure(&self) -> Duration {
        if self.shared.is_cancelled() {
            return Duration::ZERO;
        }
        let state = self.state.lock();
        let Some(primary) = state.caches.all.first() else { return Duration::ZERO };
        // A key without a retry and without an object never runs again, so nothing could end its alert.
        let failing = state.failing.iter().filter(|(key, it)| it.due.is_some() || primary.has_object(key, None));
        let since = failing.filter_map(|(_, failure)| failure.since).min();
        since.map_or(Duration::ZERO, |since| self.clock.now().since(since))
    }
}
