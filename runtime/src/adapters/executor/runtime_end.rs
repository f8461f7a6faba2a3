//! Warns when a factory outlives the async runtime that it was started on.
//!
//! A runtime that shuts down drops its tasks, which freezes the caches. The same happens in an ordinary exit, if a task or
//! a `static` holds the factory. The two differ only in what follows, so the warning is delayed, and requires that the
//! process and the factory still exist.

use super::shared::AsyncFactory;
use super::task::BoxFuture;
use crate::base::observe::Observed;
use crate::base::sync::{Arc, Weak};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::thread;
use std::time::Duration;

/// How long a program may take from the end of its runtime to its exit, without a warning.
const WARNING_DELAY: Duration = Duration::from_secs(2);

/// A driver's task, which notices that its runtime drops it.
pub(super) struct WarnIfAborted {
    factory: Weak<AsyncFactory>,
    driver: BoxFuture<'static>,
    /// False once the driver has returned or panicked.
    is_pending: bool,
}

impl WarnIfAborted {
    pub(super) fn new(factory: &Arc<AsyncFactory>, driver: BoxFuture<'static>) -> Self {
        WarnIfAborted { factory: Arc::downgrade(factory), driver, is_pending: true }
    }
}

impl Future for WarnIfAborted {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.is_pending = false; // in case of a panic
        let poll = self.driver.as_mut().poll(cx);
        self.is_pending = poll.is_pending();
        poll
    }
}

impl Drop for WarnIfAborted {
    fn drop(&mut self) {
        if self.is_pending
            && let Some(factory) = unless_stopped(&self.factory)
            && !factory.has_lost_runtime.swap(true, Ordering::Relaxed)
        {
            let factory = Weak::clone(&self.factory);
            // Without the thread, `synced` and the factory's health still show the fault.
            _ = thread::Builder::new().name("informer-warn".into()).spawn(move || warn_later(&factory));
        }
    }
}

fn warn_later(factory: &Weak<AsyncFactory>) {
    thread::sleep(WARNING_DELAY);
    if let Some(factory) = unless_stopped(factory) {
        factory.core.observe(&Observed::RuntimeEnded);
    }
}

fn unless_stopped(factory: &Weak<AsyncFactory>) -> Option<Arc<AsyncFactory>> {
    factory.upgrade().filter(|factory| !factory.core.is_stopping())
}
