//! [`Launch`]: work that waits until the start says what runs it.
//!
//! ```text
//!  waiting ── start: all of it, and what comes later, is for the runner ──► running ── stop ──► stopped: dropped
//! ```
//!
//! Whatever is handed out to be run is counted already: who stops and then waits until nobody lives waits for it. For
//! adapters whose work is tasks, which have no runtime before the start.
//!
//! ```
//! use informer_runtime::sync::Lives;
//! use informer_runtime::sync::deferred_spawn::Launch;
//! use informer_runtime::sync::Arc;
//!
//! let (launch, lives) = (Launch::default(), Arc::new(Lives::default()));
//! assert!(launch.run("a handler", &lives).is_none() && launch.run("one that was removed", &lives).is_none());
//! launch.forget(|work| work.ends_with("removed"));
//! let waited = launch.start("a runtime", &lives);
//! assert!(matches!(waited[..], [("a handler", _)]) && lives.count() == 1);
//! assert!(matches!(launch.run("a driver", &lives), Some(("a runtime", "a driver", _))));
//! launch.stop();
//! assert!(launch.run("a request", &lives).is_none());
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::{Arc, Mutex};
use crate::sync::{Life, Lives};
use std::fmt;

/// Work `W` of a factory, and the `R` that runs it.
pub struct Launch<R, W>(Mutex<State<R, W>>);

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
    /// The work back, with what is to run it. `None` before the start, for which it waits, and after a stop, which
    /// drops it.
    #[must_use = "nobody else runs it"]
    pub fn run(&self, work: W, lives: &Arc<Lives>) -> Option<(R, W, Life)> {
        let mut state = self.0.lock();
        match &mut *state {
            State::Running(runner) => return Some((runner.clone(), work, lives.enter())),
            State::Waiting(waiting) => waiting.push(work),
            State::Stopped => {
                drop(state);
                drop(work); // under no lock: it may hold what users gave us
            }
        }
        None
    }

    /// From here on there is a runner, unless there is one or was a stop. The work that has waited for it.
    #[must_use = "nobody else runs it"]
    pub fn start(&self, runner: R, lives: &Arc<Lives>) -> Vec<(W, Life)> {
        let mut state = self.0.lock();
        let State::Waiting(waiting) = &mut *state else { return Vec::new() };
        let waited = std::mem::take(waiting).into_iter().map(|work| (work, lives.enter())).collect();
        *state = State::Running(runner);
        waited
    }

    /// Drops what waits and is over. `is_over` is called under a lock.
    pub fn forget(&self, is_over: impl Fn(&W) -> bool) {
        let over: Vec<W> = match &mut *self.0.lock() {
            State::Waiting(waiting) => waiting.extract_if(.., |work| is_over(work)).collect(),
            State::Running(_) | State::Stopped => return,
        };
        drop(over); // under no lock, as above
    }

    /// True before the start, unless there was a stop.
    pub fn is_waiting(&self) -> bool {
        matches!(*self.0.lock(), State::Waiting(_))
    }

    /// Nothing is run any more. Drops what waits.
    pub fn stop(&self) {
        let before = std::mem::replace(&mut *self.0.lock(), State::Stopped);
        drop(before); // under no lock, as above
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
