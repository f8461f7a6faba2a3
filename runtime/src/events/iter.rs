//! [`Events`]: a blocking iterator over notifications.

use super::{Event, Feed, Filtering, NextEvent};
use crate::handler::{HandlerOptions, Registration};
use crate::informer::InformerHandle;
use crate::sync::deadline;
use informer_core::Obj;
use informer_core::listener::{Delivery, Notification};
use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

/// What a handler would be told, as a blocking iterator. Dropping it removes the handler.
///
/// The iterator ends when the informer stops or the [registration](Self::registration) is removed; what was not taken
/// until then is not delivered. The registration counts as synced when the event after the initial state is asked for.
#[must_use = "notifications pile up until they are taken, and dropping this removes it"]
pub struct Events<T, E = Notification<T>> {
    feed: Feed<T>,
    event: PhantomData<fn() -> E>,
}

impl<T: Send + Sync + 'static> Events<T> {
    /// The events of an informer.
    pub fn new(informer: &InformerHandle<T>, options: HandlerOptions) -> Self {
        Events { feed: Feed::new(informer, options, None), event: PhantomData }
    }

    /// The events of the objects for which `keep` holds, by the rules of [`Filter`]: one that crosses the border is
    /// added or deleted. A panic of `keep` is counted and reported as a handler's, and the notification passed over.
    pub fn filtered(
        informer: &InformerHandle<T>,
        options: HandlerOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Self {
        let filter = Filtering::new(keep);
        Events { feed: Feed::new(informer, options, Some(filter)), event: PhantomData }
    }

    /// The same with [`Delivery::Synced`] in its place, once, also for an empty collection.
    pub fn with_synced(self) -> Events<T, Delivery<T>> {
        Events { feed: self.feed, event: PhantomData }
    }
}

impl<T, E: Event<T>> Events<T, E> {
    /// The next event, waiting for it at most for `within`. `None` if none came, or if there will be none any more.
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
    /// How it stands.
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
