//! The order in which a manager stops.
//!
//! A shutdown begins as a *drain*, in which running reconciles and leader tasks may finish, or as an *abort*, which
//! cancels them and leaves the Lease to expire. Then it passes through these stages:
//!
//! | Stage | Waits for | If that takes too long |
//! |---|---|---|
//! | `LeaderWork` | reconciles and leader tasks | A drain aborts, and starts again here. An abort goes on. |
//! | `AfterSyncTasks` | those tasks, which may still read the caches | They are cancelled. |
//! | `Informers` | informers, handlers and shards | A drain aborts. An abort goes on at `BeforeSyncTasks`. |
//! | `Elections` | the last requests for the Leases, such as a release | Each request has its own timeout. |
//! | `BeforeSyncTasks` | those tasks | They are cancelled. |
//!
//! The stages share the shutdown timeout. Each gets at least [`ABORT_TIMEOUT`], so that one stuck task does not make
//! the later ones fail too. A drain's `LeaderWork` gets that minimum only if a leader task is running.
//! The core's `Term` ends `LeaderWork` and `Informers`, decides when to abort, and whether the Lease is released.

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

#[derive(Clone, Copy)]
pub(super) struct Shutdown {
    stage: ShutdownStage,
    /// The deadline of all stages.
    deadline: Instant,
}

/// What a shutdown is waiting for. A stage's tasks are cancelled at `until`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ShutdownStage {
    LeaderWork,
    AfterSyncTasks { until: Instant },
    Informers,
    Elections,
    BeforeSyncTasks { until: Instant },
}

impl ManagerCore {
    /// Begins a shutdown in which running work may finish. `result` is the reason or the failure behind it.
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

    /// Cancels the leader's work, and begins the shutdown or returns to its first stage.
    pub(super) fn begin_abort(&mut self, now: Instant, error: ManagerError) -> Option<ManagerStep> {
        self.abort();
        _ = guard::call(|| tracing::warn!("aborting: {error}"));
        self.fail(error);
        self.enter(ShutdownStage::LeaderWork, self.shutdown_deadline(now))
    }

    /// Advances the shutdown. Returns `None` after a change of stage, so that the caller continues at once.
    pub(super) fn shut_down(&mut self, shutdown: Shutdown, seen: u64, now: Instant) -> Option<ManagerStep> {
        let Shutdown { stage, deadline } = shutdown;
        // Taken first: a task that failed because its write was fenced must not hide the loss of the Lease.
        let failure = self.handle.0.tasks.take_failure();
        if let Some(error) = self.check_lease() {
            return self.begin_abort(now, error);
        }
        if let Some(error) = failure {
            self.fail(error);
        }
        let wait = ManagerStep::Wait(seen, Some(now + POLL_INTERVAL));
        if self.waits_for_tasks_or_elections(stage, now) {
            return Some(wait);
        }

        let activity = if self.stop_leader_work() { self.activity_after_work(stage) } else { Activity::Busy };
        let time = self.time();
        let action = self.term.poll(time, activity);
        let is_abort_overdue = self.term.is_overdue(time);
        if stage == ShutdownStage::Informers && (is_abort_overdue || action == Some(TermAction::Abort)) {
            self.handle.factory().report_stuck_handlers();
        }
        match action {
            Some(TermAction::Abort) => self.abort_after_timeout(stage, now),
            Some(TermAction::Release) => self.give_up_lease(Input::Release, deadline),
            Some(TermAction::Abandon) => self.give_up_lease(Input::Abandon, deadline),
            // The leader's work has ended. The informers stop after the tasks that may still read them.
            Some(TermAction::StopInformers) if stage == ShutdownStage::LeaderWork => {
                self.enter(ShutdownStage::AfterSyncTasks { until: deadline.max(now + ABORT_TIMEOUT) }, deadline)
            }
            Some(TermAction::StopInformers | TermAction::Cancel | TermAction::Rejoin) | None => {
                // Two stages await the term, until an abort is overdue. The others get here after their own wait.
                let awaits_term = matches!(stage, ShutdownStage::LeaderWork | ShutdownStage::Informers);
                if awaits_term && !is_abort_overdue { Some(wait) } else { self.leave_stage(shutdown, now) }
            }
        }
    }

    /// Goes on after a stage whose tasks or elections have ended, or whose abort has taken too long.
    fn leave_stage(&mut self, Shutdown { stage, deadline }: Shutdown, now: Instant) -> Option<ManagerStep> {
        match stage {
            ShutdownStage::LeaderWork => {
                self.handle.0.tasks.report_overdue(RunWhen::Leader);
                // Cancelled work is still running, so the process should exit before the next leader starts.
                self.enter(ShutdownStage::AfterSyncTasks { until: now + ABORT_TIMEOUT }, now)
            }
            ShutdownStage::AfterSyncTasks { .. } => {
                self.handle.0.factory.request_stop();
                self.enter(ShutdownStage::Informers, deadline)
            }
            ShutdownStage::Informers | ShutdownStage::Elections => {
                self.enter(ShutdownStage::BeforeSyncTasks { until: deadline.max(now + ABORT_TIMEOUT) }, deadline)
            }
            ShutdownStage::BeforeSyncTasks { .. } => {
                self.phase = ManagerPhase::Stopped;
                None
            }
        }
    }

    /// Asks the tasks of `stage` to stop. Returns true while the stage waits for those, or for the elections.
    fn waits_for_tasks_or_elections(&self, stage: ShutdownStage, now: Instant) -> bool {
        let tasks = &self.handle.0.tasks;
        match stage {
            ShutdownStage::LeaderWork | ShutdownStage::Informers => false,
            ShutdownStage::AfterSyncTasks { until } => tasks.poll_stop(RunWhen::AfterSync, now, until).is_some(),
            ShutdownStage::Elections => !self.have_elections_ended(),
            ShutdownStage::BeforeSyncTasks { until } => tasks.poll_stop(RunWhen::BeforeSync, now, until).is_some(),
        }
    }

    /// Aborts a drain that has not ended in time. The error names the leader tasks, if they are the cause.
    fn abort_after_timeout(&mut self, stage: ShutdownStage, now: Instant) -> Option<ManagerStep> {
        let mut error = ManagerError::ShutdownTimeout(self.shutdown_timeout);
        if stage == ShutdownStage::LeaderWork {
            self.handle.0.tasks.report_overdue(RunWhen::Leader);
            error = self.overdue_tasks().unwrap_or(error);
        }
        self.begin_abort(now, error)
    }

    fn give_up_lease(&mut self, release_or_abandon: Input<'_>, deadline: Instant) -> Option<ManagerStep> {
        self.fence_and_end_election(release_or_abandon);
        self.enter(ShutdownStage::Elections, deadline)
    }

    /// The first failure, or else why the manager stopped.
    pub(super) fn take_result(&mut self) -> Result<StopReason, ManagerError> {
        // `overdue_tasks` renews this error below, with the tasks of later stages.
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
        let ManagerPhase::Stopping(shutdown) = self.phase else { return deadline(now, self.shutdown_timeout) };
        shutdown.deadline
    }

    /// Asks the controllers and the leader tasks to stop. Returns true if they have.
    fn stop_leader_work(&self) -> bool {
        let tasks = &self.handle.0.tasks;
        let controllers = self.handle.gather(|factory| factory.controllers());
        for controller in &controllers {
            controller.stop();
        }
        tasks.stop(RunWhen::Leader);
        !tasks.is_running(RunWhen::Leader)
            && (controllers.iter().all(|controller| controller.is_stopped()) || self.have_factories_stopped())
    }

    /// What the term is told once the leader's work has ended.
    fn activity_after_work(&self, stage: ShutdownStage) -> Activity {
        match stage {
            ShutdownStage::LeaderWork | ShutdownStage::AfterSyncTasks { .. } => Activity::Idle,
            ShutdownStage::Informers if !self.have_factories_stopped() => Activity::Busy,
            ShutdownStage::Informers | ShutdownStage::Elections | ShutdownStage::BeforeSyncTasks { .. } => {
                Activity::Stopped
            }
        }
    }

    /// True if no thread or task of the factory or of a shard is left.
    fn have_factories_stopped(&self) -> bool {
        self.handle.factory().lives().count() == 0 && self.handle.0.shards.lock().is_empty()
    }

    fn have_elections_ended(&self) -> bool {
        self.handle.elector().is_none_or(|elector| elector.has_ended()) && self.groups.iter().all(ShardGroup::has_ended)
    }

    fn overdue_tasks(&self) -> Option<ManagerError> {
        let tasks = Some(self.handle.0.tasks.overdue()).filter(|tasks| !tasks.is_empty())?;
        Some(ManagerError::TasksNotStopped { tasks, timeout: self.shutdown_timeout })
    }

    /// Makes the health check fail, and `run` return `error` unless it has an earlier one.
    fn fail(&mut self, error: ManagerError) {
        self.handle.0.failed.store(true, Ordering::Release);
        if self.result.is_ok() {
            self.result = Err(error);
        }
    }

    /// Cancels the work of the leader and of all shards. It stops renewing the Leases at once, which a shard that
    /// aborts alone does not, because the process is about to exit.
    fn abort(&mut self) {
        let time = self.time();
        self.term.abort(time);
        for group in &mut self.groups {
            group.abort(time);
        }
        self.fence_and_end_election(Input::Abandon);
        for controller in self.handle.factory().dependents() {
            controller.abort();
        }
        self.handle.0.tasks.cancel(RunWhen::Leader);
        self.handle.0.tasks.drop_unstarted();
    }

    /// Refuses all further reconciles and their writes, and only then ends the election.
    fn fence_and_end_election(&self, release_or_abandon: Input<'_>) {
        self.handle.0.hooks.closed.store(true, Ordering::Release);
        if let Some(elector) = self.handle.elector() {
            elector.handle(release_or_abandon);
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
        // A user's health check may hold a handle of the manager, which would keep both alive.
        shared.readiness.clear();
        shared.liveness.clear();

        let has_tasks_to_stop = || !matches!(self.phase, ManagerPhase::Stopped) && !shared.tasks.all().is_empty();
        match &self.host {
            // A drop cannot wait, so the tasks are stopped in their order in the background.
            Some(host) if has_tasks_to_stop() => {
                let tasks = Arc::clone(&shared.tasks);
                let io = Arc::clone(host);
                let changed = Arc::clone(factory.changed());
                let clock = factory.clock();
                let deadline = self.shutdown_deadline(factory.clock().instant_now());
                let stop = async move { tasks.stop_all(&*io, &changed, clock, deadline).await };
                host.spawn("informer-shutdown", Box::pin(stop));
            }
            Some(_) | None => {
                for task in &shared.tasks.all() {
                    task.cancel();
                }
            }
        }
        if let Some(host) = &self.host {
            host.request_stop();
        }
    }
}
