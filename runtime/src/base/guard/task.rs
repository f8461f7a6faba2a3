//! Catches the panics of a user's future.

use super::call;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// Like [`call`], for a future: catches panics in each poll and in its drop, whether or not it has completed. A panic
/// in the drop is ignored; the panic hook has already printed it.
pub fn guarded<F: Future>(future: F) -> Guarded<F> {
    Guarded(Some(Box::pin(future)))
}

/// See [`guarded`].
pub struct Guarded<F>(Option<Pin<Box<F>>>);

impl<F: Future> Future for Guarded<F> {
    type Output = Result<F::Output, String>;

    /// # Panics
    ///
    /// If the future has already completed.
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let future = self.0.as_mut().expect("a future is not polled after it was ready");
        let poll = match call(|| future.as_mut().poll(cx)) {
            Ok(poll) => poll.map(Ok),
            Err(panic) => Poll::Ready(Err(panic)),
        };
        if poll.is_ready() {
            self.drop_future();
        }
        poll
    }
}

impl<F> Guarded<F> {
    fn drop_future(&mut self) {
        let future = self.0.take();
        let _ = call(|| drop(future));
    }
}

impl<F> Drop for Guarded<F> {
    fn drop(&mut self) {
        self.drop_future();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::task::Waker;

    /// A future that counts its drops and panics in each.
    struct PanicsOnDrop<'a>(Poll<u8>, &'a Cell<u32>);

    impl Future for PanicsOnDrop<'_> {
        type Output = u8;

        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<u8> {
            self.0
        }
    }

    impl Drop for PanicsOnDrop<'_> {
        fn drop(&mut self) {
            self.1.set(self.1.get() + 1);
            std::panic::resume_unwind(Box::new("on purpose")) // without a line on stderr
        }
    }

    #[test]
    fn panic_in_the_drop_of_a_future_is_ignored() {
        let drops = Cell::new(0);
        let mut ready = guarded(PanicsOnDrop(Poll::Ready(7), &drops));
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(Pin::new(&mut ready).poll(&mut cx), Poll::Ready(Ok(7)), "the output is kept");
        assert_eq!(drops.get(), 1, "as soon as it is ready");
        let mut waits = guarded(PanicsOnDrop(Poll::Pending, &drops));
        assert_eq!(Pin::new(&mut waits).poll(&mut cx), Poll::Pending);
        drop((ready, waits));
        assert_eq!(drops.get(), 2);
    }
}
