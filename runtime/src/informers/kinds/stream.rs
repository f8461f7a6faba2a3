//! [`KindEventStream`]: the events of all followed kinds, for a task.

use super::feed::{Feed, Polled};
use super::{FollowedCore, KindEvent};
use crate::base::sync::{Arc, Place};
use futures_core::Stream;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// How many events are returned in a row before the task yields.
const BURST: u32 = 64;

/// The events of all followed kinds, as a [`Stream`] for any executor. It ends when the factory stops.
#[must_use = "dropping this ends the events"]
pub struct KindEventStream<T> {
    feed: Feed<T>,
    place: Place,
    /// How many events remain in this burst.
    left: u32,
}

impl<T: Send + Sync + 'static> KindEventStream<T> {
    #[doc(hidden)]
    pub fn new(followed: Arc<FollowedCore<T>>) -> Self {
        KindEventStream { feed: Feed::new(followed), place: Place::default(), left: BURST }
    }

    /// Waits for the next event. `None` when the stream has ended. Dropping the future loses no event.
    pub async fn next(&mut self) -> Option<KindEvent<T>> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl<T> Unpin for KindEventStream<T> {}

impl<T: Send + Sync + 'static> Stream for KindEventStream<T> {
    type Item = KindEvent<T>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<KindEvent<T>>> {
        let this = self.get_mut();
        if this.left == 0 {
            this.left = BURST;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            match this.feed.poll() {
                Polled::Event(event) => {
                    this.left -= 1;
                    return Poll::Ready(Some(event));
                }
                Polled::Empty(seen) => ready!(this.feed.followed.signal.poll_past(seen, &mut this.place, cx)),
                Polled::Ended => return Poll::Ready(None),
            }
        }
    }
}

impl<T> Drop for KindEventStream<T> {
    fn drop(&mut self) {
        self.feed.followed.signal.leave(&mut self.place);
    }
}

impl<T> fmt::Debug for KindEventStream<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KindEventStream")
    }
}
