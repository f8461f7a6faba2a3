//! The clocks and the random seed that drivers pass to the core.

use crate::sync::Arc;
use informer_core::time::{Deadline, Time};
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::time::{Duration, Instant, SystemTime};

/// The driver's clock: the core's [`Time`] counts from its creation.
///
/// It reads what its adapter sleeps by, so that nobody wakes to a time that is not there yet, and sleeps again, and
/// again: the system's clock for threads, and for tasks that of their runtime ([`AsyncRuntime::now`]), which a test may
/// stop.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
    read: fn() -> Instant,
}

/// What an adapter to an asynchronous runtime says of that.
#[derive(Clone, Copy, Debug)]
pub struct AsyncRuntime {
    /// Whether the calling thread belongs to it: a blocking wait there would hold up the very tasks that it waits for.
    pub is_here: fn() -> bool,
    /// What its clock says, by which its tasks sleep.
    pub now: fn() -> Instant,
}

impl Clock {
    /// The system's clock, from now on.
    pub fn start() -> Self {
        Clock::reading(Instant::now)
    }

    /// The clock that `read` reads, from now on.
    pub fn reading(read: fn() -> Instant) -> Self {
        Clock { start: read(), read }
    }

    /// The time now. A reading before the start is the start: another thread may have another clock.
    pub fn now(&self) -> Time {
        let since = self.instant_now().saturating_duration_since(self.start);
        Time::from_nanos(u64::try_from(since.as_nanos()).unwrap_or(u64::MAX))
    }

    /// The instant now.
    pub fn instant_now(&self) -> Instant {
        (self.read)()
    }

    /// The instant of a deadline; `None` if it is beyond what the system's clock can hold.
    pub fn instant(&self, deadline: Deadline) -> Option<Instant> {
        self.at(deadline.at)
    }

    /// The instant of a time; `None` if it is beyond what the system's clock can hold.
    pub fn at(&self, time: Time) -> Option<Instant> {
        self.start.checked_add(Duration::from_nanos(time.as_nanos()))
    }
}

/// Says what the wall clock says: the time since the beginning of 1970. For tests of a suspend. A panic counts as no answer.
pub type WallClock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// The system's wall clock. Before 1970 it says zero.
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
    fn a_clock_says_what_its_adapter_reads_and_nothing_before_its_start() {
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
