//! The order in which a manager stops.
//!
//! ```text
//!  Draining ─────► AfterSync tasks ─► Informers ─► Releasing ─► BeforeSync tasks
//!     │ timeout      ▲                   │ aborted                 ▲
//!  Aborting ─────────┘                   └─────────────────────────┘
//!     ▲ Lease lost
//! ```
//!
//! The stages share the shutdown timeout. Each gets at least [`ABORT_TIMEOUT`], so that one stuck task does not make the
//! later ones fail too.

use super::{ManagerCore, ManagerStep, POLL_INTERVAL, Phase};
use crate::guard;
use crate::manager::exit::{ManagerError, StopReason};
use crate::manager::task::RunWhen;
use crate::sharding::{ABORT_TIMEOUT, ShardGroup};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, deadline};
use informer_core::leader::Input;
use std::mem;
use std::time::Instant;

/// A shutdown in progress.
#[derive(Clone, Copy)]
pub(super) struct Shutdown {
    stage: Stage,
    /// The deadline of this stage.
    until: Instant,
    /// The deadline of all stages.
    deadline: Instant,
    /// The leader's work was cancelled, so the Lease is not released.
    is_aborted: bool,
}

/// What a shutdown is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Reconciles and leader tasks finish. The caches stay current and the Lease is renewed.
    Draining,
    /// Reconciles and leader tasks were cancelled.
    Aborting,
    AfterSyncTasks,
    Informers,
    Releasing,
    BeforeSyncTasks,
}

impl ManagerCore {
    pub(super) fn begin_drain(
        &mut self,
        now: Instant,
        result: Result<StopReason, ManagerError>,
    ) -> Option<ManagerStep> {
        _ = guard::call(|| match &result {
            Ok(reason) => tracing::info!("shutting down: {reason}"),
            Err(error) => tracing::warn!("shutting down: {error}"),
        });
        self.handle.0.failed.store(result.is_err(), Ordering::Release);
        self.result = result;
        let tasks = &self.handle.0.tasks;
        let deadline = deadline(now, self.shutdown_timeout);
        tasks.drop_unstarted();
        let until = if tasks.is_running(RunWhen::Leader) { deadline.max(now + ABORT_TIMEOUT) } else { deadline };
        self.phase = Phase::Stopping(Shutdown { stage: Stage::Draining, until, deadline, is_aborted: false });
        None
    }

    pub(super) fn begin_abort(&mut self, now: Instant, error: ManagerError) -> Option<ManagerStep> {
        self.abort();
        _ = guard::call(|| tracing::warn!("aborting: {error}"));
        self.fail(error);
        let until = now + ABORT_TIMEOUT;
        let deadline = self.shutdown_deadline(now);
        self.phase = Phase::Stopping(Shutdown { stage: Stage::Aborting, until, deadline, is_aborted: true });
        None
    }

    /// Advances the shutdown. A stage ends when its work has stopped or its deadline has passed.
    pub(super) fn shut_down(&mut self, shutdown: Shutdown, seen: u64, now: Instant) -> Option<ManagerStep> {
        let Shutdown { stage, until, is_aborted, .. } = shutdown;
        self.end_term_if_lost(now);
        let tasks = Arc::clone(&self.handle.0.tasks);
        let failure = tasks.take_failure();
        let holds_lease = !is_aborted && !matches!(stage, Stage::Releasing | Stage::BeforeSyncTasks);
        if holds_lease && let Some(error) = self.handle.lease_lost() {
            return self.begin_abort(now, error);
        }
        if let Some(error) = failure {
            self.fail(error);
        }

        let poll = Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)));
        let is_late = now >= until;
        match stage {
            Stage::Draining | Stage::Aborting if self.stop_leader_work() => {
                self.enter(Stage::AfterSyncTasks, shutdown, now)
            }
            Stage::Draining if is_late => {
                tasks.report_overdue(RunWhen::Leader);
                self.begin_abort(
                    now,
                    self.overdue_tasks().unwrap_or(ManagerError::ShutdownTimeout(self.shutdown_timeout)),
                )
            }
            Stage::Aborting if is_late => {
                tasks.report_overdue(RunWhen::Leader);
                // Cancelled work is still running, so the process should exit before the next leader starts.
                self.enter(Stage::AfterSyncTasks, Shutdown { deadline: now, ..shutdown }, now)
            }
            Stage::Draining | Stage::Aborting => poll,
            Stage::AfterSyncTasks if tasks.poll_stop(RunWhen::AfterSync, now, until).is_some() => poll,
            Stage::AfterSyncTasks => {
                self.handle.0.factory.request_stop();
                self.enter(Stage::Informers, shutdown, now)
            }
            Stage::Informers if is_aborted && (self.is_idle() || is_late || !self.stop_leader_work()) => {
                self.enter(Stage::BeforeSyncTasks, shutdown, now)
            }
            Stage::Informers if self.is_idle() => {
                self.close(Input::Release);
                self.enter(Stage::Releasing, shutdown, now)
            }
            Stage::Informers if is_late => self.begin_abort(now, ManagerError::ShutdownTimeout(self.shutdown_timeout)),
            // The requests of an election have their own timeouts.
            Stage::Releasing if self.have_elections_ended() => self.enter(Stage::BeforeSyncTasks, shutdown, now),
            Stage::Informers | Stage::Releasing => poll,
            Stage::BeforeSyncTasks if tasks.poll_stop(RunWhen::BeforeSync, now, until).is_some() => poll,
            Stage::BeforeSyncTasks => {
                self.phase = Phase::Stopped;
                None
            }
        }
    }

    /// The first failure, or else why the manager stopped.
    pub(super) fn take_result(&mut self) -> Result<StopReason, ManagerError> {
        // Tasks of later stages may have joined the list.
        if matches!(self.result, Err(ManagerError::TasksNotStopped { .. })) {
            self.result = Ok(StopReason::Requested);
        }
        for error in self.overdue_tasks().into_iter().chain(self.handle.0.tasks.take_failure()) {
            self.fail(error);
        }
        mem::replace(&mut self.result, Ok(StopReason::Requested))
    }

    fn enter(&mut self, stage: Stage, shutdown: Shutdown, now: Instant) -> Option<ManagerStep> {
        let earliest = now + ABORT_TIMEOUT;
        let is_urgent = shutdown.is_aborted && stage == Stage::Informers;
        let until = if is_urgent { earliest } else { shutdown.deadline.max(earliest) };
        self.phase = Phase::Stopping(Shutdown { stage, until, ..shutdown });
        None
    }

    fn shutdown_deadline(&self, now: Instant) -> Instant {
        if let Phase::Stopping(shutdown) = self.phase {
            shutdown.deadline
        } else {
            deadline(now, self.shutdown_timeout)
        }
    }

    /// Asks the controllers and the leader tasks to stop. Returns true once they have.
    fn stop_leader_work(&self) -> bool {
        let tasks = &self.handle.0.tasks;
        let controllers = self.handle.gather(|factory| factory.controllers());
        controllers.iter().for_each(|controller| controller.stop());
        tasks.stop(RunWhen::Leader);
        !tasks.is_running(RunWhen::Leader)
            && (controllers.iter().all(|controller| controller.is_stopped()) || self.is_idle())
    }

    /// True if no thread or task of the factory or of a shard is left.
    fn is_idle(&self) -> bool {
        self.handle.factory().lives().count() == 0 && self.handle.0.shards.lock().is_empty()
    }

    fn have_elections_ended(&self) -> bool {
        self.handle.elector().is_none_or(|one| one.check().is_err()) && self.groups.iter().all(ShardGroup::has_ended)
    }

    fn overdue_tasks(&self) -> Option<ManagerError> {
        let tasks = Some(self.handle.0.tasks.overdue()).filter(|tasks| !tasks.is_empty())?;
        Some(ManagerError::TasksNotStopped { tasks, timeout: self.shutdown_timeout })
    }

    fn fail(&mut self, error: ManagerError) {
        self.handle.0.failed.store(true, Ordering::Release);
        if self.result.is_ok() {
            self.result = Err(error);
        }
    }

    /// Cancels the leader's work. The Lease is not released, because that work may still have a request in flight.
    fn abort(&mut self) {
        self.groups.iter_mut().for_each(ShardGroup::abort);
        self.close(Input::Abandon);
        self.handle.factory().dependents().iter().for_each(|controller| controller.abort());
        self.handle.0.tasks.cancel(RunWhen::Leader);
        self.handle.0.tasks.drop_unstarted();
    }

    fn close(&self, end_election: Input<'_>) {
        self.handle.0.hooks.closed.store(true, Ordering::Release);
        if let Some(elector) = self.handle.elector() {
            elector.handle(end_election);
        }
    }
}

impl Drop for ManagerCore {
    fn drop(&mut self) {
        self.abort();
        self.stop_checks();
        let shared = &self.handle.0;
        let factory = self.handle.factory();
        shared.factory.request_stop();
        // A check may hold a handle, which would keep it alive.
        [&shared.readiness, &shared.liveness].iter().for_each(|checks| checks.clear());
        match self.host.as_ref().filter(|_| !matches!(self.phase, Phase::Stopped) && !shared.tasks.all().is_empty()) {
            None => shared.tasks.all().iter().for_each(|task| task.cancel()),
            Some(host) => {
                let tasks = Arc::clone(&shared.tasks);
                let io = Arc::clone(host);
                let changed = Arc::clone(factory.changed());
                let clock = factory.clock();
                let deadline = self.shutdown_deadline(factory.clock().instant_now());
                let stop = async move { tasks.stop_all(&*io, &changed, clock, deadline).await };
                host.spawn("informer-shutdown", Box::pin(stop));
            }
        }
        if let Some(host) = &self.host {
            host.request_stop();
        }
    }
}
