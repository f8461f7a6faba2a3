//! [`AsyncItems`]: polls an acknowledged stream, with a timer for its retries.

use super::task::{Executor, Sleep};
use crate::base::sync::Place;
use crate::informers::events::acked::{Item, ItemSource, NextItem};
use std::task::{Context, Poll, ready};
use std::time::Instant;

/// Consecutive items after which the consumer yields, even if more are ready.
const BURST: u32 = 64;

/// One consumer of an [`ItemSource`].
pub struct AsyncItems<T> {
    source: ItemSource<T>,
    place: Place,
    next_retry: Option<(Instant, Sleep)>,
    /// Items left in this burst.
    left: u32,
}

impl<T> AsyncItems<T> {
    /// Creates a consumer.
    pub fn new(source: ItemSource<T>) -> Self {
        AsyncItems { source, place: Place::default(), next_retry: None, left: BURST }
    }

    /// Returns the source that all consumers share.
    pub fn source(&self) -> &ItemSource<T> {
        &self.source
    }
}

impl<T: Send + Sync + 'static> AsyncItems<T> {
    /// Implements `Stream::poll_next`.
    pub fn poll_next(&mut self, executor: &dyn Executor, cx: &mut Context<'_>) -> Poll<Option<Item<T>>> {
        if self.left == 0 {
            self.left = BURST;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            let (seen, deadline) = match self.source.next_item() {
                NextItem::Item(item) => {
                    self.left -= 1;
                    return Poll::Ready(Some(item));
                }
                NextItem::Closed => return Poll::Ready(None),
                NextItem::Wait(seen, deadline) => (seen, deadline),
            };
            self.left = BURST;
            if self.source.signal().poll_past(seen, &mut self.place, cx).is_ready() {
                continue;
            }
            self.next_retry.take_if(|(at, _)| Some(*at) != deadline);
            let Some(deadline) = deadline else { return Poll::Pending };
            let (_, timer) = self.next_retry.get_or_insert_with(|| (deadline, executor.sleep_until(deadline)));
            ready!(timer.as_mut().poll(cx));
            self.next_retry = None;
        }
    }
}

impl<T> Drop for AsyncItems<T> {
    fn drop(&mut self) {
        self.source.signal().leave(&mut self.place);
    }
}
