//! How a running replica becomes the leader, and a standby again.
//!
//! The core's `Term` decides how a term ends. This file carries out the endings that the manager survives, and `shutdown` the others.

use super::ManagerCore;
use crate::controller::Barrier;
use crate::guard;
use crate::informer::Round;
use crate::manager::exit::ManagerError;
use crate::manager::task::RunWhen;
use informer_core::__private::leader::{Activity, TermAction};
use informer_core::Escaped;
use informer_core::leader::Input;
use std::time::Instant;

impl ManagerCore {
    /// Returns whether nothing is left to poll for, or `None` if the manager has begun to stop.
    pub(super) fn advance_term(&mut self, now: Instant) -> Option<bool> {
        if self.term.is_ending() {
            return self.finish_lost_term(now);
        }
        let factory = self.handle.factory();
        // The dry run decides readiness, so it ends before the leader's work starts. The elector notifies the manager then.
        let is_checking = || self.handle.elector().is_some_and(|elector| elector.is_checking_permission());
        if self.barrier.is_none() && self.handle.is_leader() && !is_checking() {
            let round = if self.handle.elector().is_some() { Round::now() } else { self.started };
            self.barrier = Some(Barrier::new(factory, round));
            factory.wake_controllers();
        }
        let limits = self.sync_limits();
        let Some(barrier) = &mut self.barrier else { return Some(true) };
        if let Err(behind) = barrier.poll(factory, limits) {
            self.begin_drain(now, Err(ManagerError::CachesBehind(behind)));
            return None;
        }
        let tasks = &self.handle.0.tasks;
        let has_tasks = tasks.of(RunWhen::Leader).next().is_some();
        let is_prepared = factory.is_fresh()
            && !(has_tasks && barrier.holds_tasks(factory, limits.timeout))
            && tasks.starting_until(now).is_none();
        if is_prepared {
            self.start_tasks(RunWhen::Leader, now);
        }
        Some(is_prepared)
    }

    /// Reacts to a lost Lease, whose writes are already refused. Returns the loss if the manager has to abort.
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

    /// Makes this replica a standby once the work of its lost term has ended. Returns whether it is one now, or `None`
    /// if that work is overdue.
    fn finish_lost_term(&mut self, now: Instant) -> Option<bool> {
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
            return Some(true);
        }
        if !self.term.is_overdue(time) {
            return Some(false);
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
        None
    }

    fn lease_loss(&self) -> Option<ManagerError> {
        ManagerError::if_lease_lost(self.handle.elector()?)
    }

    /// A task that can run only once would silently be missing from every later term.
    pub(super) fn check_leader_tasks(&self) -> Result<(), ManagerError> {
        let has_terms = self.handle.factory().rejoins && self.handle.elector().is_some() && self.planning.is_none();
        match self.handle.0.tasks.of(RunWhen::Leader).find(|task| has_terms && !task.is_repeated) {
            None => Ok(()),
            Some(task) => Err(ManagerError::InvalidOptions(format!(
                "with standby_on_lease_loss(), the leader task \"{}\" must be able to start again; add it with add_leader_task()",
                Escaped(&task.name)
            ))),
        }
    }
}
