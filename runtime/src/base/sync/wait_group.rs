//! A wait group: counts the threads, tasks and calls that a stop waits for.

use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicUsize, Ordering};
use crate::base::sync::{Arc, Signal, deadline};
use std::time::{Duration, Instant};

/// A wait group, like Go's `sync.WaitGroup`. It counts the threads, tasks and calls that must end before a stop is done.
#[derive(Default)]
pub struct WaitGroup {
    count: AtomicUsize,
    signal: Signal,
}

/// A wait-group guard. It is counted until it is dropped.
pub struct WaitGroupGuard(Arc<WaitGroup>);

impl WaitGroup {
    /// Adds a guard to the group.
    pub fn enter(self: &Arc<Self>) -> WaitGroupGuard {
        self.count.fetch_add(1, Ordering::AcqRel);
        WaitGroupGuard(Arc::clone(self))
    }

    /// Returns the number of guards.
    pub fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    /// Returns the signal that is notified when a guard is dropped.
    pub fn signal(&self) -> &Signal {
        &self.signal
    }

    /// Blocks until no guard remains, for at most `within`.
    ///
    /// # Errors
    ///
    /// [`Error::StillRunning`] on timeout.
    pub fn wait_none(&self, within: Duration) -> Result<(), Error> {
        let deadline = deadline(Instant::now(), within);
        loop {
            let seen = self.signal.generation();
            match self.count() {
                0 => return Ok(()),
                left if Instant::now() >= deadline => return Err(Error::StillRunning(left)),
                _ => {
                    self.signal.wait_past(seen, Some(deadline));
                }
            }
        }
    }
}

impl Drop for WaitGroupGuard {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::AcqRel);
        self.0.signal.notify();
    }
}
