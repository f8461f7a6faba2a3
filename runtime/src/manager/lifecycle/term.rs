//! How a running replica becomes the leader, and a standby again.
//!
//! ```text
//! Standby ── Lease acquired ──► Leading: the caches catch up, then reconciles and leader tasks run
//!    ▲                             │ Lease lost, with `standby_on_lease_loss`
//!    └──── its work has ended ── Ending ── shutdown timeout ──► the manager fails
//! ```
//!
//! The replica competes for the Lease again only after the work of the last term has ended, so two terms never overlap.

use super::ManagerCore;
use crate::controller::Barrier;
use crate::guard;
use crate::informer::Round;
use crate::manager::exit::ManagerError;
use crate::manager::task::RunWhen;
use crate::sharding::ABORT_TIMEOUT;
use crate::sync::deadline;
use informer_core::Escaped;
use informer_core::leader::Input;
use std::time::Instant;

/// Whether a running replica is a standby, leads, or is ending its term as the leader.
pub(super) enum Term {
    Standby,
    Leading(Barrier),
    Ending { until: Instant },
}

impl ManagerCore {
    /// Returns whether nothing is left to poll for, or `None` if the manager has begun to stop.
    pub(super) fn advance_term(&mut self, now: Instant) -> Option<bool> {
        self.end_term_if_lost(now);
        let factory = self.handle.factory();
        // The dry run decides readiness, so it ends before the leader's work starts. The elector notifies the manager then.
        let is_checking = || self.handle.elector().is_some_and(|elector| elector.is_checking_permission());
        if matches!(self.term, Term::Standby) && self.handle.is_leader() && !is_checking() {
            let round = if self.handle.elector().is_some() { Round::now() } else { self.started };
            self.term = Term::Leading(Barrier::new(factory, round));
            for controller in factory.controllers() {
                controller.signal().notify();
            }
        }
        let limits = self.sync_limits();
        match &mut self.term {
            Term::Standby => Some(true),
            Term::Leading(barrier) => {
                if let Err(behind) = barrier.poll(factory, limits) {
                    self.begin_drain(now, Err(ManagerError::CachesBehind(behind)));
                    return None;
                }
                let is_prepared = factory.is_fresh() && self.handle.0.tasks.starting_until(now).is_none();
                if is_prepared {
                    self.start_tasks(RunWhen::Leader, now);
                }
                Some(is_prepared)
            }
            &mut Term::Ending { until } => self.finish_term(now, until),
        }
    }

    /// Cancels the leader's work if the Lease is lost and the replica is to continue. Its writes are already refused.
    pub(super) fn end_term_if_lost(&mut self, now: Instant) {
        if self.handle.factory().rejoins && !matches!(self.term, Term::Ending { .. }) && self.lease_loss().is_some() {
            self.handle.factory().end_term();
            self.handle.0.tasks.cancel(RunWhen::Leader);
            self.term = Term::Ending { until: deadline(now, self.shutdown_timeout.max(ABORT_TIMEOUT)) };
        }
    }

    /// Makes this replica a standby once the work of its lost term has ended. Returns whether it is one now, or `None`
    /// if the work has outlasted `until`.
    fn finish_term(&mut self, now: Instant, until: Instant) -> Option<bool> {
        let tasks = &self.handle.0.tasks;
        let reconcile = self.handle.factory().running_reconcile();
        if reconcile.is_none() && !tasks.is_running(RunWhen::Leader) {
            self.handle.factory().prepare_next_term();
            tasks.renew_leader_tasks();
            self.term = Term::Standby;
            _ = guard::call(|| tracing::info!("continuing as a standby"));
            self.handle.elector().expect("a Lease was lost").handle(Input::Rejoin);
            return Some(true);
        }
        if now < until {
            return Some(false);
        }
        tasks.report_overdue(RunWhen::Leader);
        if let Some(reconcile) = reconcile {
            _ = guard::call(|| tracing::warn!("{} did not stop in time", Escaped(&reconcile)));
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
