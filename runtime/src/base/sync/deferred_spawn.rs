//! [`Launch`]: queues tasks until the factory starts and provides an executor.
//!
//! ```text
//!  Waiting ── start: run queued and later work ──► Running ── stop: drop later work ──► Stopped
//! ```
//!
//! Work enters the wait group before it is returned to the caller, so a stop that then waits on the group includes it.
//! This is for async adapters, which have no runtime before the start.
//!
//! ```
//! use informer_runtime::sync::Lives;
//! use informer_runtime::sync::deferred_spawn::Launch;
//! use informer_runtime::sync::Arc;
//!
//! let launch = Launch::default();
//! let wait_group = Arc::new(Lives::default());
//! assert!(launch.run("a handler", &wait_group).is_none() && launch.run("one that was removed", &wait_group).is_none());
//! launch.forget(|work| work.ends_with("removed"));
//! let waited = launch.start("a runtime", &wait_group);
//! assert!(matches!(waited[..], [("a handler", _)]) && wait_group.count() == 1);
//! assert!(matches!(launch.run("a driver", &wait_group), Some(("a runtime", "a driver", _))));
//! launch.stop();
//! assert!(launch.run("a request", &wait_group).is_none());
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::{Arc, Mutex};
use crate::sync::{Life, Lives};
use std::fmt;

/// A factory's queued work `W`, or the executor `R` once it has started.
pub struct Launch<R, W>(Mutex<State<R, W>>);

/// Whether work is queued, handed to the runner, or refused.
enum State<R, W> {
    Waiting(Vec<W>),
    Running(R),
    Stopped,
}

impl<R, W> Default for Launch<R, W> {
    fn default() -> Self {
        Launch(Mutex::new(State::Waiting(Vec::new())))
    }
}

impl<R: Clone, W> Launch<R, W> {
    /// Returns `work` with the executor and a wait-group guard, for the caller to spawn. Returns `None` before the
    /// start, when the work is queued, and after a stop, when it is dropped.
    #[must_use = "the caller must spawn the returned work"]
    pub fn run(&self, work: W, wait_group: &Arc<Lives>) -> Option<(R, W, Life)> {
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
    pub fn start(&self, runner: R, wait_group: &Arc<Lives>) -> Vec<(W, Life)> {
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

impl<R, W> fmt::Debug for Launch<R, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &*self.0.lock() {
            State::Waiting(_) => "Launch(waiting)",
            State::Running(_) => "Launch(running)",
            State::Stopped => "Launch(stopped)",
        })
    }
}
