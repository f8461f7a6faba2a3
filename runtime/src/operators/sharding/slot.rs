//! [`Slot`]: one shard in this replica, from the campaign for its Lease to the release.
//!
//! A shard runs in a factory of its own, with its informer and its controller. It starts in three steps:
//!
//! ```text
//! Campaigning ── Lease acquired ──► Acquired ── a later list of the Leases allows it ──► Running
//!      ▲                                                                                    │
//!      └──────────── Lease lost, with `standby_on_lease_loss`; the shard keeps its cache ───┘
//! ```
//!
//! That list must show that no replica holds a shard of other settings, such as another number of shards, because its
//! objects could overlap with ours. A [`Barrier`] then holds the controllers until the caches have caught up.
//!
//! These steps count only while the core's [`Term`] is `Open`. It leaves that state for a handover, a lost Lease or an
//! abort, and then decides how the shard ends. `perform` carries out its actions.

use super::host::{ManagedFactory, ShardHost};
use super::poller::LeasePoller;
use super::sources::{can_any_controller_run, unsynced_informers, unsynced_source};
use super::withdrawal::Withdrawal;
use crate::base::error::Lagging;
use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::informers::factory::FactoryCore;
use crate::informers::informer::Round;
use crate::informers::informer::shard_setup::ShardSetup;
use crate::operators::controller::{Barrier, SyncLimits};
use crate::operators::leader::Elector;
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};
use informer_operator::__private::leader::{Activity, Holder, Term, TermAction, TermState};
use informer_operator::leader::Input;

pub(crate) enum ShardFailure {
    /// The shard's informer has died, or it or another source did not sync.
    Informer(Lagging),
    CachesBehind(Vec<Lagging>),
    /// Cancelled work under this candidate's Lease has not returned.
    Stuck(Arc<Elector>),
}

pub(super) struct Slot {
    pub(super) shard: Shard,
    pub(super) elector: Arc<Elector>,
    /// Present from the start of the shard until all of its threads or tasks have ended.
    pub(super) factory: Option<Arc<dyn ManagedFactory>>,
    startup: ShardStartup,
    term: Term,
    /// The shard's *fence*. It reconciles and writes only while this is set and its Lease is held.
    is_fence_open: Arc<AtomicBool>,
}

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
            is_fence_open: Arc::new(AtomicBool::new(false)),
        }
    }

    pub(super) fn advance_startup(&mut self, now: impl Fn() -> Time, poller: &LeasePoller, host: &dyn ShardHost) {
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
                let barrier = self.start(host);
                self.startup = ShardStartup::Running { since: now(), barrier };
            }
            ShardStartup::Acquired { .. } | ShardStartup::Running { .. } => {}
        }
    }

    /// Starts the shard's factory with an open fence, or wakes the one that has stayed after a lost Lease.
    fn start(&mut self, host: &dyn ShardHost) -> Barrier {
        let elector = Arc::clone(&self.elector);
        let is_fence_open = Arc::clone(&self.is_fence_open);
        let may_run = move || is_fence_open.load(Ordering::Acquire) && elector.is_leader();
        // The caches must catch up to this moment. It precedes the start, so the shard's first list suffices.
        let round = Round::now();
        self.is_fence_open.store(true, Ordering::Release);
        let start_shard = || ShardSetup::run(|| host.start_shard(self.shard, Arc::new(may_run)));
        let factory = self.factory.get_or_insert_with(start_shard);
        let barrier = Barrier::new(factory.core(), round);
        self.open_fence_and_wake();
        barrier
    }

    /// Lets the shard's controllers run once the caches have caught up. Returns a failure if an informer has died, or
    /// if a sync or cancelled work takes too long.
    pub(super) fn supervise(&mut self, now: Time, limits: SyncLimits) -> Option<ShardFailure> {
        let factory = self.factory.as_ref()?.core();
        if self.term.is_overdue(now) {
            return Some(ShardFailure::Stuck(Arc::clone(&self.elector)));
        }
        let is_late = limits.is_late(now.since(self.running_since()?), factory);
        let ShardStartup::Running { barrier, .. } = &mut self.startup else { return None };
        let failed = unsynced_informers(factory).find(|informer| informer.dead || is_late);
        // A new shard catches up by its first list.
        let behind =
            barrier.poll(factory, limits).err().filter(|_| factory.progress_deadline(limits.timeout).is_none());
        failed.map(ShardFailure::Informer).or(behind.map(ShardFailure::CachesBehind))
    }

    fn core(&self) -> Option<&FactoryCore> {
        self.factory.as_ref().map(|factory| factory.core())
    }

    /// When the shard started, if it has and is not ending.
    fn running_since(&self) -> Option<Time> {
        match self.startup {
            ShardStartup::Running { since, .. } if self.term.state() == TermState::Open => Some(since),
            ShardStartup::Campaigning | ShardStartup::Acquired { .. } | ShardStartup::Running { .. } => None,
        }
    }

    /// True if the shard is running and its informers have synced. With `independent_controllers`, the sources of one
    /// controller are enough.
    pub(super) fn can_work(&self, limits: SyncLimits) -> bool {
        let Some(factory) = self.running_since().and(self.core()) else { return false };
        if limits.holds_controllers {
            can_any_controller_run(factory)
        } else {
            unsynced_informers(factory).next().is_none()
        }
    }

    /// If each of the shard's controllers has a source that fails to sync, closes the fence and takes the factory,
    /// whose informers keep trying. The caller has to give up the shard's Lease.
    pub(super) fn withdraw(&mut self, limits: SyncLimits) -> Option<Withdrawal> {
        let since = self.running_since()?;
        let factory = self.factory.as_ref()?.core();
        if can_any_controller_run(factory) || !limits.is_every_controller_blocked(factory) {
            return None;
        }
        self.close_fence();
        // A controller may have started before the fence closed.
        if can_any_controller_run(factory) {
            self.open_fence_and_wake();
            return None;
        }
        self.startup = ShardStartup::Campaigning;
        Some(Withdrawal { factory: self.factory.take()?, since })
    }

    fn open_fence_and_wake(&self) {
        self.is_fence_open.store(true, Ordering::Release);
        if let Some(factory) = &self.factory {
            factory.core().wake_controllers();
        }
    }

    fn close_fence(&self) {
        self.is_fence_open.store(false, Ordering::Release);
    }

    /// True if the shard has a factory whose barrier still holds the controllers, or that has an unsynced source.
    fn is_catching_up(&self) -> bool {
        self.core().is_some_and(|factory| !factory.is_fresh() || unsynced_source(factory).is_some())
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

    /// True while the shard waits for its work to end or for its caches, which sends no signal.
    pub(super) fn needs_polling(&self) -> bool {
        self.term.is_ending() || (self.running_since().is_some() && self.is_catching_up())
    }

    /// Begins to hand the shard over. Running reconciles get `timeout` to finish.
    pub(super) fn leave(&mut self, now: Time, timeout: Duration) {
        self.term.leave(now, timeout);
    }

    pub(super) fn abort(&mut self, now: Time) {
        if let Some(action) = self.term.abort(now) {
            self.perform(action);
        }
    }

    /// Reacts to a lost Lease and continues a handover. Returns true once both the work and the election have ended.
    pub(super) fn poll_end(&mut self, now: Time, timeout: Duration) -> bool {
        if self.elector.has_ended()
            && let Some(action) = self.term.lose_lease(now, timeout)
        {
            self.perform(action);
        }
        if let (TermState::Draining { .. }, Some(factory)) = (self.term.state(), self.core()) {
            for controller in factory.controllers() {
                controller.stop();
            }
        }
        // This loop ends, because each action moves the term or the factory to a later state.
        while self.term.is_ending()
            && let Some(action) = self.term.poll(now, self.activity())
        {
            self.perform(action);
        }
        self.term.state() == TermState::Ended && self.elector.has_ended()
    }

    /// How much of the shard still runs. `Idle` means that only its informers do.
    fn activity(&self) -> Activity {
        let Some(factory) = self.core() else { return Activity::Stopped };
        if matches!(self.term.state(), TermState::Cancelling { .. }) {
            // The controllers stay for the next term, and the closed fence keeps them from starting a reconcile.
            return if factory.running_reconcile().is_some() { Activity::Busy } else { Activity::Idle };
        }
        if factory.has_stopped() {
            return Activity::Stopped;
        }
        let is_busy = factory.is_stopping() || factory.controllers().iter().any(|controller| !controller.is_stopped());
        if is_busy { Activity::Busy } else { Activity::Idle }
    }

    fn perform(&mut self, action: TermAction) {
        match action {
            // The Lease is lost. The factory stays for the next term.
            TermAction::Cancel => {
                self.close_fence();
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
                self.close_fence();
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
            // A cancelled write may still reach the server, so the Lease is left to expire.
            TermAction::Abandon => {
                self.elector.handle(Input::Abandon);
                self.factory = None;
            }
        }
    }
}
