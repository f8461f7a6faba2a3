//! [`Wakeups`]: wakes the driver that a command is for, so that its cost does not grow with the number of informers.
//!
//! For the same reason, only one of the registered drivers has the periodic timer that detects a suspend or a blocked
//! handler. That *timekeeper* is the oldest one that reads from a server or a custom source.

use super::heartbeat::Heartbeat;
use crate::base::sync::atomic::{Ordering, StaticU64};
use crate::base::sync::{Arc, Mutex, Signal};
use informer_core::time::Time;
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

/// Passes the time to an informer whose driver sleeps.
type Check = Arc<dyn Fn(Time) + Send + Sync>;

/// A registered driver.
struct Entry {
    waker: Waker,
    /// Set if the driver relies on the timekeeper, and can become it.
    check: Option<Check>,
}

/// Whose periodic timer a driver has to set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TimerDuty {
    Own,
    /// It is the timekeeper.
    Everyones,
    None,
}

/// The wakers of a factory's drivers.
#[derive(Default)]
pub(crate) struct Wakeups {
    wakers: Mutex<BTreeMap<DriverId, Entry>>,
    /// Notified after the wakers, whichever driver is meant. A loop that runs all drivers waits on it.
    pub(crate) any: Signal,
    pub(crate) heartbeat: Arc<Heartbeat>,
}

impl Wakeups {
    pub(super) fn register(self: &Arc<Self>, driver: DriverId, waker: Waker, check: Option<Check>) -> WakerGuard {
        self.wakers.lock().insert(driver, Entry { waker, check });
        WakerGuard { wakeups: Arc::clone(self), driver }
    }

    pub(super) fn duty_of(&self, driver: DriverId) -> TimerDuty {
        let entries = self.wakers.lock();
        if entries.get(&driver).is_none_or(|entry| entry.check.is_none()) {
            TimerDuty::Own
        } else if timekeeper(&entries) == Some(driver) {
            TimerDuty::Everyones
        } else {
            TimerDuty::None
        }
    }

    pub(super) fn run_checks(&self, now: Time) {
        let checks: Vec<Check> = self.wakers.lock().values().filter_map(|entry| entry.check.clone()).collect();
        for check in checks {
            check(now);
        }
    }

    pub(crate) fn wake(&self, driver: DriverId) {
        let waker = self.wakers.lock().get(&driver).map(|entry| entry.waker.clone());
        if let Some(waker) = waker {
            waker.wake();
        }
        self.any.notify();
    }

    pub(crate) fn wake_all(&self) {
        let wakers: Vec<Waker> = self.wakers.lock().values().map(|entry| entry.waker.clone()).collect();
        for waker in wakers {
            waker.wake();
        }
        self.any.notify();
    }
}

fn timekeeper(entries: &BTreeMap<DriverId, Entry>) -> Option<DriverId> {
    entries.iter().find(|(_, entry)| entry.check.is_some()).map(|(driver, _)| *driver)
}

/// Keeps a driver's waker registered until it is dropped.
pub struct WakerGuard {
    wakeups: Arc<Wakeups>,
    driver: DriverId,
}

impl Drop for WakerGuard {
    fn drop(&mut self) {
        let mut entries = self.wakeups.wakers.lock();
        let was_timekeeper = timekeeper(&entries) == Some(self.driver);
        let removed = entries.remove(&self.driver);
        let successor = timekeeper(&entries).filter(|_| was_timekeeper);
        drop(entries);
        drop(removed);
        if let Some(successor) = successor {
            self.wakeups.wake(successor);
        }
    }
}
