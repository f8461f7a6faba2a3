//! [`Wakeups`]: wakes the driver that a command is for, so that its cost does not grow with the number of informers.

use crate::sync::atomic::{Ordering, StaticU64};
use crate::sync::{Arc, Mutex, Signal};
use std::collections::BTreeMap;
use std::task::Waker;

/// Identifies the driver of one informer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DriverId(u64);

impl DriverId {
    pub(super) fn new() -> Self {
        static NEXT: StaticU64 = StaticU64::new(0);
        DriverId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// The wakers of a factory's drivers.
#[derive(Default)]
pub(crate) struct Wakeups {
    wakers: Mutex<BTreeMap<DriverId, Waker>>,
    /// Notified after the wakers, whichever driver is meant. A loop that runs all drivers waits on it.
    pub(crate) any: Signal,
}

impl Wakeups {
    pub(super) fn register(self: &Arc<Self>, driver: DriverId, waker: Waker) -> WakerGuard {
        self.wakers.lock().insert(driver, waker);
        WakerGuard { wakeups: Arc::clone(self), driver }
    }

    pub(crate) fn wake(&self, driver: DriverId) {
        let waker = self.wakers.lock().get(&driver).cloned();
        if let Some(waker) = waker {
            waker.wake();
        }
        self.any.notify();
    }

    pub(crate) fn wake_all(&self) {
        let wakers: Vec<Waker> = self.wakers.lock().values().cloned().collect();
        for waker in wakers {
            waker.wake();
        }
        self.any.notify();
    }
}

/// Keeps a driver's waker registered until it is dropped.
pub struct WakerGuard {
    wakeups: Arc<Wakeups>,
    driver: DriverId,
}

impl Drop for WakerGuard {
    fn drop(&mut self) {
        self.wakeups.wakers.lock().remove(&self.driver);
    }
}
