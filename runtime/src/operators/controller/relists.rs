//! [`Relists`]: holds a controller after a restore of the server, until the caches have listed again.
//!
//! The caches list at different times. In between, a reconcile would compare a restored parent with children that no longer
//! exist, and could for example complete its rollout.

use crate::base::sync::Arc;
use crate::informers::informer::rollbacks::SharedRollbacks;
use crate::informers::informer::{AnyCache, ChangeListener, Status};
use informer_core::time::{Duration, Time};

/// How long a controller waits for informers that are not its sources. It may never read them, so one that cannot list must
/// not stop it for good.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(30);

/// What one controller waits for after the rollbacks that its factory knows of.
pub(super) struct Relists {
    shared: Arc<SharedRollbacks>,
    /// The count of rollbacks for which `others` were collected.
    count: u64,
    /// The factory's informers. A reconciler can read any of them through a lister.
    others: Vec<Arc<Status>>,
    /// When the wait for `others` ends.
    until: Time,
}

impl Relists {
    pub(super) fn new(shared: Arc<SharedRollbacks>) -> Self {
        Relists { shared, count: 0, others: Vec::new(), until: Time::ZERO }
    }

    /// Returns the count of rollbacks, if [`begin`](Self::begin) has to be called for it.
    pub(super) fn unhandled(&self) -> Option<u64> {
        Some(self.shared.count()).filter(|count| *count > self.count)
    }

    /// Starts the wait for `others` after `count` rollbacks.
    pub(super) fn begin(&mut self, now: Time, count: u64, others: Vec<Arc<Status>>) {
        if count > self.count {
            self.count = count;
            self.others = others;
            self.until = now + OTHERS_TIMEOUT;
        }
    }

    /// Stops waiting for the other informers that have listed, and for all of them after the timeout.
    pub(super) fn tick(&mut self, now: Time) {
        self.others.retain(|status| now < self.until && status.awaits_relist(self.count));
    }

    /// When to call [`tick`](Self::tick) again.
    pub(super) fn deadline(&self) -> Option<Time> {
        (!self.others.is_empty()).then_some(self.until)
    }

    /// True if no reconcile may start. `listener` is notified when a cache has listed.
    pub(super) fn holds(&self, sources: &[Arc<dyn AnyCache>], listener: &Arc<ChangeListener>) -> bool {
        let awaits = |status: &Status, rollbacks| {
            status.awaits_relist(rollbacks) && {
                status.freshness.listen(listener);
                status.awaits_relist(rollbacks)
            }
        };
        // A source may belong to another factory.
        sources.iter().any(|source| awaits(source.status(), source.shared().rollbacks.count()))
            || self.others.iter().any(|status| awaits(status, self.count))
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use crate::base::sync::Signal;

    #[test]
    fn wait_for_other_informers_ends_after_30s_and_omits_those_that_do_not_list() {
        let listener = ChangeListener::new(Arc::new(Signal::new()));
        let holds_after = |seconds, is_manual, is_synced, is_stopped| {
            let status = Arc::new(Status::new("pods", is_manual));
            if is_synced {
                status.lifecycle.sync();
            }
            if is_stopped {
                status.lifecycle.end_driver(Time::ZERO);
            }
            let mut relists = Relists::new(Arc::default());
            relists.begin(Time::ZERO, 1, vec![status]);
            relists.tick(Time::ZERO + Duration::from_secs(seconds));
            relists.holds(&[], &listener)
        };
        assert!(holds_after(29, false, true, false));
        assert!(!holds_after(30, false, true, false));
        assert!(!holds_after(0, true, true, false), "manually populated");
        assert!(!holds_after(0, false, false, false), "never synced");
        assert!(!holds_after(0, false, true, true), "stopped");
    }
}
