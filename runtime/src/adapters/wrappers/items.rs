//! The async adapters' `ItemStream`.

/// Defines an async adapter's `ItemStream`.
#[macro_export]
macro_rules! async_item_stream {
    () => {
        use futures_core::Stream;
        use std::fmt;
        use std::future::poll_fn;
        use std::pin::Pin;
        use std::task::{Context, Poll};
        use $crate::adapters::executor::AsyncItems;
        use $crate::informers::events::acked::{Item, ItemSource};

        /// A [`Stream`] of changed keys, each of which must be acknowledged. See [`Item`].
        ///
        /// See the example on [`Informer::items`](crate::Informer::items).
        ///
        /// Clones share the stream, and each item goes to one of them. Dropping the last clone removes the handler. The
        /// stream ends when the informer stops or the [registration](ItemSource::registration) is removed; undelivered
        /// items, including retries, are then discarded.
        #[must_use = "items are delivered only when polled, and dropping the stream removes its handler"]
        pub struct ItemStream<T>(AsyncItems<T>);

        impl<T: Send + Sync + 'static> ItemStream<T> {
            /// Waits for the next item, or returns `None` at the end of the stream. Dropping the future loses no item.
            pub async fn next(&mut self) -> Option<Item<T>> {
                poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
            }
        }

        impl<T> ItemStream<T> {
            pub(crate) fn new(source: ItemSource<T>) -> Self {
                ItemStream(AsyncItems::new(source))
            }

            /// Returns the state that all clones share: counters and the registration.
            pub fn source(&self) -> &ItemSource<T> {
                self.0.source()
            }
        }

        impl<T: Send + Sync + 'static> Stream for ItemStream<T> {
            type Item = Item<T>;

            fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Item<T>>> {
                self.get_mut().0.poll_next(crate::time::EXECUTOR, cx)
            }
        }

        impl<T> Clone for ItemStream<T> {
            fn clone(&self) -> Self {
                ItemStream::new(self.source().clone())
            }
        }

        impl<T> fmt::Debug for ItemStream<T> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.source().fmt(f)
            }
        }
    };
}
