//! [`Withdrawal`]: keeps a replica out of its group while it cannot run a shard.
//!
//! The sources of a sharded controller start only with its first shard. If they cannot sync, for example for
//! lack of a permission, the replica gives its shards back, so that they do not stall while other replicas could run them.

use super::host::ManagedFactory;
use super::sources::{can_any_controller_run, unsynced_informers};
use crate::base::error::Lagging;
use crate::base::sync::Arc;
use crate::operators::controller::SyncLimits;
use informer_core::time::Time;

/// The factory of the shard that could not run. It holds no Lease and reconciles nothing, but its informers keep trying.
pub(super) struct Withdrawal {
    pub(super) factory: Arc<dyn ManagedFactory>,
    /// The start of the sync timeout: when the shard was started, or the check of needs was last failing.
    pub(super) since: Time,
}

impl Withdrawal {
    /// Stops the factory once it could work. Returns true when it has stopped, and the replica may join again.
    pub(super) fn poll_end(&self) -> bool {
        if can_any_controller_run(self.factory.core()) {
            self.stop();
        }
        self.has_stopped()
    }

    pub(super) fn stop(&self) {
        if !self.is_stopping() {
            self.factory.core().abort();
            self.factory.request_stop();
        }
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.factory.core().is_stopping()
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.factory.core().has_stopped()
    }

    /// Returns an informer that has died, or has not synced within the limits.
    pub(super) fn failed_informer(&self, now: Time, limits: SyncLimits) -> Option<Lagging> {
        if self.is_stopping() {
            return None;
        }
        let is_late = limits.is_late(now.since(self.since), self.factory.core());
        unsynced_informers(self.factory.core()).find(|one| one.dead || is_late)
    }
}
