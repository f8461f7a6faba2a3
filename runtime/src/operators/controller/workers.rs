//! How many workers a controller has. A few are permanent, and the others exist only while they are needed.
//!
//! Below the limit, one worker is always free. It takes the next key and fires the timers, however many reconciles hang.
//! At the limit, a task is freed at its deadline. A thread is not; `is_hung` says when that fails the liveness probe.
//!
//! For a `Reconciler` without `workers`, the core's `Concurrency` decides which keys a free worker may take.

use super::running::ControllerCore;
use super::state::{ControllerState, SLOW_RECONCILE};
use informer_core::controller::ControllerConfig;
use std::time::Duration;

/// The default of `reconcile_deadline` for a `Reconciler`.
pub(super) const RECONCILER_DEADLINE: Duration = Duration::from_secs(300);

impl ControllerCore {
    /// How many workers to start with the controller.
    pub fn permanent_workers(&self) -> usize {
        self.workers.min(ControllerConfig::WORKERS)
    }

    /// Call it after taking a run. If it returns true, start another worker, or call [`worker_not_started`](Self::worker_not_started).
    pub fn needs_worker(&self) -> bool {
        if self.workers == self.permanent_workers() {
            return false;
        }
        let mut state = self.state.lock();
        let is_needed = self.free_workers(&state) == 0 && self.permanent_workers() + state.extra_workers < self.workers;
        state.extra_workers += usize::from(is_needed);
        is_needed
    }

    /// The worker that [was needed](Self::needs_worker) could not be started.
    pub fn worker_not_started(&self) {
        let mut state = self.state.lock();
        state.extra_workers = state.extra_workers.saturating_sub(1);
    }

    /// Call it before waiting for work. If it returns true, the worker ends instead.
    pub fn retires_worker(&self) -> bool {
        if self.workers == self.permanent_workers() {
            return false;
        }
        let mut state = self.state.lock();
        if self.free_workers(&state) <= self.permanent_workers() {
            return false;
        }
        state.extra_workers -= 1;
        drop(state);
        // This worker may be the only one that knows the next deadline.
        self.signal.notify();
        true
    }

    /// True if threads that are well past their deadline have all workers, or all of the backlog's, and keys wait. Only a
    /// restart helps.
    ///
    /// A limit that the user has chosen does not count, because a few long reconciles may rightly fill that.
    pub(crate) fn is_hung(&self) -> bool {
        let Some(deadline) = self.deadline.filter(|_| !self.cuts_short) else { return false };
        let age = deadline.saturating_add(SLOW_RECONCILE);
        let state = self.state.lock();
        let is_blocked = state.concurrency.as_ref().is_some_and(|it| it.is_blocked(self.clock.now(), age));
        is_blocked && !state.dispatcher.queue().is_empty()
    }

    fn free_workers(&self, state: &ControllerState) -> usize {
        (self.permanent_workers() + state.extra_workers).saturating_sub(state.running.len())
    }
}
