//! The order in which a manager stops.
//!
//! ```text
//! Leader's work ─► AfterSync tasks ─► Informers ─► Elections ─► BeforeSync tasks
//!       ▲                                 │ │ overdue                ▲
//!       └───── abort, at most once ───────┘ └────────────────────────┘
//! ```
//!
//! The core's `Term` decides when to abort, and whether the Lease is released. The stages share the shutdown timeout. Each gets
//! at least [`ABORT_TIMEOUT`], so that one stuck task does not make the later ones fail too.

use super::{ManagerCore, ManagerPhase, ManagerStep, POLL_INTERVAL};
use crate::guard;
use crate::manager::exit::{ManagerError, StopReason};
use crate::manager::task::RunWhen;
use crate::sharding::ShardGroup;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, deadline};
use informer_core::__private::leader::{ABORT_TIMEOUT, Activity, TermAction};
use informer_core::leader::Input;
use std::mem;
use std::time::Instant;

/// A shutdown in progress.
#[derive(Clone, Copy)]
pub(super) struct Shutdown {
    stage: ShutdownStage,
    /// The deadline of all stages.
    deadline: Instant,
}

/// What a shutdown is waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShutdownStage {
    /// Reconciles and leader tasks finish, or were cancelled.
    LeaderWork,
    AfterSyncTasks {
        until: Instant,
    },
    Informers,
    Elections,
    BeforeSyncTasks {
        until: Instant,
    },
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
        // A standby that won the Lease now would hold it without reconciling.
        if let Some(elector) = self.handle.elector() {
            elector.end_campaign();
        }
        let tasks = &self.handle.0.tasks;
        tasks.drop_unstarted();
        let timeout = self.shutdown_timeout;
        let drain_timeout = if tasks.is_running(RunWhen::Leader) { timeout.max(ABORT_TIMEOUT) } else { timeout };
        self.term.leave(self.time(), drain_timeout);
        self.enter(ShutdownStage::LeaderWork, deadline(now, timeout))
    }

    pub(super) fn begin_abort(&mut self, now: Instant, error: ManagerError) -> Option<ManagerStep> {
        self.abort();
        _ = guard::call(|| tracing::warn!("aborting: {error}"));
        self.fail(error);
        self.enter(ShutdownStage::LeaderWork, self.shutdown_deadline(now))
    }

    /// Advances the shutdown. A stage ends when its work has stopped or its deadline has passed.
    pub(super) fn shut_down(&mut self, shutdown: Shutdown, seen: u64, now: Instant) -> Option<ManagerStep> {
        let Shutdown { stage, deadline } = shutdown;
        let tasks = Arc::clone(&self.handle.0.tasks);
        let failure = tasks.take_failure();
        if let Some(error) = self.check_lease() {
            return self.begin_abort(now, error);
        }
        if let Some(error) = failure {
            self.fail(error);
        }

        let is_waiting = match stage {
            ShutdownStage::LeaderWork | ShutdownStage::Informers => false,
            ShutdownStage::AfterSyncTasks { until } => tasks.poll_stop(RunWhen::AfterSync, now, until).is_some(),
            // The requests of an election have their own timeouts.
            ShutdownStage::Elections => !self.have_elections_ended(),
            ShutdownStage::BeforeSyncTasks { until } => tasks.poll_stop(RunWhen::BeforeSync, now, until).is_some(),
        };
        let wait = Some(ManagerStep::Wait(seen, Some(now + POLL_INTERVAL)));
        if is_waiting {
            return wait;
        }

        let activity = self.stop_leader_work(stage);
        let time = self.time();
        let action = self.term.poll(time, activity);
        let is_overdue = self.term.is_overdue(time);
        let timed_out = ManagerError::ShutdownTimeout(self.shutdown_timeout);
        let until = deadline.max(now + ABORT_TIMEOUT);
        if stage == ShutdownStage::Informers && (is_overdue || action == Some(TermAction::Abort)) {
            self.handle.factory().report_stuck_handlers();
        }
        match (stage, action) {
            (ShutdownStage::LeaderWork, Some(TermAction::Abort)) => {
                tasks.report_overdue(RunWhen::Leader);
                self.begin_abort(now, self.overdue_tasks().unwrap_or(timed_out))
            }
            (_, Some(TermAction::Abort)) => self.begin_abort(now, timed_out),
            (_, Some(TermAction::Release)) => {
                self.close(Input::Release);
                self.enter(ShutdownStage::Elections, deadline)
            }
            (_, Some(TermAction::Abandon)) => {
                self.close(Input::Abandon);
                self.enter(ShutdownStage::Elections, deadline)
            }
            // These tasks may still read the caches.
            (ShutdownStage::LeaderWork, Some(TermAction::StopInformers)) => {
                self.enter(ShutdownStage::AfterSyncTasks { until }, deadline)
            }
            (ShutdownStage::LeaderWork, _) if is_overdue => {
                tasks.report_overdue(RunWhen::Leader);
                // Cancelled work is still running, so the process should exit before the next leader starts.
                self.enter(ShutdownStage::AfterSyncTasks { until: now + ABORT_TIMEOUT }, now)
            }
            (ShutdownStage::AfterSyncTasks { .. }, _) => {
                self.handle.0.factory.request_stop();
                self.enter(ShutdownStage::Informers, deadline)
            }
            (ShutdownStage::Informers, _) if is_overdue => {
                self.enter(ShutdownStage::BeforeSyncTasks { until }, deadline)
            }
            (ShutdownStage::LeaderWork | ShutdownStage::Informers, _) => wait,
            (ShutdownStage::Elections, _) => self.enter(ShutdownStage::BeforeSyncTasks { until }, deadline),
            (ShutdownStage::BeforeSyncTasks { .. }, _) => {
                self.phase = ManagerPhase::Stopped;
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

    fn enter(&mut self, stage: ShutdownStage, deadline: Instant) -> Option<ManagerStep> {
        self.phase = ManagerPhase::Stopping(Shutdown { stage, deadline });
        None
    }

    fn shutdown_deadline(&self, now: Instant) -> Instant {
        if let ManagerPhase::Stopping(shutdown) = self.phase {
            shutdown.deadline
        } else {
            deadline(now, self.shutdown_timeout)
        }
    }

    /// Asks the controllers and the leader tasks to stop, and returns what is left at this stage.
    fn stop_leader_work(&self, stage: ShutdownStage) -> Activity {
        let tasks = &self.handle.0.tasks;
        let controllers = self.handle.gather(|factory| factory.controllers());
        for controller in &controllers {
            controller.stop();
        }
        tasks.stop(RunWhen::Leader);
        let has_work_ended = !tasks.is_running(RunWhen::Leader)
            && (controllers.iter().all(|controller| controller.is_stopped()) || self.is_idle());
        match stage {
            _ if !has_work_ended => Activity::Busy,
            ShutdownStage::LeaderWork | ShutdownStage::AfterSyncTasks { .. } => Activity::Idle,
            ShutdownStage::Informers if !self.is_idle() => Activity::Busy,
            ShutdownStage::Informers | ShutdownStage::Elections | ShutdownStage::BeforeSyncTasks { .. } => {
                Activity::Stopped
            }
        }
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

    /// Cancels the leader's work. Unlike a single shard, it stops renewing at once, because the process is about to exit.
    fn abort(&mut self) {
        let time = self.time();
        self.term.abort(time);
        for group in &mut self.groups {
            group.abort(time);
        }
        self.close(Input::Abandon);
        for controller in self.handle.factory().dependents() {
            controller.abort();
        }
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
        match self
            .host
            .as_ref()
            .filter(|_| !matches!(self.phase, ManagerPhase::Stopped) && !shared.tasks.all().is_empty())
        {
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
