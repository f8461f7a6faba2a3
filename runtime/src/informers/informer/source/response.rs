//! [`Source`]: responds to the reflector's requests by calling a user's source.

use super::ListerWatcher;
use super::encode::{self, Response};
use crate::base::error::Error;
use crate::base::guard::CatchDropPanic;
use crate::base::sync::Arc;
use crate::informers::informer::spec::InformerSpec;
use informer_core::__private::informer::tune_for_custom_source;
use informer_core::Version;
use informer_core::reflector::ListStrategy;
use informer_core::wire::{Head, Request, Verb};
use std::iter::from_fn;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;
#[cfg(feature = "async")]
use std::{pin::Pin, task::Context, task::Poll};

/// How often a quiet blocking watch returns control, so that its thread notices a cancellation.
const CANCEL_CHECK: Duration = Duration::from_millis(100);

#[cfg(feature = "async")]
type AsyncResponse = (Head, Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<encode::Chunk>> + Send>);

#[cfg(feature = "async")]
type PendingResponse = Pin<Box<dyn Future<Output = AsyncResponse> + Send>>;

/// A user's source with its type erased. Each adapter creates and serves one of the variants.
#[doc(hidden)]
#[derive(Clone)]
#[non_exhaustive]
pub enum Source {
    /// An empty chunk in the response means that nothing has arrived yet.
    Blocking(Arc<dyn Fn(&Request) -> Response + Send + Sync>),
    #[cfg(feature = "async")]
    Async(Arc<dyn Fn(&Request) -> PendingResponse + Send + Sync>),
}

impl Source {
    pub fn from_blocking(source: impl ListerWatcher) -> Self {
        let source = CatchDropPanic::new(source);
        Source::Blocking(Arc::new(move |request| {
            let Some(since) = watch_version(request) else { return encode::list(source.list()) };
            let events = match source.watch(since) {
                Ok(events) => events,
                Err(error) => return encode::failure(&error),
            };
            let chunks = from_fn(move || match events.recv_timeout(CANCEL_CHECK) {
                Ok(event) => Some(encode::event(&event)),
                Err(RecvTimeoutError::Timeout) => Some(Ok(Vec::new())),
                Err(RecvTimeoutError::Disconnected) => None,
            });
            (Head::new(200), Box::new(chunks))
        }))
    }

    #[cfg(feature = "async")]
    pub fn from_async(source: impl super::AsyncListerWatcher) -> Self {
        use futures_core::Stream;

        fn ready((head, mut chunks): Response) -> AsyncResponse {
            (head, Box::new(move |_| Poll::Ready(chunks.next())))
        }
        let source = Arc::new(CatchDropPanic::new(source));
        Source::Async(Arc::new(move |request| {
            let source = Arc::clone(&source);
            let since = watch_version(request);
            Box::pin(async move {
                let Some(since) = since else { return ready(encode::list(source.list().await)) };
                let mut events = match source.watch(since).await {
                    Ok(events) => Box::pin(events),
                    Err(error) => return ready(encode::failure(&error)),
                };
                let poll = move |cx: &mut Context<'_>| {
                    events.as_mut().poll_next(cx).map(|event| event.as_ref().map(encode::event))
                };
                (Head::new(200), Box::new(poll))
            })
        }))
    }
}

impl<T> InformerSpec<T> {
    /// Turns off the parts of the reflector that assume an API server.
    pub(crate) fn for_custom_source(mut self) -> Result<Self, Error> {
        let config = &mut self.config.reflector;
        if config.namespace.is_some() || config.label_selector.is_some() || config.field_selector.is_some() {
            return Err(Error::ScopedSource(config.resource.to_string()));
        }
        config.strategy = ListStrategy::Paged;
        tune_for_custom_source(&mut config.tuning);
        Ok(self)
    }
}

/// Returns the version that a watch starts from, or `None` for a list.
fn watch_version(request: &Request) -> Option<Version> {
    request.query_value("resourceVersion").filter(|_| request.verb == Verb::Watch).map(Version::new)
}
