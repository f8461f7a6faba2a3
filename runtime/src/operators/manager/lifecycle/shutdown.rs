//! The order in which a manager stops.
//!
//! A shutdown begins as a *drain*, in which running reconciles and leader tasks may finish, or as an *abort*, which
//! cancels them and leaves the Lease to expire. Both pass through the stages below, from top to bottom.
//!
//! The core's `Term` times the drain or abort, and decides what becomes of the Lease. When a stage's wait is over, the
//! manager reports an [`Activity`] to the term, and gets a [`TermAction`]:
//!
//! | Stage | Waits for | Then reports | And gets |
//! |---|---|---|---|
//! | `LeaderWork` | Reconciles and leader tasks | `Idle` | `StopInformers`, which is put off for one stage |
//! | `AfterSyncTasks` | Those tasks, which may read the caches | `Idle` | `StopInformers` again, which is carried out |
//! | `Informers` | Informers, handlers and shards | `Stopped` | `Release`; after an abort or a lost Lease, `Abandon` |
//! | `Elections` | The last requests for the Leases | `Stopped` | No action, because the term has ended |
//! | `BeforeSyncTasks` | Those tasks | `Stopped` | No action. The manager has stopped. |
//!
//! Only `LeaderWork` and `Informers` also report to the term during their wait. They report `Busy`, and get no action.
//! If that takes too long:
//!
//! - A drain gets `Abort`, and starts again at `LeaderWork` as an abort.
//! - An abort becomes *overdue*, and stops waiting. `LeaderWork` goes on to `AfterSyncTasks`. `Informers` skips to
//!   `BeforeSyncTasks`, which then gets the `Abandon` if the leader's work has ended, and goes back to `Elections`.
//!
//! The other stages have their own limits: tasks are cancelled, and each request for a Lease has a timeout. A drain
//! also starts again as an abort if it loses the Lease before `Elections`, unless `standby_on_lease_loss` is set.
//!
//! The stages share the shutdown timeout. Each gets at least [`ABORT_TIMEOUT`], so that one stuck task does not make
//! the later ones fail too. A drain's `LeaderWork` gets that minimum only if a leader task is running.

use super::{ManagerCore, ManagerPhase, ManagerStep, POLL_INTERVAL};
use crate::base::guard;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, deadline};
use crate::operators::manager::exit::{ManagerError, StopReason};
use crate::operators::manager::task::RunWhen;
use crate::operators::sharding::ShardGroup;
use informer_operator::__private::leader::{ABORT_TIMEOUT, Activity, TermAction};
use informer_operator::leader::Input;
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

    /// Advances the shutdown by the table of the [module](self). Returns `None` after a change of stage, so that the
    /// caller continues at once. `seen` is the generation of the factory's signal, past which a wait ends.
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
            // The informers go on for the tasks that may still read them. The term repeats this action afterwards.
            Some(TermAction::StopInformers) if stage == ShutdownStage::LeaderWork => {
                self.enter(ShutdownStage::AfterSyncTasks { until: deadline.max(now + ABORT_TIMEOUT) }, deadline)
            }
            // `StopInformers` is that repeat, in `AfterSyncTasks`. `Cancel` and `Rejoin` do not occur here.
            Some(TermAction::StopInformers | TermAction::Cancel | TermAction::Rejoin) | None => {
                // Without an action, these two stages are still waiting. The others have finished their wait above.
                let is_still_busy = matches!(stage, ShutdownStage::LeaderWork | ShutdownStage::Informers);
                if is_still_busy && !is_abort_overdue { Some(wait) } else { self.leave_stage(shutdown, now) }
            }
        }
    }

    /// Enters the next stage. `LeaderWork` and `Informers` get here only if an abort is overdue.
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
        // The loop below sets this error again, and then it also names the tasks of later stages.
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

    /// What to report to the term once the leader's work has ended. Until then, it is `Busy` in every stage.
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
        self.handle.factory().wait_group().count() == 0 && self.handle.0.shards.lock().is_empty()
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

    /// Cancels the work of the leader and of all shards. The process is about to exit, so no Lease is renewed any more.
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
