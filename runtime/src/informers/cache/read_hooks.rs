//! [`ReadHooks`]: the callbacks that run before a cache is read, under no lock of its store.

use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Mutex, OnceLock};
use std::panic::AssertUnwindSafe;

type Check = OnceLock<AssertUnwindSafe<Box<dyn Fn() + Send + Sync>>>;

/// One callback for the first read of a cache, and two for every read.
#[derive(Default)]
pub(crate) struct ReadHooks {
    /// True while `on_first_read` is set, so that later reads do not take its lock.
    awaits_first_read: AtomicBool,
    on_first_read: Mutex<Option<Box<dyn FnOnce() + Send>>>,
    /// True once one of the checks is set.
    has_checks: AtomicBool,
    on_every_read: Check,
    after_drop: Check,
}

impl ReadHooks {
    pub(super) fn set_on_first_read(&self, report: Box<dyn FnOnce() + Send>) {
        *self.on_first_read.lock() = Some(report);
        self.awaits_first_read.store(true, Ordering::Release);
    }

    /// Only the first call has an effect.
    pub(super) fn set_on_every_read(&self, check: Box<dyn Fn() + Send + Sync>) {
        _ = self.on_every_read.set(AssertUnwindSafe(check));
        self.has_checks.store(true, Ordering::Release);
    }

    /// Sets the check of an informer whose owner was dropped. It may panic.
    pub(crate) fn set_after_drop(&self, check: Box<dyn Fn() + Send + Sync>) {
        _ = self.after_drop.set(AssertUnwindSafe(check));
        self.has_checks.store(true, Ordering::Release);
    }

    fn run_checks(&self) {
        for check in [&self.on_every_read, &self.after_drop] {
            if let Some(AssertUnwindSafe(check)) = check.get() {
                check();
            }
        }
    }

    /// Runs the callbacks for one read.
    #[inline]
    pub(crate) fn run(&self) {
        if self.has_checks.load(Ordering::Acquire) {
            self.run_checks();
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
