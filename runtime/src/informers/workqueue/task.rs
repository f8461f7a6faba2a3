//! The async methods of the work queue. They work on any executor.

use super::{WorkItem, WorkQueue};
use crate::sync::{Arc, Signal};
use std::hash::Hash;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::Instant;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Waits until a key is ready. Returns `None` once the queue is shut down and empty. Dropping the future loses no key.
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
        loop {
            let (seen, due) = match self.poll_get() {
                Ok(item) => return item,
                Err(wait) => wait,
            };
            if let Some(due) = due {
                let mut state = self.0.state.lock();
                state.timer.get_or_insert_with(|| Timer::start(Arc::clone(&self.0.changed))).notify_at(due);
            }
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
}

/// A thread that notifies a signal at the earliest requested instant. That wakes every waiter, and each requests again.
pub(super) struct Timer(Sender<Instant>);

impl Timer {
    fn start(signal: Arc<Signal>) -> Self {
        let (sender, requests) = mpsc::channel::<Instant>();
        let run = move || {
            while let Ok(mut due) = requests.recv() {
                loop {
                    match requests.recv_timeout(due.saturating_duration_since(Instant::now())) {
                        Ok(other) => due = due.min(other),
                        Err(RecvTimeoutError::Timeout) => break signal.notify(),
                        Err(RecvTimeoutError::Disconnected) => return,
                    }
                }
            }
        };
        thread::Builder::new()
            .name("informer-timer".into())
            .spawn(run)
            .expect("cannot start the work queue's timer thread");
        Timer(sender)
    }

    fn notify_at(&self, due: Instant) {
        _ = self.0.send(due); // the thread outlives the sender
    }
}
