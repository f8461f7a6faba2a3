//! [`ControllerShared`]: what a controller shares with its reconciles.

use super::every_replica::EveryReplica;
use crate::base::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::base::sync::{Arc, OnceLock, Signal, Weak};
use crate::informers::factory::{AnyClient, RunCondition};
use crate::operators::reconcile::state::OperatorState;
use informer_core::Resource;

/// What all reconciles of a controller share. A context can keep it after the controller has ended.
pub(super) struct ControllerShared {
    pub(super) client: Option<AnyClient>,
    pub(super) operator: Weak<OperatorState>,
    pub(super) tracks_writes: bool,
    /// The primary resource, if the reconciler does not see its objects while they are being deleted.
    pub(super) skipped_deletions: Option<Resource>,
    pub(super) condition: RunCondition,
    /// Set if the controller also runs while `condition` is false.
    pub(super) every_replica: Option<EveryReplica>,
    pub(super) aborted: AtomicBool,
    /// How often the Lease was lost. Each reconcile belongs to one term.
    pub(super) term: AtomicU64,
    /// The controller runs again if a lost Lease is reacquired (`standby_on_lease_loss`).
    pub(super) rejoins: bool,
    /// Notified on abort, and once at the end of each term. So its generation passes a term's number when that term ends.
    pub(super) on_abort: Signal,
    /// The `reportingController` of the controller's Events.
    pub(super) event_source: Arc<str>,
    /// The adapter's `EventRecorder`, once a reconcile has asked for it.
    pub(super) events: OnceLock<AnyClient>,
}

impl ControllerShared {
    pub(super) fn abort(&self) {
        self.aborted.store(true, Ordering::Release);
        self.on_abort.notify();
    }

    /// Cancels the reconciles that began before this call.
    pub(super) fn cancel_term(&self) {
        if let Some(replica) = &self.every_replica {
            replica.is_term_ending.store(true, Ordering::SeqCst);
        }
        self.term.fetch_add(1, Ordering::SeqCst);
        self.on_abort.notify();
    }

    /// Lets reconciles start on the standby, now that those of the lost term have ended.
    pub(super) fn finish_term(&self) {
        if let Some(replica) = &self.every_replica {
            replica.is_term_ending.store(false, Ordering::SeqCst);
        }
    }

    /// True if the controller's reconciles have to end now.
    pub(super) fn is_cancelled(&self) -> bool {
        self.aborted.load(Ordering::Acquire) || self.is_held_by_manager()
    }

    /// True if the controller's manager or shard does not let it run.
    pub(super) fn is_held_by_manager(&self) -> bool {
        self.every_replica.as_ref().map_or_else(|| self.lacks_lease(), |replica| !replica.may_run())
    }

    pub(super) fn lacks_lease(&self) -> bool {
        self.condition.get().is_some_and(|may_run| !may_run())
    }

    /// True if the controller runs on every replica, and this one does not lead or has yet to catch up.
    pub(super) fn is_standby(&self) -> bool {
        self.every_replica.as_ref().is_some_and(|replica| !self.leads(replica))
    }

    /// Returns the controller's state if the replica leads, and has yet to repeat the reconciles of the standby.
    pub(super) fn new_leader(&self) -> Option<&EveryReplica> {
        self.every_replica.as_ref().filter(|replica| replica.to_repeat.lock().is_some() && self.leads(replica))
    }

    fn leads(&self, replica: &EveryReplica) -> bool {
        !self.lacks_lease() && replica.has_fresh_caches()
    }
}
