//! The async methods of the work queue. They work on any executor.

use super::{Polled, WorkItem, WorkQueue};
use crate::base::sync::{Arc, Signal};
use std::hash::Hash;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::Instant;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Waits until a key is ready. Returns `None` once the queue is shut down and empty. Dropping the future loses no key.
    ///
    /// The first wait for a delayed key starts a timer thread, which ends with the queue.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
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
        loop {
            let seen = match self.poll_get(self.0.state.lock(), |state| (self.park(state), state.next_due())) {
                Polled::Ready(item) => return Some(item),
                Polled::Exhausted => return None,
                Polled::Idle((seen, next_due)) => {
                    if let Some(due) = next_due.and_then(|due| self.0.clock.at(due)) {
                        self.wake_at(due);
                    }
                    seen
                }
            };
            self.0.changed.past(seen).await;
        }
    }

    /// Shuts down, and waits until the workers are done with all ready keys.
    ///
    /// It has no timeout of its own, so wrap it in that of your runtime, such as `tokio::time::timeout`.
    #[doc(alias = "ShutDownWithDrain")]
    pub async fn drain_async(&self) {
        self.shut_down();
        while let Some(seen) = self.poll_drained() {
            self.0.changed.past(seen).await;
        }
    }

    /// Has the timer thread wake the waiters at `due`. The queue knows no executor whose timer it could use.
    fn wake_at(&self, due: Instant) {
        let mut state = self.0.state.lock();
        let timer = state.timer.get_or_insert_with(|| Timer::start(Arc::clone(&self.0.changed)));
        timer.notify_at(due);
    }
}

/// A thread that notifies a signal at the earliest requested instant. That wakes every waiter, and each requests again.
pub(super) struct Timer(Sender<Instant>);

impl Timer {
    fn start(signal: Arc<Signal>) -> Self {
        let (sender, requests) = mpsc::channel::<Instant>();
        thread::Builder::new()
            .name("informer-timer".into())
            .spawn(move || run_timer(&requests, &signal))
            .expect("cannot start the work queue's timer thread");
        Timer(sender)
    }

    fn notify_at(&self, due: Instant) {
        _ = self.0.send(due); // the thread outlives the sender
    }
}

/// The loop of a [`Timer`]'s thread. It ends when the timer is dropped.
fn run_timer(requests: &Receiver<Instant>, signal: &Signal) {
    while let Ok(mut due) = requests.recv() {
        loop {
            match requests.recv_timeout(due.saturating_duration_since(Instant::now())) {
                Ok(other) => due = due.min(other),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
        signal.notify();
    }
}
