//! [`Pool`]: idle HTTP/1.1 connections, and the task that closes them when [`Idle`] says they have expired.

use super::task::Executor;
use crate::base::sync::{Arc, Mutex, Signal, Weak};
use crate::client::transport::idle_pool::Idle;
use std::time::Instant;

/// Idle connections. The pool has a timer task only while it holds some.
pub struct Pool<C>(Arc<Shared<C>>);

/// The state that a pool shares with its timer task.
struct Shared<C> {
    executor: &'static dyn Executor,
    idle: Idle<C>,
    /// Stops the timer task, which owns the signal. It is dangling if there is no task, or the task's runtime is gone.
    stop_timer: Mutex<Weak<Signal>>,
}

impl<C: Send + 'static> Pool<C> {
    /// Creates an empty pool.
    pub fn new(executor: &'static dyn Executor) -> Self {
        Pool(Arc::new(Shared { executor, idle: Idle::default(), stop_timer: Mutex::default() }))
    }

    /// Keeps a connection until it expires.
    pub fn keep(&self, connection: C) {
        let executor = self.0.executor;
        self.0.idle.keep_at(connection, executor.now());
        let mut stop_timer = self.0.stop_timer.lock();
        if stop_timer.strong_count() == 0
            && let Some(spawn) = executor.spawner()
        {
            let pool = Arc::downgrade(&self.0);
            let stop = Arc::new(Signal::new());
            *stop_timer = Arc::downgrade(&stop);
            spawn(Box::pin(async move {
                while let Some(expiry) = pool.upgrade().and_then(|pool| pool.close_expired(&stop)) {
                    executor.timeout_at(expiry, stop.past(0)).await;
                }
            }));
        }
    }

    /// Takes a connection that has not expired.
    pub fn take(&self) -> Option<C> {
        self.0.idle.take_at(self.0.executor.now())
    }

    pub(crate) fn has_timer(&self) -> bool {
        self.0.stop_timer.lock().strong_count() > 0
    }

    /// Closes all connections and stops the timer task.
    pub fn clear(&self) {
        // In this order, a concurrent `keep` starts a new timer.
        self.0.stop_timer();
        self.0.idle.clear();
    }
}

impl<C> Shared<C> {
    /// Returns the next expiry, or `None` if the calling timer task should end.
    fn close_expired(&self, stop: &Signal) -> Option<Instant> {
        self.idle.drop_old(self.executor.now());
        // Decided under the lock, so that a concurrent `keep` sees whether this task continues.
        let mut stop_timer = self.stop_timer.lock();
        if !std::ptr::eq(stop_timer.as_ptr(), stop) {
            return None;
        }
        let expiry = self.idle.next_old();
        if expiry.is_none() {
            *stop_timer = Weak::new();
        }
        expiry
    }

    fn stop_timer(&self) {
        let stop = std::mem::take(&mut *self.stop_timer.lock());
        if let Some(stop) = stop.upgrade() {
            stop.notify();
        }
    }
}

impl<C> Drop for Shared<C> {
    fn drop(&mut self) {
        self.stop_timer();
    }
}
