//! Awaits a blocking call on any executor.

use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};

/// Runs `work` on its own thread. Its argument returns true once the future has been dropped.
pub(crate) async fn unblock<T>(work: impl FnOnce(&dyn Fn() -> bool) -> T + Send + 'static) -> T
where
    T: Clone + Send + Sync + 'static,
{
    let shared = Arc::new((OnceLock::new(), Mutex::new(Waker::noop().clone())));
    let waiter = Arc::downgrade(&shared);
    std::thread::spawn(move || {
        let result = work(&|| waiter.strong_count() == 0);
        if let Some(shared) = waiter.upgrade() {
            _ = shared.0.set(result);
            let waker = shared.1.lock().expect("cloning a waker does not panic").clone();
            waker.wake();
        }
    });
    std::future::poll_fn(|cx| {
        shared.1.lock().expect("cloning a waker does not panic").clone_from(cx.waker());
        shared.0.get().cloned().map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
