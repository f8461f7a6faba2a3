//! [`WorkQueue`]: a deduplicating, delaying and rate-limiting queue that threads and tasks can share.
//!
//! The core's [`queue::WorkQueue`] decides which key is next. This module adds the lock, the clock and the waiting.
//! Unlike in client-go, no background loop moves delayed keys: a waiting worker wakes when the next one is due.
//! `idle` chooses the thread to wake, `worker` has the worker loops, and `enqueue` the handlers that fill a queue.
//! `flush` waits for the workers, after `sources` has waited for those handlers.

pub(crate) mod enqueue;
mod flush;
mod idle;
mod mapped_keys;
mod rate_limiter;
#[cfg(all(test, shuttle))]
mod schedules;
mod sources;
pub(crate) mod stats;
#[cfg(feature = "async")]
mod task;
pub(crate) mod testing;
#[cfg(all(test, not(shuttle)))]
mod tests;
mod worker;

pub use flush::FlushError;
pub use informer_core::queue::Priority;
pub use rate_limiter::RateLimiter;
pub use worker::WorkError;

use crate::base::clock::{Clock, random_seed};
use crate::base::sync::{Arc, Mutex, MutexGuard, Signal, deadline};
use idle::{IdleThreads, NOT_WOKEN, Pending, Waiter};
use informer_core::__private::queue::{has_complete_flush, queued_at};
use informer_core::queue::{self, QueueConfig, Ticket};
use informer_core::time::Time;
use sources::Sources;
use stats::{Measured, Meter, QueueStats};
use std::fmt;
use std::hash::Hash;
use std::ops::Deref;
use std::time::{Duration, Instant};

/// A work queue for any key type, like client-go's `workqueue`. Clones share one queue. It needs no factory or runtime.
///
/// A key waits in the queue at most once, and only one worker has it at a time. A key that is added while a worker has it is
/// handed out again after [`done`](WorkItem::done). Delays follow the system clock.
///
/// [`work`](Self::work) runs a worker that retries after errors and panics. For a loop of your own, as below, call
/// [`get`](Self::get). Both block the thread, as does [`drain`](Self::drain). Async code calls `work_async`, `get_async`
/// and `drain_async`.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::queues::WorkQueue;
///
/// let queue = WorkQueue::new();
/// queue.add("a");
/// queue.add("a");
/// let item = queue.get().unwrap();
/// queue.add_rate_limited(*item); // it failed
/// item.done();
///
/// let retry = queue.get().unwrap(); // after 5 ms
/// assert_eq!(queue.num_requeues(&retry), 1);
/// queue.forget(&retry); // it succeeded
/// retry.done();
/// queue.shut_down();
/// assert!(queue.get().is_none());
/// ```
#[derive(Clone)]
#[doc(alias = "RateLimitingInterface", alias = "DelayingQueue")]
pub struct WorkQueue<K>(Arc<Shared<K>>);

/// The state that the clones of a queue share.
struct Shared<K> {
    state: Mutex<State<K>>,
    /// Wakes the tasks that wait for a key, and the callers that wait in `drain`.
    changed: Arc<Signal>,
    clock: Clock,
    limiter: RateLimiter<K>,
    sources: Sources,
}

/// The core's queue and its waiters, behind the lock.
struct State<K> {
    queue: queue::WorkQueue<K>,
    idle: IdleThreads,
    /// What the queue had when a caller last began to wait on `changed`. `None` if none has since its notification.
    parked_at: Option<Pending>,
    /// The key and message of a worker's latest panic, until the test kit takes them.
    last_panic: Option<String>,
    /// For the test kit.
    errors: testing::RecentErrors,
    /// Set once the queue has metrics.
    meter: Option<Box<Meter>>,
    /// Wakes async workers for delayed keys. Set by the first such wait.
    #[cfg(feature = "async")]
    timer: Option<task::Timer>,
}

/// What a worker finds in the queue.
enum Polled<K: Clone + Eq + Hash, W> {
    Ready(WorkItem<K>),
    /// No key is ready, and the worker has begun this wait.
    Idle(W),
    /// The queue is shut down, and has no more keys to hand out.
    Exhausted,
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// An empty queue with the default [`RateLimiter`].
    ///
    /// See the example on [`WorkQueue`].
    pub fn new() -> Self {
        Self::with_rate_limiter(RateLimiter::default())
    }

    /// An empty queue whose retries are spaced by `limiter`.
    pub fn with_rate_limiter(limiter: RateLimiter<K>) -> Self {
        let state = Mutex::new(State {
            queue: queue::WorkQueue::new(QueueConfig::new(random_seed()).limiter(limiter.bucket_only())),
            idle: IdleThreads::default(),
            parked_at: None,
            last_panic: None,
            errors: testing::RecentErrors::default(),
            meter: None,
            #[cfg(feature = "async")]
            timer: None,
        });
        let sources = Sources::default();
        WorkQueue(Arc::new(Shared { state, changed: Arc::default(), clock: Clock::start(), limiter, sources }))
    }

    /// Queues a key, unless it is already waiting. All adds are ignored after [`shut_down`](Self::shut_down).
    ///
    /// See the example on [`WorkQueue`].
    pub fn add(&self, key: K) {
        self.add_with_priority(key, Priority::Normal);
    }

    /// Queues a key with a priority. Adding a waiting key again can raise its priority, but never lowers it.
    pub fn add_with_priority(&self, key: K, priority: Priority) {
        self.update(|queue, now| queue.add_with_priority(now, key, priority));
    }

    /// Queues a key after `delay`. Of several delays for one key the earliest counts.
    pub fn add_after(&self, key: K, delay: Duration) {
        self.count_retry();
        self.update(|queue, _| queue.add_after(self.0.clock.now(), key, delay));
    }

    /// Queues a key once `quiet` has passed without another call for it, and at the latest `longest` after the first call.
    /// So a burst of changes causes one run.
    ///
    /// It never postpones a retry or an [`add_after`](Self::add_after) of the key. The [shutdown](Self::shut_down) drops
    /// the key, as it does any delayed one.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// use informer_tokio::queues::WorkQueue;
    /// use std::time::Duration;
    ///
    /// let queue = WorkQueue::new();
    /// for _ in 0..1_000 {
    ///     queue.add_debounced("rebuild", Duration::from_millis(20), Duration::from_secs(1));
    /// }
    /// assert_eq!(*queue.get().unwrap(), "rebuild");
    /// ```
    pub fn add_debounced(&self, key: K, quiet: Duration, longest: Duration) {
        self.update(|queue, _| queue.add_debounced(self.0.clock.now(), key, quiet, longest));
    }

    /// Counts a failure of the key, and queues it after the rate limiter's delay.
    ///
    /// See the example on [`WorkQueue`].
    pub fn add_rate_limited(&self, key: K) {
        let backoff = self.0.limiter.backoff(&key, self.num_requeues(&key));
        self.count_retry();
        self.update(|queue, _| queue.add_rate_limited_after(self.0.clock.now(), key, backoff));
    }

    /// Resets the failure count of a key. Call it after a success and when giving up, or the queue keeps the key in memory.
    ///
    /// See the example on [`WorkQueue`].
    pub fn forget(&self, key: &K) {
        self.0.state.lock().queue.forget(key);
    }

    /// How often the key was [retried](Self::add_rate_limited) since it was last [forgotten](Self::forget).
    pub fn num_requeues(&self, key: &K) -> u32 {
        self.0.state.lock().queue.retries(key)
    }

    /// Blocks the thread until a key is ready; tasks use `get_async`. Returns `None` once the queue is shut down and empty.
    ///
    /// See the example on [`WorkQueue`].
    pub fn get(&self) -> Option<WorkItem<K>> {
        let mut last_wait = None;
        loop {
            let mut state = self.0.state.lock();
            if let Some(waiter) = &last_wait {
                state.idle.remove(waiter);
            }
            match self.poll_get(state, State::add_idle_thread) {
                Polled::Ready(item) => return Some(item),
                Polled::Exhausted => return None,
                Polled::Idle(waiter) => {
                    waiter.signal.wait_past(NOT_WOKEN, waiter.due.and_then(|due| self.0.clock.at(due)));
                    last_wait = Some(waiter);
                }
            }
        }
    }

    /// Takes a key if one is ready now.
    pub fn try_get(&self) -> Option<WorkItem<K>> {
        let mut state = self.0.state.lock();
        let item = self.take_key(&mut state);
        self.wake_waiters(state);
        item
    }

    /// The number of ready keys, not counting those that are delayed or being processed.
    pub fn len(&self) -> usize {
        self.update(|queue, now| {
            queue.advance(now);
            queue.len()
        })
    }

    /// True if no key is ready.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Ignores further adds and drops delayed keys. Workers still get the ready keys, and then `None`.
    #[doc(alias = "ShutDown")]
    pub fn shut_down(&self) {
        self.update(|queue, now| {
            queue.advance(now);
            queue.shut_down();
        });
        self.0.sources.progress.notify();
    }

    /// True after [`shut_down`](Self::shut_down) or [`drain`](Self::drain).
    pub fn is_shutting_down(&self) -> bool {
        self.0.state.lock().queue.is_shutting_down()
    }

    /// Shuts down, and blocks the thread until the workers are done with all ready keys; tasks use `drain_async`.
    ///
    /// Returns false if `timeout` expires first. On an async runtime, this call can block the workers that it waits for.
    #[doc(alias = "ShutDownWithDrain")]
    #[must_use]
    pub fn drain(&self, timeout: Duration) -> bool {
        let deadline = deadline(Instant::now(), timeout);
        self.shut_down();
        while let Some(seen) = self.poll_drained() {
            if !self.0.changed.wait_past(seen, Some(deadline)) {
                return false;
            }
        }
        true
    }

    /// Counts a retry for the metrics. As in client-go, every delayed add is one.
    fn count_retry(&self) {
        if let Some(meter) = &mut self.0.state.lock().meter {
            meter.retries += 1;
        }
    }

    /// Starts to record the queue's metrics.
    #[cfg(feature = "metrics")]
    pub(crate) fn measure(&self) -> crate::base::sync::Weak<dyn Measured>
    where
        K: Send + 'static,
    {
        self.0.state.lock().meter.get_or_insert_with(|| Box::new(Meter::new(self.0.clock.now())));
        Arc::<Shared<K>>::downgrade(&self.0)
    }

    /// Takes the next ready key, or else calls `begin_wait` under the same lock, so that no wakeup is missed.
    fn poll_get<W>(
        &self,
        mut state: MutexGuard<'_, State<K>>,
        begin_wait: impl FnOnce(&mut State<K>) -> W,
    ) -> Polled<K, W> {
        match self.take_key(&mut state) {
            Some(item) => {
                self.wake_waiters(state);
                Polled::Ready(item)
            }
            None if state.queue.is_exhausted() => Polled::Exhausted,
            None => Polled::Idle(begin_wait(&mut state)),
        }
    }

    /// Takes the next ready key. The item must not be dropped under the lock.
    fn take_key(&self, state: &mut State<K>) -> Option<WorkItem<K>> {
        let now = self.now_if_needed(state);
        let (key, ticket) = state.queue.get(now)?;
        let mut started = None;
        if let Some(meter) = &mut state.meter {
            meter.started(now, queued_at(&state.queue, &ticket));
            started = Some(now);
        }
        Some(WorkItem { key, ticket: Some(ticket), started, queue: self.clone() })
    }

    /// The generation to wait past, or `None` if the queue is drained.
    fn poll_drained(&self) -> Option<u64> {
        let mut state = self.0.state.lock();
        if state.queue.is_drained() { None } else { Some(self.park(&mut state)) }
    }

    /// Announces a wait on `changed`, and returns the generation to wait past.
    fn park(&self, state: &mut State<K>) -> u64 {
        state.parked_at = Some(state.pending());
        self.0.changed.generation()
    }

    /// The time, if a delayed key or the metrics need it. Otherwise it is zero, which the core ignores like any past
    /// time. Reading the clock costs as much as the rest of an operation.
    fn now_if_needed(&self, state: &State<K>) -> Time {
        let is_needed = state.queue.delayed() > 0 || state.meter.is_some();
        if is_needed { self.0.clock.now() } else { Time::ZERO }
    }

    /// Changes the queue, and wakes the waiters that the change concerns.
    ///
    /// `change` gets the time from [`now_if_needed`](Self::now_if_needed), so to start a delay it must read the clock.
    fn update<R>(&self, change: impl FnOnce(&mut queue::WorkQueue<K>, Time) -> R) -> R {
        let mut state = self.0.state.lock();
        let now = self.now_if_needed(&state);
        let result = change(&mut state.queue, now);
        self.wake_waiters(state);
        result
    }

    /// Releases the lock after a change, and wakes the callers that have something to do.
    fn wake_waiters(&self, mut state: MutexGuard<'_, State<K>>) {
        if state.idle.is_empty() && state.parked_at.is_none() {
            return;
        }
        let pending = state.pending();
        let threads = state.idle.wake_for(pending);
        // After the shutdown, any change may free a dirty key or end the drain.
        let wakes_parked =
            state.parked_at.take_if(|before| *before != pending || pending == Pending::Shutdown).is_some();
        drop(state);

        threads.notify();
        if wakes_parked {
            self.0.changed.notify();
        }
    }
}

impl<K> State<K> {
    /// When the next delayed key becomes ready.
    fn next_due(&self) -> Option<Time> {
        self.queue.next_deadline().map(|due| due.at)
    }

    fn add_idle_thread(&mut self) -> Waiter {
        let next_due = self.next_due();
        self.idle.add(next_due)
    }

    fn pending(&self) -> Pending {
        if self.queue.is_shutting_down() {
            Pending::Shutdown
        } else if !self.queue.is_empty() {
            Pending::ReadyKey
        } else {
            self.next_due().map_or(Pending::Nothing, |due| Pending::DelayedKey { due })
        }
    }
}

impl<K: Send> Measured for Shared<K> {
    fn stats(&self) -> Option<QueueStats> {
        let mut state = self.state.lock();
        let now = self.clock.now();
        // If workers are idle, one of them has a timer for the keys that this makes ready.
        state.queue.advance(now);
        Some(state.meter.as_ref()?.stats(now, state.queue.len(), state.queue.adds()))
    }
}

impl<K: Clone + Eq + Hash> Default for WorkQueue<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K> fmt::Debug for WorkQueue<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.state.lock().queue.fmt(f)
    }
}

/// A key that a worker is processing. It dereferences to the key.
///
/// Dropping it is the same as [`done`](Self::done), so a panic or an early return cannot block the key. Neither
/// retries the key; [`WorkQueue::work`] does.
#[derive(Debug)]
pub struct WorkItem<K: Clone + Eq + Hash> {
    key: K,
    /// Returned to the core's queue to release the key. `None` only during the drop.
    ticket: Option<Ticket>,
    /// When the worker got the key, if the queue has metrics.
    started: Option<Time>,
    queue: WorkQueue<K>,
}

impl<K: Clone + Eq + Hash> WorkItem<K> {
    /// Finishes processing, so that the key can be handed out again.
    pub fn done(self) {}
}

impl<K: Clone + Eq + Hash> Deref for WorkItem<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.key
    }
}

impl<K: Clone + Eq + Hash> Drop for WorkItem<K> {
    fn drop(&mut self) {
        if let Some(started) = self.started
            && let Some(meter) = &mut self.queue.0.state.lock().meter
        {
            meter.finished(self.queue.0.clock.now(), started);
        }
        let Some(ticket) = self.ticket.take() else { return };
        let completes_flush = self.queue.update(|queue, now| {
            queue.done(now, ticket);
            has_complete_flush(queue)
        });
        if completes_flush {
            self.queue.0.sources.progress.notify();
        }
    }
}
