//! [`Slot`]: one shard in this replica, from the campaign for its Lease to the release.
//!
//! ```text
//! Campaigning ─► Acquired ─► Running
//!      ▲                        │
//!      └── Lease lost, with `standby_on_lease_loss`; the shard keeps its cache
//! ```
//!
//! The core's [`Term`] decides how the shard ends, from any of these.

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
use informer_core::__private::leader::{Activity, Holder, Term, TermAction, TermState};
use informer_core::leader::Input;
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};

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
    startup: ShardStartup,
    term: Term,
    /// The shard may work while its Lease is held.
    is_open: Arc<AtomicBool>,
}

/// How far a shard has come with starting. It counts only while the term is open.
enum ShardStartup {
    Campaigning,
    Acquired { at: Time },
    Running { since: Time, barrier: Barrier },
}

impl Slot {
    pub(super) fn new(shard: Shard, elector: Arc<Elector>, rejoins: bool) -> Self {
        Slot {
            shard,
            elector,
            factory: None,
            startup: ShardStartup::Campaigning,
            term: Term::new(Holder::Shard, rejoins),
            is_open: Arc::new(AtomicBool::new(false)),
        }
    }

    /// Moves towards `Running`.
    pub(super) fn enter(&mut self, now: impl Fn() -> Time, poller: &LeasePoller, host: &dyn ShardHost) {
        if self.term.state() != TermState::Open || !self.elector.is_leader() {
            return;
        }
        let may_start = |acquired| poller.assignment.lock().may_start(acquired);
        match self.startup {
            ShardStartup::Campaigning => {
                // The clock is read after the check above, so that a later list was sent after the acquisition.
                self.startup = ShardStartup::Acquired { at: now() };
                poller.list_now();
            }
            ShardStartup::Acquired { at } if may_start(at) => {
                let elector = Arc::clone(&self.elector);
                let is_open = Arc::clone(&self.is_open);
                let is_held = move || is_open.load(Ordering::Acquire) && elector.is_leader();
                // Taken first, so that the shard's own first list counts.
                let round = Round::now();
                self.is_open.store(true, Ordering::Release);
                let factory = self.factory.get_or_insert_with(|| host.start_shard(self.shard, Arc::new(is_held)));
                let barrier = Barrier::new(factory.core(), round);
                self.open();
                self.startup = ShardStartup::Running { since: now(), barrier };
            }
            ShardStartup::Acquired { .. } | ShardStartup::Running { .. } => {}
        }
    }

    /// Releases the shard's controllers once the caches have caught up, and checks the deadlines.
    pub(super) fn supervise(&mut self, now: Time, limits: SyncLimits) -> Option<ShardFailure> {
        let factory = self.factory.as_ref()?.core();
        if self.term.is_overdue(now) {
            return Some(ShardFailure::Stuck(Arc::clone(&self.elector)));
        }
        let (TermState::Open, ShardStartup::Running { since, barrier }) = (self.term.state(), &mut self.startup) else {
            return None;
        };
        let is_late = limits.is_late(now.since(*since));
        let failed = unsynced_informers(factory).find(|one| one.dead || is_late);
        let behind = barrier.poll(factory, limits).err();
        failed.map(ShardFailure::Informer).or(behind.map(ShardFailure::CachesBehind))
    }

    /// When the shard started, if it has and is not ending.
    fn running_since(&self) -> Option<Time> {
        match self.startup {
            ShardStartup::Running { since, .. } if self.term.state() == TermState::Open => Some(since),
            ShardStartup::Campaigning | ShardStartup::Acquired { .. } | ShardStartup::Running { .. } => None,
        }
    }

    /// True if the shard is running and its informers have synced, as far as `limits` require that.
    pub(super) fn can_work(&self, limits: SyncLimits) -> bool {
        let (Some(_), Some(factory)) = (self.running_since(), &self.factory) else { return false };
        match limits.holds_controllers {
            true => can_any_controller_run(factory.core()),
            false => unsynced_informers(factory.core()).next().is_none(),
        }
    }

    /// Takes the shard's factory if none of its controllers can run, because each has a source that fails to sync.
    pub(super) fn withdraw(&mut self, limits: SyncLimits) -> Option<Withdrawal> {
        let since = self.running_since()?;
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
        self.startup = ShardStartup::Campaigning;
        Some(Withdrawal { factory: self.factory.take()?, since })
    }

    /// Opens the fence, and wakes the workers that wait for that.
    fn open(&self) {
        self.is_open.store(true, Ordering::Release);
        if let Some(factory) = &self.factory {
            factory.core().wake_controllers();
        }
    }

    fn is_catching_up(&self) -> bool {
        let factory = self.factory.as_ref().map(|factory| factory.core());
        factory.is_some_and(|factory| !factory.is_fresh() || unsynced_source(factory).is_some())
    }

    /// True if the shard's controllers may reconcile.
    pub(super) fn is_running(&self) -> bool {
        self.running_since().is_some() && !self.is_catching_up()
    }

    /// The shard's state for the status page, or `None` once it has ended.
    pub(super) fn describe(&self) -> Option<&'static str> {
        Some(match (self.term.state(), &self.startup) {
            (TermState::Open, ShardStartup::Campaigning) => "waiting for the Lease",
            (TermState::Open, ShardStartup::Acquired { .. }) => "checking for shards of other settings",
            (TermState::Open, ShardStartup::Running { .. }) if self.is_catching_up() => "catching up",
            (TermState::Open, ShardStartup::Running { .. }) => "running",
            (TermState::Draining { .. }, _) => "handing over",
            (TermState::Cancelling { .. } | TermState::Aborting { .. }, _) => "waiting for cancelled reconciles",
            (TermState::Ended, _) => return None,
        })
    }

    /// True while it waits for something that sends no signal.
    pub(super) fn needs_polling(&self) -> bool {
        self.term.is_ending() || (self.running_since().is_some() && self.is_catching_up())
    }

    /// Begins to hand the shard over. Running reconciles get `timeout` to finish.
    pub(super) fn leave(&mut self, now: Time, timeout: Duration) {
        self.term.leave(now, timeout);
    }

    /// Cancels the reconciles and refuses their writes.
    pub(super) fn abort(&mut self, now: Time) {
        if let Some(action) = self.term.abort(now) {
            self.perform(action);
        }
    }

    /// Reacts to a lost Lease and continues a handover. Returns true once both the work and the election have ended.
    pub(super) fn poll_end(&mut self, now: Time, timeout: Duration) -> bool {
        if self.elector.check().is_err()
            && let Some(action) = self.term.lose_lease(now, timeout)
        {
            self.perform(action);
        }
        if let (TermState::Draining { .. }, Some(factory)) = (self.term.state(), &self.factory) {
            for controller in factory.core().controllers() {
                controller.stop();
            }
        }
        // Each action moves the term or the factory to a later state.
        while self.term.is_ending()
            && let Some(action) = self.term.poll(now, self.activity())
        {
            self.perform(action);
        }
        self.term.state() == TermState::Ended && self.elector.check().is_err()
    }

    fn activity(&self) -> Activity {
        let Some(factory) = self.factory.as_ref().map(|factory| factory.core()) else { return Activity::Stopped };
        if matches!(self.term.state(), TermState::Cancelling { .. }) {
            // The controllers stay, and the closed fence keeps them from starting a reconcile.
            if factory.running_reconcile().is_some() { Activity::Busy } else { Activity::Idle }
        } else if factory.has_stopped() {
            Activity::Stopped
        } else if !factory.is_stopping() && factory.controllers().iter().all(|controller| controller.is_stopped()) {
            Activity::Idle
        } else {
            Activity::Busy
        }
    }

    fn perform(&mut self, action: TermAction) {
        match action {
            TermAction::Cancel => {
                self.is_open.store(false, Ordering::Release);
                if let Some(factory) = &self.factory {
                    factory.core().cancel_term();
                }
            }
            TermAction::Rejoin => {
                if let Some(factory) = &self.factory {
                    factory.core().prepare_next_term();
                }
                self.startup = ShardStartup::Campaigning;
                self.elector.handle(Input::Rejoin);
            }
            TermAction::Abort => {
                self.is_open.store(false, Ordering::Release);
                if let Some(factory) = &self.factory {
                    factory.core().abort();
                    factory.request_stop();
                }
            }
            TermAction::StopInformers => {
                if let Some(factory) = &self.factory {
                    factory.request_stop();
                }
            }
            TermAction::Release => {
                self.elector.handle(Input::Release);
                self.factory = None;
            }
            TermAction::Abandon => {
                self.elector.handle(Input::Abandon);
                self.factory = None;
            }
        }
    }
}
