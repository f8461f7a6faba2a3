//! Locks, atomics, threads and [`Signal`]. With `--cfg shuttle` these are shuttle's, so that the `schedules.rs` tests
//! can explore thread interleavings (run them with `.ci/schedules`).
//!
//! Code that shuttle should check must use this module instead of `std::sync`.
//!
//! The locks ignore poisoning. Where user code runs under a lock, either its panic is caught there or the lock is a
//! read lock. Only a panic of our own could poison one, at a point that leaves the data consistent, and panicking again
//! in every reader would spread that one failure.
//!
//! Threads and, with the feature `async`, tasks wait on a [`Signal`]. It carries no data. To avoid lost wake-ups:
//!
//! 1. read [`Signal::generation`],
//! 2. check the condition (under its own lock),
//! 3. if it does not hold, wait *past* the generation of step 1.
//!
//! Call [`Signal::notify`] after changing the condition. A change between steps 2 and 3 has then advanced the
//! generation, so the wait returns at once.
//!
//! ```
//! use informer_runtime::base::sync::{Arc, Mutex, Signal};
//!
//! let ready = Arc::new((Mutex::new(false), Signal::new()));
//! let other = Arc::clone(&ready);
//! let thread = std::thread::spawn(move || {
//!     *other.0.lock() = true;
//!     other.1.notify();
//! });
//! loop {
//!     let seen = ready.1.generation();
//!     if *ready.0.lock() {
//!         break;
//!     }
//!     ready.1.wait_past(seen, None);
//! }
//! thread.join().unwrap();
//! ```

pub mod deferred_spawn;
pub mod mailbox;
#[cfg(all(test, shuttle))]
mod schedules;
pub(crate) mod stack;
#[cfg(feature = "async")]
mod task;
mod wait_group;

#[cfg(feature = "async")]
pub use task::Place;
pub use wait_group::{WaitGroup, WaitGroupGuard};

use std::fmt;
use std::time::{Duration, Instant};

#[cfg(shuttle)]
use shuttle::sync as imp;
#[cfg(not(shuttle))]
use std::sync as imp;

pub use imp::{Arc, MutexGuard, RwLockReadGuard, RwLockWriteGuard, Weak, mpsc};
pub use std::sync::OnceLock;

#[cfg(shuttle)]
pub(crate) use shuttle::thread_local;
#[cfg(not(shuttle))]
pub(crate) use std::thread_local;

/// Threads.
pub mod thread {
    #[cfg(shuttle)]
    pub use shuttle::thread::Builder;
    #[cfg(not(shuttle))]
    pub use std::thread::Builder;
}

/// The atomic integers and their orderings.
pub mod atomic {
    pub use super::imp::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
    /// For statics. They outlive a shuttle execution, which shuttle's atomics must not.
    pub use std::sync::atomic::AtomicU64 as StaticU64;
}

/// The cap on timeouts, about thirty years. Every platform's `Instant` can represent it.
const MAX_TIMEOUT: Duration = Duration::from_secs(1_000_000_000);

/// Returns `now + within`, capped at about thirty years, so that even [`Duration::MAX`] does not overflow.
///
/// Public methods take timeouts, and internal waits share deadlines. `now` must come from the clock that the wait uses.
pub fn deadline(now: Instant, within: Duration) -> Instant {
    now + within.min(MAX_TIMEOUT)
}

/// A mutex whose `lock` ignores poisoning. See the [module](self).
#[derive(Default)]
pub struct Mutex<T: ?Sized>(imp::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Mutex(imp::Mutex::new(value))
    }

    /// Consumes the mutex and returns its value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Waits until the lock is free and takes it.
    ///
    /// # Panics
    ///
    /// May panic or deadlock if this thread already holds the lock, as in std.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Returns the value without locking, which the exclusive borrow makes safe.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl<T: ?Sized> fmt::Debug for Mutex<T> {
    /// Omits the value, which may be a credential and would need the lock.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mutex(..)")
    }
}

/// A reader-writer lock that ignores poisoning. See the [module](self).
#[derive(Default)]
pub struct RwLock<T: ?Sized>(imp::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub const fn new(value: T) -> Self {
        RwLock(imp::RwLock::new(value))
    }

    /// Consumes the lock and returns its value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl<T: ?Sized> RwLock<T> {
    /// Blocks until it has shared access.
    ///
    /// # Panics
    ///
    /// May panic or deadlock if this thread already holds the lock, as in std.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Blocks until it has exclusive access.
    ///
    /// # Panics
    ///
    /// May panic or deadlock if this thread already holds the lock, as in std.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Returns the value without locking, which the exclusive borrow makes safe.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl<T: ?Sized> fmt::Debug for RwLock<T> {
    /// Omits the value, as [`Mutex`] does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RwLock(..)")
    }
}

/// A condition variable for [`Mutex`]. Wake-ups can be spurious, so check the condition again.
#[derive(Debug, Default)]
pub struct Condvar(imp::Condvar);

impl Condvar {
    /// A condition variable with no waiter.
    pub const fn new() -> Self {
        Condvar(imp::Condvar::new())
    }

    /// Releases the lock, waits for a notification, takes the lock again.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        self.0.wait(guard).unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Like [`wait`](Self::wait), but returns at `deadline`, or at once if it has passed.
    pub fn wait_until<'a, T>(&self, guard: MutexGuard<'a, T>, deadline: Instant) -> MutexGuard<'a, T> {
        let left = deadline.saturating_duration_since(Instant::now());
        self.0.wait_timeout(guard, left).unwrap_or_else(|poisoned| poisoned.into_inner()).0
    }

    /// Wakes one waiter, if there is one.
    pub fn notify_one(&self) {
        self.0.notify_one();
    }

    /// Wakes every waiter.
    pub fn notify_all(&self) {
        self.0.notify_all();
    }
}

/// An event counter that wakes all waiting threads and tasks. The [module](self) explains how to avoid lost wake-ups.
///
/// A notification without waiters costs one uncontended lock.
#[derive(Default)]
pub struct Signal {
    state: Mutex<State>,
    threads: Condvar,
}

/// A signal's generation and its waiters.
#[derive(Default)]
struct State {
    generation: u64,
    /// Waiting threads that have not been notified yet. Without one, `notify` makes no system call.
    sleepers: usize,
    #[cfg(feature = "async")]
    tasks: task::Tasks,
}

impl Signal {
    /// A signal of generation 0 with no waiter.
    pub const fn new() -> Self {
        let state = State {
            generation: 0,
            sleepers: 0,
            #[cfg(feature = "async")]
            tasks: task::Tasks::new(),
        };
        Signal { state: Mutex::new(state), threads: Condvar::new() }
    }

    /// Increments the generation and wakes every waiter.
    pub fn notify(&self) {
        let mut state = self.state.lock();
        state.generation += 1;
        let sleepers = std::mem::take(&mut state.sleepers);
        #[cfg(feature = "async")]
        let tasks = state.tasks.take();
        drop(state);
        if sleepers > 0 {
            self.threads.notify_all();
        }
        // Wakers run executor code, so call and drop them outside the lock.
        #[cfg(feature = "async")]
        tasks.for_each(std::task::Waker::wake);
    }

    /// How many notifications there have been.
    pub fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    /// Like [`wait_past`](Self::wait_past), for a thread that consumes a queue. It first lets other threads run, so that a
    /// busy producer on the same processor adds several items instead of waking it for each one.
    pub fn wait_for_work(&self, seen: u64, deadline: Option<Instant>) {
        std::thread::yield_now();
        self.wait_past(seen, deadline);
    }

    /// Blocks this thread until the generation is greater than `seen` (true) or `deadline` has passed (false).
    pub fn wait_past(&self, seen: u64, deadline: Option<Instant>) -> bool {
        let mut state = self.state.lock();
        while state.generation <= seen && deadline.is_none_or(|deadline| Instant::now() < deadline) {
            let before = state.generation;
            state.sleepers += 1;
            state = match deadline {
                None => self.threads.wait(state),
                Some(deadline) => self.threads.wait_until(state, deadline),
            };
            if state.generation == before {
                state.sleepers -= 1;
            }
        }
        state.generation > seen
    }
}

impl fmt::Debug for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signal").field("generation", &self.generation()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_adds_the_timeout_and_caps_huge_ones() {
        let now = Instant::now();
        assert_eq!(deadline(now, Duration::ZERO), now);
        assert_eq!(deadline(now, Duration::from_secs(7)), now + Duration::from_secs(7));
        let year = Duration::from_secs(365 * 24 * 3_600);
        assert_eq!(deadline(now, Duration::MAX), deadline(now, 1_000 * year));
        assert!(deadline(now, Duration::MAX) > now + 30 * year);
    }

    #[test]
    fn notify_between_check_and_wait_is_not_lost() {
        let signal = Signal::new();
        let seen = signal.generation();
        signal.notify();
        assert!(signal.wait_past(seen, None));
    }

    #[test]
    fn wait_past_returns_false_at_its_deadline() {
        let signal = Signal::new();
        assert!(!signal.wait_past(0, Some(Instant::now())));
        assert!(!signal.wait_past(0, Some(Instant::now() + Duration::from_millis(2))));
        signal.notify();
        assert!(signal.wait_past(0, Some(Instant::now())));
        assert_eq!(signal.state.lock().sleepers, 0);
    }

    #[test]
    fn one_notification_wakes_every_thread() {
        let signal = Signal::new();
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..8).map(|_| scope.spawn(|| signal.wait_past(0, None))).collect();
            signal.notify();
            assert!(threads.into_iter().all(|thread| thread.join().unwrap()));
        });
    }

    #[test]
    fn threads_that_take_turns_never_miss_one_another() {
        const ROUNDS: u64 = 2_000;
        let turn = Mutex::new(0_u64);
        let signal = Signal::new();
        std::thread::scope(|scope| {
            for me in 0..2 {
                let turn = &turn;
                let signal = &signal;
                scope.spawn(move || {
                    loop {
                        let seen = signal.generation();
                        let mut now = turn.lock();
                        if *now >= ROUNDS {
                            break;
                        }
                        if *now % 2 == me {
                            *now += 1;
                            drop(now);
                            signal.notify();
                        } else {
                            drop(now);
                            signal.wait_past(seen, None);
                        }
                    }
                    signal.notify();
                });
            }
        });
        assert_eq!(turn.into_inner(), ROUNDS);
    }

    #[test]
    fn locks_ignore_poisoning() {
        let lock = Mutex::new(1);
        let table = RwLock::new(1);
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let _one = lock.lock();
            let _two = table.write();
            panic!("on purpose");
        }));
        assert!(outcome.is_err());
        assert_eq!(*lock.lock(), 1);
        assert_eq!(*table.read(), 1);
        *table.write() += 1;
        assert_eq!((lock.into_inner(), table.into_inner()), (1, 2));
    }
}
