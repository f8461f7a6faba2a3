//! How many workers a controller has. A few are permanent, and the others exist only while they are needed.
//!
//! Below the limit, one worker is always free. It takes the next key and fires the timers, however many reconciles hang.
//! At the limit, a task is freed at its deadline. A thread is not; `is_hung` says when that fails the liveness probe.
//!
//! For a `Reconciler` without `workers`, the core's `Concurrency` decides whether a free worker may take a key.

use super::running::ControllerCore;
use super::state::{ControllerState, SLOW_RECONCILE};
use crate::base::observe::Observed;
use crate::base::observe::tracing::log_warning;
use crate::client::api::server_wait::ServerWait;
use informer_core::__private::controller::{MANY_RUNS, QueueWait, RunId};
use informer_core::controller::{ControllerConfig, Run};
use std::time::Duration;

/// The limit of a controller that replaces slow workers. On threads, each hung reconcile keeps one.
pub(super) const MAX_WORKERS: usize = 512;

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

    /// True if no worker can be added, and every reconcile is well past its deadline, so that only a restart helps.
    ///
    /// A limit that the user has chosen does not count, because a few long reconciles may rightly fill that.
    pub(crate) fn is_hung(&self) -> bool {
        let timeout = self.deadline.unwrap_or(RECONCILER_DEADLINE).saturating_add(SLOW_RECONCILE);
        let state = self.state.lock();
        state.concurrency.is_some()
            && self.free_workers(&state) == 0
            && state.running.last().is_some_and(|latest| self.clock.now().since(latest.since) >= timeout)
    }

    /// Counts the reconcile `run` as waiting for `server`, if that limits how many others start.
    pub(super) fn track_wait(&self, run: RunId, server: &str) -> Option<ServerWait> {
        if server != &*self.server {
            return None;
        }
        self.state.lock().concurrency.as_mut()?.request_started(self.clock.now(), run);
        let controller = self.this.clone();
        Some(ServerWait::new(move || {
            if let Some(controller) = controller.upgrade() {
                // Only the end of a request lowers the number of long waits, so this sees each peak.
                controller.warn_of_overload();
                let now = controller.clock.now();
                controller
                    .update(|state| state.concurrency.as_mut().is_some_and(|limit| limit.request_ended(now, run)));
            }
        }))
    }

    /// The wait of `run` for a worker, unless the controller has `workers`.
    pub(super) fn queue_wait(&self, run: &Run) -> Option<QueueWait> {
        Some(self.state.lock().concurrency.as_mut()?.queue_wait(run))
    }

    pub(super) fn warn_of_many_runs(&self) {
        self.observe(&Observed::Ignored(&format!(
            "controller {}: over {MANY_RUNS} reconciles are running at once, and up to {MAX_WORKERS} may; that can \
             overload an outside system, and then the API server when they all write; limit them with workers()",
            self.name
        )));
    }

    /// Warns if many reconciles have waited long for the server. The limits on starts do not prevent that.
    fn warn_of_overload(&self) {
        let now = self.clock.now();
        let waiting = self.state.lock().concurrency.as_mut().and_then(|limit| limit.take_overload_warning(now));
        if let Some(waiting) = waiting {
            log_warning(format_args!(
                "controller {}: {waiting} reconciles have each waited over a second for the API server; that many can \
                 overload an admission webhook, which then refuses everyone's writes; limit them with workers()",
                self.name
            ));
        }
    }

    fn free_workers(&self, state: &ControllerState) -> usize {
        (self.permanent_workers() + state.extra_workers).saturating_sub(state.running.len())
    }
}
