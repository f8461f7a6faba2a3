//! Cases, their clock, and waits that add next to nothing to it.

use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// A case fails if one of its steps takes longer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(300);

/// One feature to time.
#[derive(Clone, Copy)]
pub(crate) struct Case {
    pub(crate) name: &'static str,
    /// What a cost is divided by.
    pub(crate) unit: &'static str,
    /// The usual size.
    pub(crate) size: usize,
    /// Prepares a job of the given size, [times](time) it, and panics unless it has had its effect.
    pub(crate) run: fn(usize) -> Cost,
}

/// The time of one unit.
pub(crate) struct Cost {
    pub(crate) micros: f64,
}

/// Times a `job` of so many units, on all threads of this process.
pub(crate) fn time(units: usize, job: impl FnOnce()) -> Cost {
    let start = clock();
    job();
    Cost { micros: (clock() - start).as_secs_f64() * 1e6 / units as f64 }
}

pub(crate) const CLOCK: &str = if cfg!(unix) { "CPU time" } else { "wall time" };

#[cfg(unix)]
fn clock() -> Duration {
    rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime).try_into().expect("CPU time is positive")
}

#[cfg(not(unix))]
fn clock() -> Duration {
    static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    START.elapsed()
}

/// Waits for a condition. The pauses grow, so that the polls during a slow response do not look like a growing cost.
#[track_caller]
pub(crate) fn until(is_done: impl Fn() -> bool) {
    let start = Instant::now();
    while !is_done() {
        assert!(start.elapsed() < TIMEOUT, "the condition has not come true");
        thread::sleep(Duration::from_millis(2) + start.elapsed() / 8);
    }
}

/// Counts the calls of a handler, worker or reconciler. Clones share the count.
#[derive(Clone, Default)]
pub(crate) struct Counter(Arc<(Mutex<Count>, Condvar)>);

#[derive(Default)]
struct Count {
    calls: usize,
    /// The waiting thread is woken at this count only.
    awaited: usize,
}

impl Counter {
    pub(crate) fn add(&self) {
        let (count, reached) = &*self.0;
        let mut count = count.lock().unwrap();
        count.calls += 1;
        if count.calls == count.awaited {
            reached.notify_one();
        }
    }

    pub(crate) fn get(&self) -> usize {
        self.0.0.lock().unwrap().calls
    }

    #[track_caller]
    pub(crate) fn wait_for(&self, calls: usize) {
        let (count, reached) = &*self.0;
        let mut count = count.lock().unwrap();
        count.awaited = calls;
        let (count, _) = reached.wait_timeout_while(count, TIMEOUT, |count| count.calls < calls).unwrap();
        assert!(count.calls >= calls, "{} of {calls} calls have come", count.calls);
    }
}
