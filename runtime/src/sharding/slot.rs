//! [`Slot`]: one shard in this replica, from the campaign for its Lease to the release.
//!
//! ```text
//! Campaigning ─► Acquired ─► Running ─► Draining ─► Ended: the Lease is released
//!                               └──────────┴─► Aborting ─► Ended: the Lease is left to expire
//!                            Lease lost, or shutdown timeout
//! ```
//!
//! With `standby_on_lease_loss`, a lost Lease leads through `EndingTerm` back to `Campaigning`, and the shard keeps its cache.
//!
//! A thread cannot be cancelled, so `Aborting` and `EndingTerm` have a deadline. After it, the whole manager fails.

use super::host::{ManagedFactory, ShardHost};
use super::poller::LeasePoller;
use super::sources::{can_any_controller_run, unsynced_informers, unsynced_source};
use super::withdrawal::Withdrawal;
use crate::controller::{Barrier, SyncLimits};
use crate::error::Lagging;
use crate::informer::Round;
use crate::leader::Elector;
use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, Ordering};
use informer_core::leader::Input;
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};

/// How long cancelled reconciles get to return. It is short because the process should exit before another holder starts.
pub(crate) const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a replica cannot keep running a shard.
pub(crate) enum ShardFailure {
    /// The shard's informer has died, or it or another source did not sync.
    Informer(Lagging),
    CachesBehind(Vec<Lagging>),
    /// Cancelled work under this candidate's Lease has not returned.
    Stuck(Arc<Elector>),
}

/// One shard's election, and the factory that runs the shard while its Lease is held.
pub(super) struct Slot {
    pub(super) shard: Shard,
    pub(super) elector: Arc<Elector>,
    /// Present from the start of the shard until all of its threads or tasks have ended.
    pub(super) factory: Option<Arc<dyn ManagedFactory>>,
    pub(super) phase: Phase,
    barrier: Option<Barrier>,
    /// The shard may work while its Lease is held.
    is_open: Arc<AtomicBool>,
    rejoins: bool,
}

/// The lifecycle of a shard in this replica.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Campaigning,
    Acquired { at: Time },
    Running { since: Time },
    EndingTerm { until: Time },
    Draining { until: Time },
    Aborting { until: Time },
    Ended,
}

impl Slot {
    pub(super) fn new(shard: Shard, elector: Arc<Elector>, rejoins: bool) -> Self {
        Slot {
            shard,
            elector,
            factory: None,
            phase: Phase::Campaigning,
            barrier: None,
            is_open: Arc::new(AtomicBool::new(false)),
            rejoins,
        }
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
            let elector = Arc::clone(&self.elector);
            let is_open = Arc::clone(&self.is_open);
            let is_held = move || is_open.load(Ordering::Acquire) && elector.is_leader();
            // Taken first, so that the shard's own first list counts.
            let round = Round::now();
            self.is_open.store(true, Ordering::Release);
            let factory = self.factory.get_or_insert_with(|| host.start_shard(self.shard, Arc::new(is_held))).core();
            self.barrier = Some(Barrier::new(factory, round));
            self.open();
            self.phase = Phase::Running { since: now() };
        }
    }

    /// Releases the shard's controllers once the caches have caught up, and checks the deadlines.
    pub(super) fn supervise(&mut self, now: Time, limits: SyncLimits) -> Option<ShardFailure> {
        let factory = self.factory.as_ref()?.core();
        match self.phase {
            Phase::Running { since } => {
                let is_late = limits.is_late(now.since(since));
                let failed = unsynced_informers(factory).find(|one| one.dead || is_late);
                let behind = self.barrier.as_mut()?.poll(factory, limits).err();
                failed.map(ShardFailure::Informer).or(behind.map(ShardFailure::CachesBehind))
            }
            Phase::Aborting { until } | Phase::EndingTerm { until } => {
                (now >= until).then(|| ShardFailure::Stuck(Arc::clone(&self.elector)))
            }
            Phase::Campaigning | Phase::Acquired { .. } | Phase::Draining { .. } | Phase::Ended => None,
        }
    }

    /// True if the shard is running and its informers have synced, as far as `limits` require that.
    pub(super) fn can_work(&self, limits: SyncLimits) -> bool {
        let (Phase::Running { .. }, Some(factory)) = (self.phase, &self.factory) else { return false };
        match limits.holds_controllers {
            true => can_any_controller_run(factory.core()),
            false => unsynced_informers(factory.core()).next().is_none(),
        }
    }

    /// Takes the shard's factory if none of its controllers can run, because each has a source that fails to sync.
    pub(super) fn withdraw(&mut self, limits: SyncLimits) -> Option<Withdrawal> {
        let Phase::Running { since } = self.phase else { return None };
        let factory = self.factory.as_ref()?.core();
        if can_any_controller_run(factory) || !limits.is_every_controller_blocked(factory) {
            return None;
        }
        self.is_open.store(false, Ordering::Release);
        // A controller may have started before the fence closed.
        if can_any_controller_run(factory) {
            self.open();
            return None;
        }
        self.phase = Phase::Campaigning;
        Some(Withdrawal { factory: self.factory.take()?, since })
    }

    /// Opens the fence, and wakes the workers that wait for that.
    fn open(&self) {
        self.is_open.store(true, Ordering::Release);
        for controller in self.factory.iter().flat_map(|factory| factory.core().controllers()) {
            controller.signal().notify();
        }
    }

    pub(super) fn is_catching_up(&self) -> bool {
        let factory = self.factory.as_ref().map(|factory| factory.core());
        factory.is_some_and(|factory| !factory.is_fresh() || unsynced_source(factory).is_some())
    }

    /// True while it waits for something that sends no signal.
    pub(super) fn needs_polling(&self) -> bool {
        match self.phase {
            Phase::Running { .. } => self.is_catching_up(),
            Phase::EndingTerm { .. } | Phase::Draining { .. } | Phase::Aborting { .. } => true,
            Phase::Campaigning | Phase::Acquired { .. } | Phase::Ended => false,
        }
    }

    /// Begins to hand the shard over. Running reconciles get `timeout` to finish.
    pub(super) fn leave(&mut self, now: Time, timeout: Duration) {
        match self.phase {
            Phase::Campaigning | Phase::Acquired { .. } | Phase::Running { .. } => {
                self.phase = Phase::Draining { until: now + timeout };
            }
            Phase::EndingTerm { until } => self.abort(until.max(now + ABORT_TIMEOUT)),
            Phase::Draining { .. } | Phase::Aborting { .. } | Phase::Ended => {}
        }
    }

    /// Cancels the reconciles and refuses their writes. They have to return by `until`.
    pub(super) fn abort(&mut self, until: Time) {
        if matches!(self.phase, Phase::Aborting { .. } | Phase::Ended) {
            return;
        }
        self.phase = Phase::Aborting { until };
        self.is_open.store(false, Ordering::Release);
        if let Some(factory) = &self.factory {
            factory.core().abort();
            factory.request_stop();
        }
    }

    /// Cancels the reconciles of a lost Lease, and competes for it again once they have returned.
    fn end_term(&mut self, now: Time, timeout: Duration) {
        let factory = self.factory.as_ref().map(|factory| factory.core());
        if !matches!(self.phase, Phase::EndingTerm { .. }) {
            self.is_open.store(false, Ordering::Release);
            self.phase = Phase::EndingTerm { until: now + timeout.max(ABORT_TIMEOUT) };
            if let Some(factory) = factory {
                factory.end_term();
            }
        }
        if let Some(factory) = factory {
            if factory.running_reconcile().is_some() {
                return;
            }
            factory.prepare_next_term();
        }
        self.phase = Phase::Campaigning;
        self.elector.handle(Input::Rejoin);
    }

    fn is_leaving(&self) -> bool {
        matches!(self.phase, Phase::Draining { .. } | Phase::Aborting { .. })
    }

    /// Reacts to a lost Lease and continues a handover. Returns true once both the work and the election have ended.
    pub(super) fn poll_end(&mut self, now: Time, timeout: Duration) -> bool {
        let has_ended = self.elector.check().is_err();
        if has_ended && self.rejoins && !self.is_leaving() && self.phase != Phase::Ended {
            self.end_term(now, timeout);
        } else if has_ended {
            if let Some(factory) =
                self.factory.as_ref().filter(|_| self.rejoins && !matches!(self.phase, Phase::Aborting { .. }))
            {
                // This interrupts the API calls of its threads.
                factory.core().end_term();
            }
            let until = if let Phase::Draining { until } = self.phase { until } else { now + timeout };
            self.abort(until.max(now + ABORT_TIMEOUT));
        }
        if let Phase::Draining { until } = self.phase
            && let Some(factory) = &self.factory
        {
            // The cache stays current until the last reconcile has returned.
            let controllers = factory.core().controllers();
            controllers.iter().for_each(|controller| controller.stop());
            if !factory.core().is_stopping() && controllers.iter().all(|controller| controller.is_stopped()) {
                factory.request_stop();
                // The informer needs a moment to end, even if the timeout is nearly over.
                self.phase = Phase::Draining { until: until.max(now + ABORT_TIMEOUT) };
            } else if now >= until && factory.core().lives().count() > 0 {
                self.abort(now + ABORT_TIMEOUT);
            }
        }
        let has_stopped =
            |factory: &dyn ManagedFactory| factory.core().is_stopping() && factory.core().lives().count() == 0;
        if self.is_leaving() && self.factory.as_deref().is_none_or(has_stopped) {
            // A cancelled reconcile may have a request in flight, so the next holder has to wait.
            self.elector.handle(if matches!(self.phase, Phase::Aborting { .. }) {
                Input::Abandon
            } else {
                Input::Release
            });
            self.phase = Phase::Ended;
            self.factory = None;
        }
        self.phase == Phase::Ended && self.elector.check().is_err()
    }
}
