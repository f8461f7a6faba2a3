//! [`DeferredSpawn`]: queues tasks until the factory starts and provides an executor.
//!
//! ```text
//!  Waiting ── start: run queued and later work ──► Running ── stop: drop later work ──► Stopped
//! ```
//!
//! Work enters the wait group before it is returned to the caller, so a stop that then waits on the group includes it.
//! This is for async adapters, which have no runtime before the start.
//!
//! ```
//! use informer_runtime::base::sync::WaitGroup;
//! use informer_runtime::base::sync::deferred_spawn::DeferredSpawn;
//! use informer_runtime::base::sync::Arc;
//!
//! let deferred = DeferredSpawn::default();
//! let wait_group = Arc::new(WaitGroup::default());
//! assert!(deferred.run("a handler", &wait_group).is_none() && deferred.run("one that was removed", &wait_group).is_none());
//! deferred.forget(|work| work.ends_with("removed"));
//! let waited = deferred.start("a runtime", &wait_group);
//! assert!(matches!(waited[..], [("a handler", _)]) && wait_group.count() == 1);
//! assert!(matches!(deferred.run("a driver", &wait_group), Some(("a runtime", "a driver", _))));
//! deferred.stop();
//! assert!(deferred.run("a request", &wait_group).is_none());
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::{Arc, Mutex};
use crate::base::sync::{WaitGroup, WaitGroupGuard};
use std::fmt;

/// A factory's queued work `W`, or the executor `R` once it has started.
pub struct DeferredSpawn<R, W>(Mutex<State<R, W>>);

/// Whether work is queued, handed to the runner, or refused.
enum State<R, W> {
    Waiting(Vec<W>),
    Running(R),
    Stopped,
}

impl<R, W> Default for DeferredSpawn<R, W> {
    fn default() -> Self {
        DeferredSpawn(Mutex::new(State::Waiting(Vec::new())))
    }
}

impl<R: Clone, W> DeferredSpawn<R, W> {
    /// Returns `work` with the executor and a wait-group guard, for the caller to spawn. Returns `None` before the
    /// start, when the work is queued, and after a stop, when it is dropped.
    #[must_use = "the caller must spawn the returned work"]
    pub fn run(&self, work: W, wait_group: &Arc<WaitGroup>) -> Option<(R, W, WaitGroupGuard)> {
        let mut state = self.0.lock();
        match &mut *state {
            State::Running(runner) => return Some((runner.clone(), work, wait_group.enter())),
            State::Waiting(waiting) => waiting.push(work),
            State::Stopped => {
                drop(state);
                drop(work); // outside the lock, because it may run the user's destructors
            }
        }
        None
    }

    /// Sets the executor and returns the queued work. Does nothing after a start or a stop.
    #[must_use = "the caller must spawn the returned work"]
    pub fn start(&self, runner: R, wait_group: &Arc<WaitGroup>) -> Vec<(W, WaitGroupGuard)> {
        let mut state = self.0.lock();
        let State::Waiting(waiting) = &mut *state else { return Vec::new() };
        let waited = std::mem::take(waiting).into_iter().map(|work| (work, wait_group.enter())).collect();
        *state = State::Running(runner);
        waited
    }

    /// Drops the queued work for which `is_over` returns true. `is_over` runs under the lock.
    pub fn forget(&self, is_over: impl Fn(&W) -> bool) {
        let over: Vec<W> = match &mut *self.0.lock() {
            State::Waiting(waiting) => waiting.extract_if(.., |work| is_over(work)).collect(),
            State::Running(_) | State::Stopped => return,
        };
        drop(over); // outside the lock
    }

    /// The executor, between the start and a stop.
    #[cfg(feature = "async")]
    pub(crate) fn runner(&self) -> Option<R> {
        match &*self.0.lock() {
            State::Running(runner) => Some(runner.clone()),
            State::Waiting(_) | State::Stopped => None,
        }
    }

    /// True before the start, unless there was a stop.
    pub fn is_waiting(&self) -> bool {
        matches!(*self.0.lock(), State::Waiting(_))
    }

    /// Drops the queued work, and all that is submitted later.
    pub fn stop(&self) {
        let before = std::mem::replace(&mut *self.0.lock(), State::Stopped);
        drop(before); // outside the lock
    }
}

impl<R, W> fmt::Debug for DeferredSpawn<R, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &*self.0.lock() {
            State::Waiting(_) => "DeferredSpawn(waiting)",
            State::Running(_) => "DeferredSpawn(running)",
            State::Stopped => "DeferredSpawn(stopped)",
        })
    }
}
