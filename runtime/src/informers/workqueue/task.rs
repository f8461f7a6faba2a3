//! The async methods of the work queue. They work on any executor.

use super::idle::{NOT_WOKEN, Waiter};
use super::{Polled, WorkItem, WorkQueue};
use crate::sync::{Arc, Signal};
use std::hash::Hash;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Instant;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Waits until a key is ready. Returns `None` once the queue is shut down and empty. Dropping the future loses no key.
    ///
    /// A key wakes one waiting worker. So keep polling the future or drop it: if it is set aside, a key can wait for it
    /// although other workers are idle.
    ///
    /// The first wait for a delayed key starts a timer thread, which ends with the queue.
    ///
    /// ```
    /// # use informer_runtime::exports as informer_tokio;
    /// use informer_tokio::{Key, queues::WorkQueue};
    ///
    /// async fn work(queue: WorkQueue<Key>) {
    ///     // No other worker gets this key until `key` is dropped.
    ///     while let Some(key) = queue.get_async().await {
    ///         println!("{} has changed", *key);
    ///         queue.forget(&key);
    ///     }
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// If the operating system cannot start that thread.
    pub async fn get_async(&self) -> Option<WorkItem<K>> {
        let mut wait = Wait { queue: self, waiter: None };
        loop {
            let waiter = match self.poll_get(wait.waiter.take()) {
                Polled::Ready(item) => return Some(item),
                Polled::Exhausted => return None,
                Polled::Idle(waiter) => wait.waiter.insert(waiter),
            };
            self.set_timer(waiter);
            waiter.signal.past(NOT_WOKEN).await;
        }
    }

    /// Shuts down, and waits until the workers are done with all ready keys.
    ///
    /// It has no timeout of its own, so wrap it in that of your runtime, such as `tokio::time::timeout`.
    #[doc(alias = "ShutDownWithDrain")]
    pub async fn drain_async(&self) {
        self.shut_down();
        while let Some(seen) = self.poll_drained() {
            self.0.drained.past(seen).await;
        }
    }

    /// Has the timer thread wake the timekeeper. The queue knows no executor whose timer it could use.
    fn set_timer(&self, waiter: &Waiter) {
        let Some(due) = self.deadline_of(waiter) else { return };
        // Under the lock, so that a former timekeeper cannot replace the alarm of its successor.
        let mut state = self.0.state.lock();
        if state.idle.is_timekeeper(waiter) {
            let timer = state.timer.get_or_insert_with(Timer::start);
            timer.set(Alarm { due, signal: Arc::clone(&waiter.signal) });
        }
    }
}

/// The wait of a `get_async`. If the future is dropped, this passes its wakeup or its timer on to another worker.
struct Wait<'a, K: Clone + Eq + Hash> {
    queue: &'a WorkQueue<K>,
    waiter: Option<Waiter>,
}

impl<K: Clone + Eq + Hash> Drop for Wait<'_, K> {
    fn drop(&mut self) {
        if let Some(waiter) = &self.waiter {
            let mut state = self.queue.0.state.lock();
            state.idle.remove(waiter);
            self.queue.wake_waiters(state);
        }
    }
}

/// A thread with one alarm. Setting another replaces it.
pub(super) struct Timer(Sender<Alarm>);

/// A signal, and when to notify it.
struct Alarm {
    due: Instant,
    signal: Arc<Signal>,
}

impl Timer {
    fn start() -> Self {
        let (sender, alarms) = mpsc::channel();
        thread::Builder::new()
            .name("informer-timer".into())
            .spawn(move || run_timer(&alarms))
            .expect("cannot start the work queue's timer thread");
        Timer(sender)
    }

    fn set(&self, alarm: Alarm) {
        _ = self.0.send(alarm); // the thread outlives the sender
    }
}

/// The loop of a [`Timer`]'s thread. It ends when the timer is dropped.
fn run_timer(alarms: &Receiver<Alarm>) {
    while let Ok(mut alarm) = alarms.recv() {
        loop {
            match alarms.recv_timeout(alarm.due.saturating_duration_since(Instant::now())) {
                Ok(newer) => alarm = newer,
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
        alarm.signal.notify();
    }
}
