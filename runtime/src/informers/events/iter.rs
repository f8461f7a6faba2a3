//! [`Events`]: a blocking iterator over notifications.

use super::{Event, Feed, Filtering, NextEvent};
use crate::base::sync::deadline;
use crate::informers::handler::{HandlerOptions, Registration};
use crate::informers::informer::InformerHandle;
use informer_core::Obj;
use informer_core::listener::{Delivery, Notification};
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

/// An informer's notifications as a blocking iterator. Dropping it removes the handler.
///
/// It ends, discarding pending events, when the informer stops or the [registration](Self::registration) is removed.
/// The registration becomes synced when you request the first event after the initial state.
///
/// See the example on `Informer::events`.
#[must_use = "notifications pile up until they are taken, and dropping this removes it"]
pub struct Events<T, E = Notification<T>> {
    feed: Feed<T>,
    event: PhantomData<fn() -> E>,
}

impl<T: Send + Sync + 'static> Events<T> {
    /// Adds a handler for all objects of the informer.
    pub fn new(informer: &InformerHandle<T>, options: HandlerOptions) -> Self {
        Events { feed: Feed::new(informer, options, None), event: PhantomData }
    }

    /// Adds a handler for the objects that match `keep`. An object that starts or stops matching is delivered as added
    /// or deleted. A panic in `keep` is reported as a panic of the handler, and the notification is skipped.
    pub fn filtered(
        informer: &InformerHandle<T>,
        options: HandlerOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Self {
        let filter = Filtering::new(keep);
        Events { feed: Feed::new(informer, options, Some(filter)), event: PhantomData }
    }

    /// Makes the iterator also yield [`Delivery::Synced`] once, after the initial state, even if that is empty.
    pub fn with_synced(self) -> Events<T, Delivery<T>> {
        Events { feed: self.feed, event: PhantomData }
    }
}

impl<T, E: Event<T>> Events<T, E> {
    /// Waits for the next event. `None` after `within`, or when the iterator has ended.
    pub fn next_within(&mut self, within: Duration) -> Option<E> {
        self.wait(Some(deadline(Instant::now(), within)))
    }

    fn wait(&mut self, deadline: Option<Instant>) -> Option<E> {
        loop {
            match self.feed.next() {
                NextEvent::Event(event) => return Some(event),
                NextEvent::Closed => return None,
                NextEvent::Empty(seen) => {
                    if !self.feed.deliveries.signal().wait_past(seen, deadline) {
                        return None;
                    }
                }
            }
        }
    }
}

impl<T, E> Events<T, E> {
    /// The handler's registration.
    pub fn registration(&self) -> &Registration {
        &self.feed.registration
    }
}

impl<T, E: Event<T>> Iterator for Events<T, E> {
    type Item = E;

    fn next(&mut self) -> Option<E> {
        self.wait(None)
    }
}

impl<T, E> fmt::Debug for Events<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "events of {:?}", self.registration())
    }
}
