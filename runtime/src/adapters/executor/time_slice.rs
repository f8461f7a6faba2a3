//! [`TimeSlice`]: how long a loop has kept its thread since it last yielded.
//!
//! Under a CPU limit an executor may have one thread, which the watches and requests need too. A number of steps does not
//! bound that wait, because a step can take any time.

use super::task::Executor;
#[cfg(any(feature = "operator", test))]
use std::future::poll_fn;
#[cfg(any(feature = "operator", test))]
use std::pin::Pin;
use std::time::{Duration, Instant};

/// A yield takes microseconds, and a request has seconds for its few turns.
const LENGTH: Duration = Duration::from_millis(10);

/// The time in which a task has run, by the executor's clock.
///
/// A wait does not begin a new slice, because it may end before the executor has polled its sockets and timers.
pub(super) struct TimeSlice {
    executor: &'static dyn Executor,
    /// The time that was used before the last wait.
    used: Duration,
    /// `None` during a wait.
    running_since: Option<Instant>,
}

impl TimeSlice {
    pub(super) fn start(executor: &'static dyn Executor) -> Self {
        TimeSlice { executor, used: Duration::ZERO, running_since: Some(executor.now()) }
    }

    /// True if the task should yield.
    pub(super) fn is_over(&self) -> bool {
        self.elapsed() >= LENGTH
    }

    /// Awaits `future`. The time in which it is pending does not count.
    #[cfg(any(feature = "operator", test))]
    pub(super) fn run<F: Future>(&mut self, mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |cx| {
            if self.running_since.is_none() {
                self.running_since = Some(self.executor.now());
            }
            let poll = future.as_mut().poll(cx);
            if poll.is_pending() {
                self.used = self.elapsed();
                self.running_since = None;
            }
            poll
        })
    }

    fn elapsed(&self) -> Duration {
        let running = self.running_since.map(|since| self.executor.now().saturating_duration_since(since));
        self.used + running.unwrap_or_default()
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::super::task::{BoxFuture, Sleep, Spawner};
    use super::*;
    use std::cell::Cell;
    use std::pin::pin;
    use std::task::{Context, Waker};

    thread_local!(static NOW: Cell<Instant> = Cell::new(Instant::now()));

    fn pass(milliseconds: u64) {
        NOW.set(NOW.get() + Duration::from_millis(milliseconds));
    }

    struct ManualClock;

    impl Executor for ManualClock {
        fn spawner(&self) -> Option<Spawner> {
            None
        }

        fn spawn_blocking(&self, _: Box<dyn FnOnce() + Send>) -> BoxFuture<'static> {
            unreachable!()
        }

        fn sleep_until(&self, _: Instant) -> Sleep {
            unreachable!()
        }

        fn now(&self) -> Instant {
            NOW.get()
        }
    }

    #[test]
    fn slice_adds_up_polls_and_leaves_out_waits() {
        let executor: &dyn Executor = &ManualClock;
        let mut slice = TimeSlice::start(executor);
        {
            let step = pin!(async {
                pass(4);
                executor.yield_now().await;
                pass(5);
            });
            let mut step = pin!(slice.run(step));
            while step.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                pass(60_000);
            }
        }
        assert!(!slice.is_over());
        pass(1);
        assert!(slice.is_over());
    }
}
