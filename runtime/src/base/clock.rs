//! The clocks and the random seed that drivers pass to the core.

use crate::base::sync::Arc;
use informer_core::time::{Deadline, Time};
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::time::{Duration, Instant, SystemTime};

/// The driver's clock: the core's [`Time`] counts from its creation.
///
/// It reads the same clock that its adapter sleeps on. Otherwise a driver could wake before its deadline and sleep
/// again, repeatedly. Threads use the system clock. Tasks use their runtime's ([`AsyncRuntime::now`]), which a test may
/// pause.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    read: fn() -> Instant,
}

/// The hooks that an async adapter provides for its runtime.
#[derive(Clone, Copy, Debug)]
pub struct AsyncRuntime {
    /// Returns true on a thread of the runtime, where a blocking wait would block the tasks that it waits for.
    pub is_here: fn() -> bool,
    /// Reads the clock that the runtime's timers use.
    pub now: fn() -> Instant,
}

impl Clock {
    /// Starts a clock that follows the system's monotonic clock.
    pub fn start() -> Self {
        Clock::reading(Instant::now)
    }

    /// Starts a clock that follows `read`.
    pub fn reading(read: fn() -> Instant) -> Self {
        Clock { start: read(), read }
    }

    /// Returns the time since the start. An earlier reading gives zero; another thread may have a different clock.
    pub fn now(&self) -> Time {
        let since = self.instant_now().saturating_duration_since(self.start);
        Time::from_nanos(u64::try_from(since.as_nanos()).unwrap_or(u64::MAX))
    }

    /// Returns the current instant.
    pub fn instant_now(&self) -> Instant {
        (self.read)()
    }

    /// Converts a deadline to an instant, or returns `None` if `Instant` cannot represent it.
    pub fn instant(&self, deadline: Deadline) -> Option<Instant> {
        self.at(deadline.at)
    }

    /// Converts a time to an instant, or returns `None` if `Instant` cannot represent it.
    pub fn at(&self, time: Time) -> Option<Instant> {
        self.start.checked_add(Duration::from_nanos(time.as_nanos()))
    }
}

/// Returns the time since the Unix epoch. Tests replace it to simulate a suspend. A panic counts as no reading.
pub type WallClock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// Reads the system's wall clock. Returns zero before 1970.
pub(crate) fn system_wall_clock() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// A seed that differs in each process and call, for jitter and hash tables.
pub fn random_seed() -> u64 {
    RandomState::new().hash_one(Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn clock_follows_its_source_and_clamps_to_its_start() {
        thread_local!(static NOW: Cell<Instant> = Cell::new(Instant::now() + Duration::from_secs(60)));
        let start = NOW.get();
        let clock = Clock::reading(|| NOW.get());
        assert_eq!((clock.now(), clock.instant_now()), (Time::ZERO, start));
        NOW.set(start + Duration::from_secs(7));
        assert_eq!((clock.now(), clock.instant_now()), (Time::from_nanos(7_000_000_000), NOW.get()));
        let at = Time::from_nanos(9_000_000_000);
        assert_eq!(clock.at(at), Some(start + Duration::from_secs(9)));
        NOW.set(start - Duration::from_secs(1));
        assert_eq!(clock.now(), Time::ZERO, "a thread with another clock");
    }
}
