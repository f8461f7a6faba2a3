//! [`EventStream`]: the events of an informer for a task.

use super::{Event, Feed, Filtering, NextEvent};
use crate::informers::handler::{HandlerOptions, Registration};
use crate::informers::informer::InformerHandle;
use futures_core::Stream;
use informer_core::Obj;
use informer_core::listener::{Delivery, Notification};
use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// How many events are returned in a row before the task yields.
const BURST: u32 = 64;

/// An informer's notifications as a [`Stream`] for any executor. Dropping it removes the handler.
///
/// It ends, discarding pending events, when the informer stops or the [registration](Self::registration) is removed.
/// The registration becomes synced when you request the first event after the initial state.
///
/// ```
/// # use informer_runtime::informers::events::EventStream;
/// # use informer_runtime::informers::informer::InformerHandle;
/// async fn print(pods: &InformerHandle<String>) {
///     let mut events = EventStream::new(pods, Default::default());
///     while let Some(event) = events.next().await {
///         println!("{event}");
///     }
/// }
/// ```
#[must_use = "notifications pile up until they are taken, and dropping this removes it"]
pub struct EventStream<T, E = Notification<T>> {
    feed: Feed<T>,
    /// How many events remain in this burst.
    left: u32,
    event: PhantomData<fn() -> E>,
}

impl<T: Send + Sync + 'static> EventStream<T> {
    /// Adds a handler for all objects of the informer.
    pub fn new(informer: &InformerHandle<T>, options: HandlerOptions) -> Self {
        EventStream::from_feed(Feed::new(informer, options, None))
    }

    /// Adds a handler for the objects that match `keep`. An object that starts or stops matching is delivered as added
    /// or deleted. A panic in `keep` is reported as a panic of the handler, and the notification is skipped.
    pub fn filtered(
        informer: &InformerHandle<T>,
        options: HandlerOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Self {
        EventStream::from_feed(Feed::new(informer, options, Some(Filtering::new(keep))))
    }
}

impl<T, E> EventStream<T, E> {
    fn from_feed(feed: Feed<T>) -> Self {
        EventStream { feed, left: BURST, event: PhantomData }
    }

    /// The handler's registration.
    pub fn registration(&self) -> &Registration {
        &self.feed.registration
    }
}

impl<T> EventStream<T> {
    /// Makes the stream also yield [`Delivery::Synced`] once, after the initial state, even if that is empty.
    pub fn with_synced(self) -> EventStream<T, Delivery<T>> {
        EventStream::from_feed(self.feed)
    }
}

impl<T, E: Event<T>> EventStream<T, E> {
    /// Waits for the next event. `None` when the stream has ended. Dropping the future loses no event.
    pub async fn next(&mut self) -> Option<E> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl<T, E: Event<T>> Stream for EventStream<T, E> {
    type Item = E;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<E>> {
        let this = self.get_mut();
        if this.left == 0 {
            this.left = BURST;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            match this.feed.next() {
                NextEvent::Event(event) => {
                    this.left -= 1;
                    return Poll::Ready(Some(event));
                }
                NextEvent::Closed => return Poll::Ready(None),
                NextEvent::Empty(seen) => {
                    this.left = BURST;
                    let Feed { deliveries, place, .. } = &mut this.feed;
                    ready!(deliveries.signal().poll_past(seen, place, cx));
                }
            }
        }
    }
}

impl<T, E> fmt::Debug for EventStream<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "events of {:?}", self.registration())
    }
}
