//! The task of one list or watch request.

use super::inbox::ResponseSink;
use super::shared::AsyncFactory;
use crate::base::guard::guarded;
use crate::base::sync::Arc;
use crate::client::transport::error::Fault;
use crate::informers::informer::source::Source;
use informer_core::reflector::End;
use informer_core::wire::Request;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// Runs a request until it ends or the driver cancels it. `request` is boxed so that a long watch does not keep room for it.
pub(super) async fn run(factory: Arc<AsyncFactory>, source: Option<Source>, request: Box<Request>, sink: ResponseSink) {
    let _close = CloseIfStopping(&factory);
    let mut work = pin!(async {
        let exchange = guarded(async {
            factory.core.ask_gate(&request).map_err(|error| Fault::refused(&error).because(error))?;
            if let Some(Source::Async(respond)) = source {
                return Box::pin(async {
                    sink.connected().await;
                    let (head, mut next_chunk) = respond(&request).await;
                    sink.head(head).await;
                    while let Some(chunk) = poll_fn(&mut next_chunk).await {
                        sink.chunk(chunk?.into()).await;
                    }
                    Ok(())
                })
                .await;
            }
            let exchange = factory.transport.exchange(*{ request }, &sink);
            exchange.await
        });
        // A panic must end the request too, or the reflector would wait for a response that never comes.
        let result = exchange.await.unwrap_or_else(|panic| Err(Fault::panicked(&panic)));
        sink.end(result.map_or_else(Fault::into_end, |()| End::Closed)).await;
    });
    poll_fn(|cx| if sink.poll_cancelled(cx).is_ready() { Poll::Ready(()) } else { work.as_mut().poll(cx) }).await;
}

/// Closes any connection that a request returns to the pool after its factory has stopped.
struct CloseIfStopping<'a>(&'a AsyncFactory);

impl Drop for CloseIfStopping<'_> {
    fn drop(&mut self) {
        if self.0.core.is_stopping() {
            self.0.transport.close_idle();
        }
    }
}
