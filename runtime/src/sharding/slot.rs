//! [`Slot`]: one shard in this replica, from the campaign for its Lease to the release.
//!
//! ```text
//! Campaigning ─► Acquired ─► Running ─► Draining ─► Ended: the Lease is released
//!                               └──────────┴─► Aborting ─► Ended: the Lease is left to expire
//!                            Lease lost, or shutdown timeout
//! ```

use super::host::{ManagedFactory, ShardHost};
use super::poller::LeasePoller;
use crate::leader::Elector;
use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, Ordering};
use informer_core::leader::Input;
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};

pub(super) struct Slot {
    pub(super) shard: Shard,
    pub(super) elector: Arc<Elector>,
    /// Present from the start of the shard until all of its threads or tasks have ended.
    pub(super) factory: Option<Arc<dyn ManagedFactory>>,
    pub(super) phase: Phase,
    aborted: Arc<AtomicBool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Campaigning,
    Acquired { at: Time },
    Running { since: Time },
    Draining { until: Time },
    Aborting,
    Ended,
}

impl Slot {
    pub(super) fn new(shard: Shard, elector: Arc<Elector>) -> Self {
        Slot { shard, elector, factory: None, phase: Phase::Campaigning, aborted: Arc::new(AtomicBool::new(false)) }
    }

    /// Moves towards `Running`.
    pub(super) fn enter(&mut self, now: impl Fn() -> Time, poller: &LeasePoller, host: &dyn ShardHost) {
        if !self.elector.is_leader() {
            return;
        }
        let may_start = |acquired| poller.assignment.lock().may_start(acquired);
        if self.phase == Phase::Campaigning {
            // The clock is read after the check above, so that a later list was sent after the acquisition.
            self.phase = Phase::Acquired { at: now() };
            poller.list_now();
        } else if matches!(self.phase, Phase::Acquired { at } if may_start(at)) {
            let (elector, aborted) = (Arc::clone(&self.elector), Arc::clone(&self.aborted));
            let is_held = move || !aborted.load(Ordering::Acquire) && elector.is_leader();
            self.factory = Some(host.start_shard(self.shard, Arc::new(is_held)));
            self.phase = Phase::Running { since: now() };
        }
    }

    /// Begins to hand the shard over. Running reconciles get `timeout` to finish.
    pub(super) fn leave(&mut self, now: Time, timeout: Duration) {
        if matches!(self.phase, Phase::Campaigning | Phase::Acquired { .. } | Phase::Running { .. }) {
            self.phase = Phase::Draining { until: now + timeout };
        }
    }

    /// Cancels the reconciles and refuses their writes.
    pub(super) fn abort(&mut self) {
        if matches!(self.phase, Phase::Aborting | Phase::Ended) {
            return;
        }
        self.phase = Phase::Aborting;
        self.aborted.store(true, Ordering::Release);
        if let Some(factory) = &self.factory {
            factory.core().abort();
            factory.request_stop();
        }
    }

    pub(super) fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Draining { .. } | Phase::Aborting)
    }

    /// Reacts to a lost Lease and continues a handover. Returns true once both the work and the election have ended.
    pub(super) fn poll_end(&mut self, now: Time) -> bool {
        if self.elector.check().is_err() {
            self.abort();
        }
        if let Phase::Draining { until } = self.phase
            && let Some(factory) = self.factory.as_ref().filter(|factory| !factory.core().is_stopping())
        {
            // The cache stays current until the last reconcile has returned.
            let controllers = factory.core().controllers();
            controllers.iter().for_each(|controller| controller.stop());
            if controllers.iter().all(|controller| controller.is_stopped()) {
                factory.request_stop();
            } else if now >= until {
                self.abort();
            }
        }
        let has_stopped =
            |factory: &dyn ManagedFactory| factory.core().is_stopping() && factory.core().lives().count() == 0;
        if self.is_leaving() && self.factory.as_deref().is_none_or(has_stopped) {
            // A cancelled reconcile may have a request in flight, so the next holder has to wait.
            self.elector.handle(if self.phase == Phase::Aborting { Input::Abandon } else { Input::Release });
            (self.phase, self.factory) = (Phase::Ended, None);
        }
        self.phase == Phase::Ended && self.elector.check().is_err()
    }
}
