//! How a running replica becomes the leader, and a standby again. A *term* is one period of holding the Lease.
//!
//! ```text
//! standby ── Lease acquired ──► the caches catch up ──► controllers and leader tasks run
//!    ▲                                                           │ Lease lost
//!    └── the work has returned ◄── the work is cancelled ◄───────┘
//! ```
//!
//! If the caches do not catch up in time, the replica releases the Lease, and stays out of the election for a while.
//!
//! Both ways back need `standby_on_lease_loss`. Without it, or if the cancelled work does not return in time, the
//! manager aborts, which `shutdown` carries out. The core's `Term` makes these decisions.

use super::ManagerCore;
use crate::base::guard;
use crate::base::observe::Observed;
use crate::informers::informer::Round;
use crate::operators::controller::Barrier;
use crate::operators::manager::exit::ManagerError;
use crate::operators::manager::task::RunWhen;
use informer_core::Escaped;
use informer_operator::__private::leader::{Activity, TermAction};
use informer_operator::leader::Input;
use std::time::Instant;

/// What the manager does after it has advanced its term.
pub(super) enum TermProgress {
    /// It is a standby or a working leader, and waits for a signal.
    Settled,
    /// It waits for caches, tasks or cancelled work, and has to poll.
    Pending,
    /// It has begun to stop.
    Stopping,
}

impl ManagerCore {
    /// Starts the leader's work once the Lease is held, or continues to end a lost term.
    pub(super) fn advance_term(&mut self, now: Instant) -> TermProgress {
        if self.term.is_ending() {
            return self.finish_lost_term(now);
        }
        if let Some(elector) = self.handle.elector()
            && self.campaigns_again_at.is_some_and(|at| now >= at)
        {
            if !elector.has_ended() {
                return TermProgress::Pending;
            }
            self.campaigns_again_at = None;
            elector.campaign_again();
        }

        // Readiness depends on a dry run of a Lease update, so that ends first. The elector notifies the manager then.
        let awaits_dry_run = || self.handle.elector().is_some_and(|elector| elector.is_checking_permission());
        let factory = self.handle.factory();
        if self.barrier.is_none() && self.handle.is_leader() && !awaits_dry_run() {
            // A term begins. The caches need every write from before now, or without an election, before the start.
            let round = if self.handle.elector().is_some() { Round::now() } else { self.started };
            self.barrier = Some(Barrier::new(factory, round));
            factory.wake_controllers();
        }
        let limits = self.sync_limits();
        let Some(barrier) = &mut self.barrier else { return TermProgress::Settled };

        // The barrier holds the controllers until the caches have caught up. The factory is then fresh.
        if let Err(behind) = barrier.poll(factory, limits) {
            return self.give_up_term(now, ManagerError::CachesBehind(behind));
        }

        // Leader tasks also wait for slow caches that the controllers go on without, and for other tasks to start.
        let tasks = &self.handle.0.tasks;
        let has_tasks = tasks.of(RunWhen::Leader).next().is_some();
        let must_wait = !factory.is_fresh()
            || (has_tasks && barrier.holds_tasks(factory, limits.timeout))
            || tasks.starting_until(now).is_some();
        if must_wait {
            return TermProgress::Pending;
        }
        self.start_tasks(RunWhen::Leader, now);
        TermProgress::Settled
    }

    /// Ends a term whose work has never started. A replica that can be a standby goes on serving from its caches.
    fn give_up_term(&mut self, now: Instant, error: ManagerError) -> TermProgress {
        let factory = self.handle.factory();
        let Some(elector) = self.handle.elector().filter(|_| factory.operator.rejoins) else {
            self.begin_drain(now, Err(error));
            return TermProgress::Stopping;
        };
        let pause = elector.lease_duration();
        elector.step_down();
        factory.observe(&Observed::Ignored(&format!(
            "this replica releases its Lease, and stays a standby for at least {pause:?}: {error}"
        )));
        self.barrier = None;
        self.campaigns_again_at = Some(now + pause);
        TermProgress::Settled
    }

    /// Reacts to a lost Lease, whose writes are already refused. Returns the loss if the manager has to abort.
    /// Otherwise the first call after the loss cancels the leader's work.
    pub(super) fn check_lease(&mut self) -> Option<ManagerError> {
        let loss = self.lease_loss()?;
        if self.term.lose_lease(self.time(), self.shutdown_timeout)? == TermAction::Abort {
            return Some(loss);
        }
        self.barrier = None;
        self.handle.factory().cancel_term();
        self.handle.0.tasks.cancel(RunWhen::Leader);
        None
    }

    /// Makes this replica a standby once the work of its lost term has ended. Aborts if that work is overdue.
    fn finish_lost_term(&mut self, now: Instant) -> TermProgress {
        let time = self.time();
        let tasks = &self.handle.0.tasks;
        let reconcile = self.handle.factory().running_reconcile();
        let is_busy = reconcile.is_some() || tasks.is_running(RunWhen::Leader);
        let activity = if is_busy { Activity::Busy } else { Activity::Idle };
        if self.term.poll(time, activity) == Some(TermAction::Rejoin) {
            self.handle.factory().prepare_next_term();
            tasks.renew_leader_tasks();
            _ = guard::call(|| tracing::info!("continuing as a standby"));
            self.handle.elector().expect("a Lease was lost").handle(Input::Rejoin);
            return TermProgress::Settled;
        }
        if !self.term.is_overdue(time) {
            return TermProgress::Pending;
        }
        tasks.report_overdue(RunWhen::Leader);
        if let Some(reconcile) = reconcile {
            let message = format!(
                "the reconcile of {} in controller {} did not stop in time",
                reconcile.key, reconcile.controller
            );
            _ = guard::call(|| tracing::warn!("{}", Escaped(&message)));
        }
        self.begin_abort(now, self.lease_loss().expect("the election stays ended until it is rejoined"));
        TermProgress::Stopping
    }

    fn lease_loss(&self) -> Option<ManagerError> {
        ManagerError::if_lease_lost(self.handle.elector()?)
    }

    /// Rejects a leader task that can run only once, if it would silently be missing from every later term.
    pub(super) fn check_leader_tasks(&self) -> Result<(), ManagerError> {
        let may_rejoin =
            self.handle.factory().operator.rejoins && self.handle.elector().is_some() && self.planning.is_none();
        match self.handle.0.tasks.of(RunWhen::Leader).find(|task| may_rejoin && !task.is_repeated) {
            None => Ok(()),
            Some(task) => Err(ManagerError::InvalidOptions(format!(
                "with standby_on_lease_loss(), the leader task \"{}\" must be able to start again; add it with add_leader_task()",
                Escaped(&task.name)
            ))),
        }
    }
}
