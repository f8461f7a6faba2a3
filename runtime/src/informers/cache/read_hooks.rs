//! [`ReadHooks`]: the callbacks that run before a cache is read, under no lock of its store.

use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Mutex, OnceLock};
use std::panic::AssertUnwindSafe;

/// One callback for the first read of a cache, and one for every read.
#[derive(Default)]
pub(super) struct ReadHooks {
    /// True while `on_first_read` is set, so that later reads do not take its lock.
    awaits_first_read: AtomicBool,
    on_first_read: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    on_every_read: OnceLock<AssertUnwindSafe<Box<dyn Fn() + Send + Sync>>>,
}

impl ReadHooks {
    pub(super) fn set_on_first_read(&self, report: Box<dyn FnOnce() + Send>) {
        *self.on_first_read.lock() = Some(report);
        self.awaits_first_read.store(true, Ordering::Release);
    }

    /// Only the first call has an effect.
    pub(super) fn set_on_every_read(&self, check: Box<dyn Fn() + Send + Sync>) {
        _ = self.on_every_read.set(AssertUnwindSafe(check));
    }

    /// Runs the callbacks for one read.
    #[inline]
    pub(super) fn run(&self) {
        if let Some(AssertUnwindSafe(check)) = self.on_every_read.get() {
            check();
        }
        if self.awaits_first_read.load(Ordering::Acquire) {
            self.awaits_first_read.store(false, Ordering::Release);
            let report = self.on_first_read.lock().take();
            if let Some(report) = report {
                report();
            }
        }
    }
}
