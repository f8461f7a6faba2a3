//! Wraps a handler so that it sees only the objects that pass a filter.

use crate::base::clock::random_seed;
use crate::base::guard::{CatchDropPanic, drop_each};
use informer_core::__private::listener::Filter;
use informer_core::listener::Notification;
use informer_core::{Key, Obj};
use std::borrow::Cow;

/// A filter that drops its objects one by one, catching their panics.
pub(crate) struct Filtering<T>(CatchDropPanic<Filter<T>>);

impl<T> Filtering<T> {
    pub(crate) fn new(keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static) -> Self {
        Filtering(CatchDropPanic::new(Filter::new(random_seed(), keep)))
    }

    pub(crate) fn apply<'a>(&mut self, notification: &'a Notification<T>) -> Option<Cow<'a, Notification<T>>> {
        self.0.apply(notification)
    }

    /// The object that the handler last received for this key.
    pub(crate) fn get(&self, key: &Key) -> Option<&Obj<T>> {
        self.0.get(key)
    }
}

impl<T> Drop for Filtering<T> {
    fn drop(&mut self) {
        drop_each(self.0.take_objects());
    }
}

/// Wraps a handler in a [`Filter`]. An object that starts or stops matching `keep` is delivered as added or deleted. A
/// panic in `keep` counts as a panic of the handler.
pub fn filtered<T>(
    keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    function: impl FnMut(&Notification<T>) + Send + 'static,
) -> impl FnMut(&Notification<T>) + Send + 'static
where
    T: Send + Sync + 'static,
{
    let mut filter = Filtering::new(keep);
    let mut function = CatchDropPanic::new(function);
    move |event: &Notification<T>| {
        if let Some(event) = filter.apply(event) {
            function(&event);
        }
    }
}

/// Like [`filtered`], for an async handler. No future is created for a notification that is filtered out.
#[cfg(feature = "async")]
pub fn filtered_async<T, Fut>(
    keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    mut function: impl FnMut(Notification<T>) -> Fut + Send + 'static,
) -> impl FnMut(&Notification<T>) -> Option<Fut> + Send + 'static
where
    T: Send + Sync + 'static,
    Fut: Future<Output = ()>,
{
    let mut filter = Filtering::new(keep);
    move |event: &Notification<T>| filter.apply(event).map(|event| function(event.into_owned()))
}
