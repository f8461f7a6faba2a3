//! [`Tasks`]: starts and stops the user's tasks, one phase at a time.

use super::exit::ManagerError;
use super::task::{RunWhen, Task, TaskBody, TaskState};
use crate::base::clock::Clock;
use crate::base::guard;
use crate::base::sync::{Arc, Mutex, Signal};
use crate::operators::leader::host::Host;
use informer_core::Escaped;
use informer_operator::__private::leader::ABORT_TIMEOUT;
use std::mem;
use std::time::{Duration, Instant};

/// How long the next phase waits for a task's first poll, which a task that blocks its runtime never finishes.
const START_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the next phase waits for the future of a cancelled task to be dropped. A thread may never end.
const CANCEL_TIMEOUT: Duration = Duration::from_millis(100);

/// All tasks of a manager, and the bodies of those that have not started.
#[derive(Default)]
pub(super) struct Tasks {
    all: Mutex<Vec<Arc<Task>>>,
    unstarted: Mutex<Vec<(Arc<Task>, TaskBody)>>,
    /// The names of the tasks that did not stop in time.
    overdue: Mutex<Vec<String>>,
}

impl Tasks {
    pub(super) fn add(&self, task: Task, body: TaskBody) {
        let task = Arc::new(task);
        self.all.lock().push(Arc::clone(&task));
        self.unstarted.lock().push((task, body));
    }

    pub(super) fn all(&self) -> Vec<Arc<Task>> {
        self.all.lock().clone()
    }

    pub(super) fn of(&self, when: RunWhen) -> impl Iterator<Item = Arc<Task>> + use<> {
        self.all().into_iter().filter(move |task| task.when == when)
    }

    /// Spawns the tasks of a phase, unless that was done.
    pub(super) fn start(&self, when: RunWhen, host: &Arc<dyn Host>, now: Instant) {
        let due: Vec<_> = self.unstarted.lock().extract_if(.., |(task, _)| task.when == when).collect();
        due.into_iter().for_each(|(task, body)| task.spawn(body, host, now));
    }

    /// Replaces the leader tasks, which have ended or never started, with new ones for the next term.
    pub(super) fn renew_leader_tasks(&self) {
        let outdated: Vec<_> = self.unstarted.lock().extract_if(.., |(task, _)| task.is_repeated).collect();
        guard::drop_each(outdated.into_iter());
        for task in self.all.lock().iter_mut() {
            if let Some((successor, body)) = task.successor() {
                *task = Arc::new(successor);
                self.unstarted.lock().push((Arc::clone(task), body));
            }
        }
    }

    /// While a task is starting, returns how long the next phase waits for it.
    pub(super) fn starting_until(&self, now: Instant) -> Option<Instant> {
        self.all().iter().find_map(|task| match task.state() {
            TaskState::Starting(since) => Some(since + START_TIMEOUT).filter(|until| now < *until),
            TaskState::NotStarted
            | TaskState::Running
            | TaskState::Finished
            | TaskState::Failed
            | TaskState::Cancelled => None,
        })
    }

    /// Drops the tasks that will never start. A running task may be waiting for a channel that one of them holds.
    pub(super) fn drop_unstarted(&self) {
        let unstarted = mem::take(&mut *self.unstarted.lock());
        guard::drop_each(unstarted.into_iter());
        // A closure may hold a handle of the manager, which would keep both alive.
        guard::drop_each(self.all().iter().filter_map(|task| task.take_factory()));
    }

    /// Logs the failures since the last call, and returns the first.
    pub(super) fn take_failure(&self) -> Option<ManagerError> {
        let mut first = None;
        for task in self.all() {
            let Some(cause) = task.take_failure() else { continue };
            let error = ManagerError::TaskFailed { task: task.name.clone(), cause };
            _ = guard::call(|| tracing::error!("{error}"));
            first = first.or(Some(error));
        }
        first
    }

    pub(super) fn is_running(&self, when: RunWhen) -> bool {
        self.of(when).any(|task| task.is_running())
    }

    pub(super) fn stop(&self, when: RunWhen) {
        self.of(when).for_each(|task| task.stop());
    }

    pub(super) fn cancel(&self, when: RunWhen) {
        self.of(when).for_each(|task| task.cancel());
    }

    /// Asks a phase to stop, and cancels it at `until`. Returns when to call again, or `None` once the next phase may stop.
    pub(super) fn poll_stop(&self, when: RunWhen, now: Instant, until: Instant) -> Option<Instant> {
        self.stop(when);
        if now >= until {
            self.report_overdue(when);
            self.cancel(when);
        }
        let next = [until, until + CANCEL_TIMEOUT].into_iter().find(|next| now < *next);
        next.filter(|_| self.is_running(when))
    }

    /// Logs and records the running tasks of a phase, each name once.
    pub(super) fn report_overdue(&self, when: RunWhen) {
        for task in self.of(when).filter(|task| task.is_running()) {
            if !self.overdue.lock().contains(&task.name) {
                self.overdue.lock().push(task.name.clone());
                _ = guard::call(|| tracing::warn!("the task \"{}\" did not stop in time", Escaped(&task.name)));
            }
        }
    }

    pub(super) fn overdue(&self) -> Vec<String> {
        self.overdue.lock().clone()
    }

    /// Stops the phases in order after their manager was dropped. The leader's tasks were cancelled then.
    pub(super) async fn stop_all(&self, host: &dyn Host, changed: &Signal, clock: Clock, deadline: Instant) {
        for when in [RunWhen::Leader, RunWhen::AfterSync, RunWhen::BeforeSync] {
            let earliest = clock.instant_now() + ABORT_TIMEOUT;
            let until = if when == RunWhen::Leader { earliest } else { deadline.max(earliest) };
            loop {
                let seen = changed.generation();
                let Some(next) = self.poll_stop(when, clock.instant_now(), until) else { break };
                host.wait(changed, seen, Some(next)).await;
            }
            self.cancel(when);
        }
        guard::drop_catching_panic(self.take_failure());
    }
}
