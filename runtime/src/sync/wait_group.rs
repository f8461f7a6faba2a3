//! A wait group: counts the threads, tasks and calls that a stop waits for.

use crate::error::Error;
use crate::sync::atomic::{AtomicUsize, Ordering};
use crate::sync::{Arc, Signal, deadline};
use std::time::{Duration, Instant};

/// Counts threads, tasks and calls that must end before a stop is done.
#[derive(Default)]
pub struct Lives {
    count: AtomicUsize,
    signal: Signal,
}

/// One counted life; it ends when this is dropped.
pub struct Life(Arc<Lives>);

impl Lives {
    /// Counts one more.
    pub fn enter(self: &Arc<Self>) -> Life {
        self.count.fetch_add(1, Ordering::AcqRel);
        Life(Arc::clone(self))
    }

    /// How many live.
    pub fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    /// Told when one ends.
    pub fn signal(&self) -> &Signal {
        &self.signal
    }

    /// Waits on this thread until none lives, at most for `within`.
    ///
    /// # Errors
    ///
    /// [`Error::StillRunning`] when the time is over.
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

impl Drop for Life {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::AcqRel);
        self.0.signal.notify();
    }
}
