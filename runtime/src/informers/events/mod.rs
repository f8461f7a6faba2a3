//! Notifications as an iterator or a stream, and handlers with a filter.
//!
//! [`Events`] blocks the thread. With the feature `async`, `EventStream` works on any executor. Both are handlers, with
//! options and a [`Registration`]. Dropping one removes it, and it ends when it is removed or the informer stops.
//!
//! The registration reports the end of the initial state. [`Events::with_synced`] also makes that an event.
//!
//! ```
//! # use informer_core::Obj;
//! # use informer_core::listener::{Delivery, Notification};
//! # use informer_runtime::informers::events::Events;
//! # use informer_runtime::informers::informer::InformerHandle;
//! fn print(pods: &InformerHandle<String>) {
//!     for event in Events::new(pods, Default::default()) {
//!         println!("{event}");
//!     }
//! }
//!
//! /// Returns the running pods of the initial state.
//! fn collect(pods: &InformerHandle<String>) -> Vec<Obj<String>> {
//!     let events = Events::filtered(pods, Default::default(), |pod: &Obj<String>| pod.contains("Running"));
//!     let mut objects = Vec::new();
//!     for event in events.with_synced() {
//!         match event {
//!             Delivery::Notification(Notification::Added { object, .. }) => objects.push(object),
//!             _ => break,
//!         }
//!     }
//!     objects
//! }
//! ```

pub mod acked;
mod filter;
mod iter;
#[cfg(feature = "async")]
mod stream;

use filter::Filtering;
pub use filter::filtered;
#[cfg(feature = "async")]
pub use filter::filtered_async;
pub use iter::Events;
#[cfg(feature = "async")]
pub use stream::EventStream;

use crate::base::guard::{self, CatchDropPanic};
use crate::base::observe::{Observer, notify_observer};
#[cfg(feature = "async")]
use crate::base::sync::Place;
use crate::informers::handler::{BorrowedDelivery, Deliveries, HandlerOptions, Next, OnSynced, Registration};
use crate::informers::informer::{ForAdapters, InformerHandle};
use informer_core::listener::{Delivery, Notification};
use std::borrow::Cow;

/// The item type of [`Events`] and `EventStream`: a notification, or a delivery that can also mark the end of the
/// initial state.
pub trait Event<T>: sealed::Event<T> {}

impl<T> Event<T> for Notification<T> {}
impl<T> Event<T> for Delivery<T> {}

mod sealed {
    use informer_core::listener::{Delivery, Notification};

    pub trait Event<T>: Sized {
        fn of(delivery: Delivery<T>) -> Option<Self>;
    }

    impl<T> Event<T> for Notification<T> {
        fn of(delivery: Delivery<T>) -> Option<Self> {
            if let Delivery::Notification(notification) = delivery { Some(notification) } else { None }
        }
    }

    impl<T> Event<T> for Delivery<T> {
        fn of(delivery: Delivery<T>) -> Option<Self> {
            Some(delivery)
        }
    }
}

/// The state that the iterator and the stream share.
struct Feed<T> {
    registration: Registration,
    deliveries: Deliveries<T>,
    filter: Option<Filtering<T>>,
    on_synced: Option<OnSynced>,
    observer: Option<Observer>,
    /// The waker registration of a stream's task.
    #[cfg(feature = "async")]
    place: Place,
}

/// What [`Feed::next`] found.
enum NextEvent<E> {
    Event(E),
    /// Wait past this generation of the signal.
    Empty(u64),
    Closed,
}

impl<T: Send + Sync + 'static> Feed<T> {
    fn new(informer: &InformerHandle<T>, options: HandlerOptions, filter: Option<Filtering<T>>) -> Self {
        let on_synced = options.on_synced.clone().map(CatchDropPanic::new);
        let observer = informer.observer();
        let (registration, deliveries) = informer.channel(HandlerOptions { is_filtered: filter.is_some(), ..options });
        deliveries.channel().mark_as_pulled();
        Feed {
            registration,
            deliveries,
            filter,
            on_synced,
            observer,
            #[cfg(feature = "async")]
            place: Place::default(),
        }
    }
}

impl<T> Feed<T> {
    /// Returns the next buffered event. The loop terminates because each iteration consumes a delivery.
    fn next<E: Event<T>>(&mut self) -> NextEvent<E> {
        loop {
            let passed = match self.deliveries.try_next() {
                Next::Closed => return NextEvent::Closed,
                Next::Empty(seen) => return NextEvent::Empty(seen),
                Next::Delivery(BorrowedDelivery::Notification(notification)) => match &mut self.filter {
                    None => Ok(Some(notification.clone())),
                    Some(filter) => guard::call(|| filter.apply(notification).map(Cow::into_owned)),
                },
                Next::Delivery(BorrowedDelivery::Synced) => {
                    self.deliveries
                        .synced(self.on_synced.take(), |panic| notify_observer(self.observer.as_ref(), panic));
                    if let Some(event) = E::of(Delivery::Synced) {
                        return NextEvent::Event(event);
                    }
                    continue;
                }
            };
            match passed {
                Ok(notification) => {
                    if let Some(event) = notification.map(Delivery::Notification).and_then(E::of) {
                        return NextEvent::Event(event);
                    }
                }
                Err(text) => self.panicked(&text),
            }
        }
    }

    fn panicked(&self, text: &str) {
        self.deliveries.mark_panic(text, |panic| notify_observer(self.observer.as_ref(), panic));
    }
}

impl<T> Drop for Feed<T> {
    fn drop(&mut self) {
        #[cfg(feature = "async")]
        self.deliveries.signal().leave(&mut self.place);
        self.registration.remove();
    }
}
