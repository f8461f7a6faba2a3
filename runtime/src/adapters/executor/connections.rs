//! Sends API calls, lists and watches over an adapter's [`Connections`].

use super::inbox::ResponseSink;
use super::shared::Transport;
use super::task::{BoxFuture, Executor};
use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::client::api::adapter::{Attempt, Response};
use crate::client::config::Config;
use crate::client::transport::error::Fault;
use crate::client::transport::linger::{self, Pacer};
use crate::client::transport::request::Outgoing;
use crate::client::transport::reuse::may_keep;
use crate::client::transport::route::Route;
use bytes::Bytes;
use informer_core::wire::{Head, Request};
use std::future::{poll_fn, ready};
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// An adapter's connections to one server.
pub trait Connections: Send + Sync + 'static {
    /// The runtime that the connections belong to.
    const EXECUTOR: &'static dyn Executor;

    /// The unread body of a response.
    type Body: Send;

    /// Returns how the server is reached.
    fn route(&self) -> &Arc<Route>;

    /// Sends an authorized request and waits for the response head. Awaits `connected` once it has a connection.
    fn request<F: Future<Output = ()> + Send>(
        &self,
        outgoing: &Outgoing,
        connect_timeout: Duration,
        connected: impl FnMut() -> F + Send,
    ) -> impl Future<Output = Result<(Head, Self::Body), Fault>> + Send;

    /// Returns the next chunk of a body, or `None` at and after its end. Dropping the future loses no data.
    fn chunk(body: &mut Self::Body) -> impl Future<Output = Option<Result<Bytes, Fault>>> + Send;

    /// Lets more of a body arrive, without reading it.
    fn linger(_body: &mut Self::Body) -> impl Future<Output = ()> + Send {
        Self::EXECUTOR.sleep(linger::DELAY)
    }

    /// Keeps the connection of a fully read body for another request, if it is usable.
    fn reuse(&self, body: Self::Body);

    /// Stops reusing the open connections and closes the idle ones.
    fn retire(&self);

    /// Waits until retired connections are closed, except those still in use.
    fn closed(&self) -> impl Future<Output = ()> + Send {
        ready(())
    }
}

impl<C: Connections> Transport for C {
    fn exchange<'a>(&'a self, request: Request, sink: &'a ResponseSink) -> BoxFuture<'a, Result<(), Fault>> {
        // A watch stays in the loop below for minutes. This step is boxed, so that the watch keeps no memory for it.
        let start = Box::pin(async move {
            let timeout = request.connect_within;
            let refresh = request.refresh_credentials;
            let mut outgoing = prepare(self, refresh, move |config| Outgoing::request(config, &request)).await?;
            outgoing.suspect_chosen_at = sink.previous_connected_at;
            let (head, body) = send_to_sink(self, &outgoing, timeout, sink).await?;
            sink.head(head).await;
            Ok::<_, Fault>((body, outgoing.watch))
        });
        Box::pin(async move {
            let (mut body, is_watch) = start.await?;
            let mut pacer = Pacer::new(self.route().config());
            while let Some(chunk) = C::chunk(&mut body).await {
                let chunk = chunk?;
                if pacer.should_merge(chunk.len()) && sink.may_linger() {
                    merge_and_linger::<C>(chunk, &mut body, &mut pacer, sink).await?;
                } else {
                    pacer.count(chunk.len());
                    sink.chunk(chunk).await;
                }
            }
            if may_keep(is_watch) {
                self.reuse(body);
            }
            Ok(())
        })
    }

    fn close_idle(&self) {
        self.retire();
    }

    fn wait_closed(&self) -> BoxFuture<'_> {
        Box::pin(self.closed())
    }
}

/// Sends `first` with what has arrived after it as one chunk. Lingers if nothing is left to read.
fn merge_and_linger<'a, C: Connections>(
    first: Bytes,
    body: &'a mut C::Body,
    pacer: &'a mut Pacer,
    sink: &'a ResponseSink,
) -> BoxFuture<'a, Result<(), Fault>> {
    let mut merged = Vec::with_capacity(linger::CHUNK_CAPACITY);
    merged.extend_from_slice(&first);
    Box::pin(async move {
        let merging = poll_fn(|cx| Poll::Ready(poll_merge::<C>(cx, body, &mut merged))).await;
        pacer.count(merged.len());
        sink.chunk(merged.into()).await;
        if merging?.is_pending() && pacer.take_delay() {
            C::linger(body).await;
        }
        Ok(())
    })
}

/// Appends chunks until `merged` is full or the body ends.
fn poll_merge<C: Connections>(
    cx: &mut Context<'_>,
    body: &mut C::Body,
    merged: &mut Vec<u8>,
) -> Poll<Result<(), Fault>> {
    while merged.len() < linger::CHUNK_BYTES
        && let Some(chunk) = std::task::ready!(pin!(C::chunk(body)).poll(cx))
    {
        merged.extend_from_slice(&chunk?);
    }
    Poll::Ready(Ok(()))
}

/// A separate function, because rustc cannot prove this future `Send` inside an async block.
fn send_to_sink<'a, C: Connections>(
    connections: &'a C,
    outgoing: &'a Outgoing,
    timeout: Duration,
    sink: &'a ResponseSink,
) -> BoxFuture<'a, Result<(Head, C::Body), Fault>> {
    Box::pin(send(connections, outgoing, timeout, move || sink.connected()))
}

/// Sends one attempt of an API call and reads the whole response. `timeout` is the duration allowed for the whole call.
pub async fn call<C: Connections>(connections: &C, attempt: Attempt, timeout: Duration) -> Result<Response, Fault> {
    let deadline = attempt.deadline;
    // Boxed, so that the future of every verb stays small.
    let exchange: BoxFuture<'_, _> = Box::pin(async move {
        let refresh = attempt.refreshes_credentials();
        let outgoing = prepare(connections, refresh, move |config| attempt.outgoing(config)).await?;
        let (head, mut body) = send(connections, &outgoing, timeout, || ready(())).await?;
        let mut response = Response::new(head);
        while let Some(chunk) = C::chunk(&mut body).await {
            response.push(&chunk?)?;
        }
        if may_keep(outgoing.watch) {
            connections.reuse(body);
        }
        Ok(response)
    });
    let response = C::EXECUTOR.timeout_at(deadline, exchange).await;
    response.ok_or_else(|| Fault::broken(format_args!("no response within {timeout:?}")))?
}

/// Builds a request. `refresh` says that `build` reads the credentials again.
async fn prepare<C: Connections>(
    connections: &C,
    refresh: bool,
    build: impl FnOnce(&Config) -> Result<Outgoing, Error> + Send + 'static,
) -> Result<Outgoing, Fault> {
    let route = Arc::clone(connections.route());
    if !route.config().token.may_read_file(Instant::now(), refresh) {
        return Ok(build(route.config())?);
    }
    // A network mount that hangs must not stop the tasks of this thread.
    let built = C::EXECUTOR.unblock(move || build(route.config())).await;
    Ok(built.ok_or_else(|| Fault::broken("the runtime is shutting down"))??)
}

async fn send<C: Connections, F: Future<Output = ()> + Send>(
    connections: &C,
    outgoing: &Outgoing,
    timeout: Duration,
    connected: impl FnMut() -> F + Send,
) -> Result<(Head, C::Body), Fault> {
    let route = connections.route();
    let outgoing = route.authorize(outgoing, timeout, |delay| C::EXECUTOR.sleep(delay)).await?;
    let (head, body) = connections.request(&outgoing, timeout, connected).await?;
    route.responded(&outgoing, head.status);
    Ok((head, body))
}
