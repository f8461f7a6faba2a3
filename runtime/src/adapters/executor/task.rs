//! [`Executor`]: the tasks and timers of an async runtime, and the waits built on them.

use crate::base::error::Error;
use crate::base::sync::WaitGroup;
use crate::base::sync::{Arc, Mutex, deadline};
use crate::informers::informer::wait::CatchUp;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// A boxed future that can move between threads.
pub type BoxFuture<'a, T = ()> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A timer. It is `Sync` because public streams hold one.
pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

/// Spawns detached tasks on one particular runtime, from any thread.
pub type Spawner = Arc<dyn Fn(BoxFuture<'static>) + Send + Sync>;

/// An async runtime. It has no state: each method uses the runtime that the caller is running on.
pub trait Executor: Send + Sync {
    /// Returns a spawner for the current runtime, or `None` outside one.
    fn spawner(&self) -> Option<Spawner>;

    /// Runs `work` on a thread that may block. The future completes when `work` has returned, panicked or been dropped.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static>;

    /// Like [`spawn_blocking`](Self::spawn_blocking), on a thread that the runtime's shutdown does not wait for.
    fn spawn_detached(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static> {
        self.spawn_blocking(work)
    }

    /// Returns a future that completes at `deadline`.
    fn sleep_until(&self, deadline: Instant) -> Sleep;

    /// Reads the clock that the timers use.
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Schedules the current task to run again after the other tasks that are ready.
    fn reschedule(&self, cx: &mut Context<'_>) {
        cx.waker().wake_by_ref();
    }
}

impl dyn Executor {
    /// Returns the instant `timeout` from now. A very long timeout does not overflow.
    pub fn deadline(&self, timeout: Duration) -> Instant {
        deadline(self.now(), timeout)
    }

    /// Returns a future that completes after `delay`.
    pub fn sleep(&self, delay: Duration) -> Sleep {
        self.sleep_until(self.deadline(delay))
    }

    /// Runs `future` until `deadline`. Returns `None`, after dropping it, if it has not completed by then.
    pub async fn timeout_at<F: Future>(&self, deadline: Instant, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut timer = None;
        poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => timer.get_or_insert_with(|| self.sleep_until(deadline)).as_mut().poll(cx).map(|()| None),
        })
        .await
    }

    /// Runs `work` on a thread that may block. Returns `None` if it panics or the runtime shuts down first.
    pub async fn unblock<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> Option<R> {
        result_of(|work| self.spawn_blocking(work), work).await
    }

    /// Like [`unblock`](Self::unblock), on a thread that the runtime's shutdown does not wait for.
    pub(super) async fn detach<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> Option<R> {
        result_of(|work| self.spawn_detached(work), work).await
    }

    /// Lets other tasks run.
    pub async fn yield_now(&self) {
        pending_once(|cx| self.reschedule(cx)).await;
    }

    /// Waits until the wait group is empty.
    ///
    /// # Errors
    ///
    /// [`Error::StillRunning`] after `timeout`.
    pub async fn wait_none(&self, wait_group: &WaitGroup, timeout: Duration) -> Result<(), Error> {
        let deadline = self.deadline(timeout);
        loop {
            let seen = wait_group.signal().generation();
            match wait_group.count() {
                0 => return Ok(()),
                left if self.now() >= deadline => return Err(Error::StillRunning(left)),
                _ => _ = self.timeout_at(deadline, wait_group.signal().past(seen)).await,
            }
        }
    }

    /// Waits until a cache reaches a resource version.
    ///
    /// # Errors
    ///
    /// [`Error::Behind`] after `timeout`, or as soon as the cache cannot reach the version.
    pub async fn wait_for_version<T, R>(&self, mut wait: CatchUp<T, R>, timeout: Duration) -> Result<R, Error> {
        match self.timeout_at(self.deadline(timeout), wait.found()).await {
            Some(found) => found,
            None => wait.late(),
        }
    }

    /// Yields so that the current task can continue in parallel with a task that it has just woken.
    ///
    /// On tokio a woken task waits for the waking task's turn to end and no other thread can steal it, so the two would share
    /// one thread. A task that wakes itself is queued where an idle thread finds it, which `yield_now` avoids.
    pub async fn yield_to_woken(&self) {
        pending_once(|cx| cx.waker().wake_by_ref()).await;
    }
}

async fn result_of<R: Send + 'static>(
    spawn: impl FnOnce(Box<dyn FnOnce() + Send>) -> BoxFuture<'static>,
    work: impl FnOnce() -> R + Send + 'static,
) -> Option<R> {
    let result = Arc::new(Mutex::new(None));
    let slot = Arc::clone(&result);
    spawn(Box::new(move || *slot.lock() = Some(work()))).await;
    result.lock().take()
}

fn pending_once(wake: impl FnOnce(&mut Context<'_>)) -> impl Future<Output = ()> {
    let mut wake = Some(wake);
    poll_fn(move |cx| {
        let Some(wake) = wake.take() else { return Poll::Ready(()) };
        wake(cx);
        Poll::Pending
    })
}
