//! [`Task`]: one of the user's own tasks, from its start to its result.

use super::exit::with_sources;
use super::hooks::Hooks;
use super::stale_read::StaleRead;
use crate::base::clock::Clock;
use crate::base::guard;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, Signal, deadline};
use crate::client::api::{RequestReport, RequestScope, with_scope};
use crate::client::transport::send_gate::WriteFence;
use crate::operators::leader::host::{Host, Job};
use informer_core::Escaped;
use std::fmt;
use std::future::poll_fn;
use std::task::Poll;
use std::time::{Duration, Instant};

/// How long a leader task that has failed waits before it starts again. The delay doubles with each failure in a row.
const FIRST_RESTART_DELAY: Duration = Duration::from_secs(1);
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);

/// The error of a task, a health check or a command.
pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Creates the future of a task. It calls no user code before the first poll.
pub type TaskBody = Box<dyn FnOnce(Arc<Task>) -> Job<'static, Result<(), BoxError>> + Send>;

/// Creates the body of a leader task for each term.
pub type TaskFactory = std::sync::Arc<dyn Fn() -> TaskBody + Send + Sync>;

/// When a manager starts a task. Tasks stop in the reverse order.
///
/// Pass it to `Manager::add_task`, which has an example.
///
/// Each phase stops when the one before it has ended, whatever ends `run`. If the future of `run` is dropped, leader tasks are
/// cancelled, the informers stop at once, and the other phases stop in the background while the runtime lives.
///
/// The phases share the shutdown timeout, but each gets at least a second, so keep `terminationGracePeriodSeconds` 10 s above it.
/// If cancelled leader work is still running after a second, the other phases get only that minimum.
///
/// `run` returns the first failure of a task, and later ones are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "NeedLeaderElection")]
pub enum RunWhen {
    /// On every replica, before the informers start. It stops last. Use it for a webhook server.
    BeforeSync,
    /// On every replica, once the caches have synced. It stops after the controllers and before the informers.
    AfterSync,
    /// On the leader, once the caches contain the previous leader's writes. It starts and stops with the controllers,
    /// and is cancelled if the Lease is lost. Without leader election it runs on every replica, even with shards. It runs once;
    /// `Manager::add_leader_task` adds one that runs in every term.
    Leader,
}

/// The lifecycle of a task.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TaskState {
    NotStarted,
    /// Spawned at this instant, but not yet running.
    Starting(Instant),
    Running,
    Finished,
    Failed,
    Cancelled,
}

/// What a task, its context and the manager share.
pub struct Task {
    pub(super) name: String,
    pub(super) when: RunWhen,
    /// Set until the shutdown if the task starts anew in each term.
    factory: Mutex<Option<TaskFactory>>,
    pub(super) is_repeated: bool,
    hooks: Arc<Hooks>,
    state: Mutex<TaskState>,
    /// Set before the state becomes `Failed`.
    failure: Mutex<Option<BoxError>>,
    stopping: AtomicBool,
    cancelled: AtomicBool,
    stale_read: StaleRead,
    /// Notified on a stop, on a cancellation, and when a stale read refuses a write.
    wake: Signal,
    /// Wakes the manager.
    changed: Arc<Signal>,
    clock: Clock,
}

impl Task {
    pub(super) fn new(name: String, when: RunWhen, hooks: Arc<Hooks>, changed: Arc<Signal>, clock: Clock) -> Self {
        Task {
            name,
            when,
            factory: Mutex::default(),
            is_repeated: false,
            hooks,
            state: Mutex::new(TaskState::NotStarted),
            failure: Mutex::default(),
            stopping: AtomicBool::new(false),
            cancelled: AtomicBool::new(false),
            stale_read: StaleRead::default(),
            wake: Signal::new(),
            changed,
            clock,
        }
    }

    pub(super) fn repeated(self, factory: TaskFactory) -> Self {
        Task { factory: Mutex::new(Some(factory)), is_repeated: true, ..self }
    }

    pub(super) fn take_factory(&self) -> Option<TaskFactory> {
        self.factory.lock().take()
    }

    /// Creates this task again for the next term, and returns it with its body. The contexts of this one stay
    /// cancelled.
    pub(super) fn successor(&self) -> Option<(Task, TaskBody)> {
        let factory = self.take_factory()?;
        let body = factory();
        let task =
            Task::new(self.name.clone(), self.when, Arc::clone(&self.hooks), Arc::clone(&self.changed), self.clock);
        Some((task.repeated(factory), body))
    }

    /// Implements `TaskContext::is_stopping`.
    pub fn is_stopping(&self) -> bool {
        self.is_stopped_by_manager() || self.stale_read.has_refused_write()
    }

    fn is_stopped_by_manager(&self) -> bool {
        self.stopping.load(Ordering::Acquire) || self.is_cancelled()
    }

    /// Implements `TaskContext::is_cancelled`. For a leader task it compares the clock with the renew deadline.
    pub fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::Acquire) || (self.when == RunWhen::Leader && !self.hooks.may_reconcile())
    }

    /// The fence of `TaskContext::client`.
    pub fn write_fence(self: &Arc<Self>) -> WriteFence {
        let task = Arc::clone(self);
        Arc::new(move || task.may_write())
    }

    /// Implements `TaskContext::stopped_within`.
    pub async fn stopped_within(&self, host: &dyn Host, timeout: Duration, now: impl Fn() -> Instant) -> bool {
        let until = deadline(now(), timeout);
        loop {
            let seen = self.wake.generation();
            if self.is_stopping() || now() >= until {
                return self.is_stopping();
            }
            host.wait(&self.wake, seen, Some(until)).await;
        }
    }

    /// Implements `TaskContext::stopped`.
    pub async fn stopped(&self, host: &dyn Host) {
        self.wait_until(host, Task::is_stopping).await;
    }

    /// Lets the manager start the next phase. A task that blocks has to call it, because its first poll is its last.
    pub fn mark_running(&self) {
        let mut state = self.state.lock();
        if matches!(*state, TaskState::Starting(_)) {
            *state = TaskState::Running;
            drop(state);
            self.changed.notify();
        }
    }

    pub(super) fn state(&self) -> TaskState {
        *self.state.lock()
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.state(), TaskState::Starting(_) | TaskState::Running)
    }

    pub(super) fn take_failure(&self) -> Option<BoxError> {
        self.failure.lock().take()
    }

    pub(super) fn stop(&self) {
        if !self.stopping.swap(true, Ordering::AcqRel) {
            self.wake.notify();
        }
    }

    /// Refuses the task's writes, and drops its future.
    pub(super) fn cancel(&self) {
        if !self.cancelled.swap(true, Ordering::AcqRel) {
            self.wake.notify();
        }
    }

    pub(super) fn spawn(self: &Arc<Self>, body: TaskBody, host: &Arc<dyn Host>, now: Instant) {
        *self.state.lock() = TaskState::Starting(now);
        let mut body = self.until_refused(body);
        if self.is_repeated {
            body = Box::pin(Arc::clone(self).restart_after_errors(body, Arc::clone(host)));
        }
        let run = Run { body: Some(body), task: Arc::clone(self), result: None };
        host.spawn(&format!("informer-task-{}", self.name), Box::pin(run.run(Arc::clone(host))));
    }

    /// Creates the future of `body`, which fails once a [`StaleRead`] has refused a write.
    fn until_refused(self: &Arc<Self>, body: TaskBody) -> Job<'static, Result<(), BoxError>> {
        let mut body = body(Arc::clone(self));
        let task = Arc::clone(self);
        Box::pin(poll_fn(move |cx| {
            let poll = body.as_mut().poll(cx);
            task.stale_read.refusal().map_or(poll, |refusal| Poll::Ready(Err(refusal.into())))
        }))
    }

    /// Runs `body`, and a new one after each error, until the task is stopped. An outage must not end the manager, and
    /// it fails a request long before it costs the Lease.
    async fn restart_after_errors(
        self: Arc<Self>,
        mut body: Job<'static, Result<(), BoxError>>,
        host: Arc<dyn Host>,
    ) -> Result<(), BoxError> {
        let now = || self.clock.instant_now();
        let mut delay = FIRST_RESTART_DELAY;
        loop {
            let started = now();
            let cause = match body.await {
                Err(error) if !self.is_stopped_by_manager() => with_sources(&*error),
                result => return result,
            };
            self.stale_read.reset();
            if now() > started + MAX_RESTART_DELAY {
                delay = FIRST_RESTART_DELAY;
            }
            tracing::error!(
                "the task \"{}\" failed, and starts again in {delay:?}: {}",
                Escaped(&self.name),
                Escaped(&cause)
            );
            let is_stopped = self.stopped_within(&*host, delay, now).await;
            let factory = self.factory.lock().clone();
            match factory {
                Some(factory) if !is_stopped => body = self.until_refused(factory()),
                Some(_) | None => return Ok(()),
            }
            delay = MAX_RESTART_DELAY.min(2 * delay);
        }
    }

    async fn wait_until(&self, host: &dyn Host, condition: fn(&Task) -> bool) {
        loop {
            let seen = self.wake.generation();
            if condition(self) {
                return;
            }
            host.wait(&self.wake, seen, None).await;
        }
    }
}

impl RequestScope for Task {
    fn may_write(&self) -> bool {
        if self.is_cancelled() {
            return false;
        }
        let is_refused = self.stale_read.refuse_write();
        if is_refused {
            self.wake.notify();
        }
        !is_refused
    }

    fn read_too_early(&self, subject: &str) {
        if self.when == RunWhen::Leader {
            self.stale_read.record(|| format!("{subject}, which has not synced"));
        }
    }

    fn read_behind(&self, subject: &str, server: &str) {
        if self.when == RunWhen::Leader {
            self.stale_read.record(|| format!("{subject}, which is behind its server {server}"));
        }
    }

    fn refusal(&self) -> Option<String> {
        self.stale_read.refusal()
    }

    fn can_end(&self) -> bool {
        self.is_repeated
    }

    fn has_ended(&self) -> bool {
        self.cancelled.load(Ordering::Acquire)
    }

    fn report(&self, _: &RequestReport) {}
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskContext").field("name", &self.name).field("when", &self.when).finish_non_exhaustive()
    }
}

/// A spawned task. Dropping it records the end, so that a runtime that shuts down is noticed too.
struct Run {
    task: Arc<Task>,
    body: Option<Job<'static, Result<(), BoxError>>>,
    result: Option<Result<(), BoxError>>,
}

impl Run {
    async fn run(mut self, host: Arc<dyn Host>) {
        let task = Arc::clone(&self.task);
        let scope = Arc::clone(&task) as Arc<dyn RequestScope>;
        let span = tracing::info_span!("task", task = task.name);
        let mut cancelled = Box::pin(task.wait_until(&*host, Task::is_cancelled));
        let result = poll_fn(|cx| {
            let Some(body) = self.body.as_mut().filter(|_| !task.is_cancelled()) else { return Poll::Ready(None) };
            match span.in_scope(|| with_scope(&scope, || guard::catch(|| body.as_mut().poll(cx)))) {
                Ok(Poll::Ready(result)) => Poll::Ready(Some(result)),
                Err(panic) => Poll::Ready(Some(Err(format!("panicked: {panic}").into()))),
                Ok(Poll::Pending) => {
                    task.mark_running();
                    cancelled.as_mut().poll(cx).map(|()| None)
                }
            }
        });
        self.result = result.await;
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // The task has ended only once what it holds is dropped.
        guard::drop_catching_panic(self.body.take());
        let task = &self.task;
        let (state, failure) = match self.result.take() {
            Some(Ok(())) => (TaskState::Finished, None),
            // Its requests fail once the Lease is lost, which is no reason to stop the manager.
            Some(Err(error)) if task.is_repeated && task.is_cancelled() => {
                _ = guard::call(move || {
                    let cause = with_sources(&*error);
                    tracing::info!("the cancelled task \"{}\" ended: {}", Escaped(&task.name), Escaped(&cause));
                });
                (TaskState::Cancelled, None)
            }
            Some(Err(error)) => (TaskState::Failed, Some(error)),
            None if task.is_cancelled() => (TaskState::Cancelled, None),
            None => (TaskState::Failed, Some("its async runtime shut down".into())),
        };
        *task.failure.lock() = failure;
        *task.state.lock() = state;
        task.changed.notify();
    }
}
