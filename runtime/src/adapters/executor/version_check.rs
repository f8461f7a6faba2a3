//! The IO of `transport::version_check` on an async runtime.

use super::connections::{Connections, send};
use super::task::BoxFuture;
use crate::transport::error::Fault;
use crate::transport::request::Outgoing;
use crate::transport::version_check::{MAX_RESPONSE_BYTES, RESPONSE_TIMEOUT, Turn, VersionCheck, VersionRequest};
use std::future::{poll_fn, ready};
use std::task::Poll;
use std::time::Duration;

/// Makes `list` accept gzip if the server is known to send it. Returns what is left of `connect_timeout`.
pub(super) async fn choose_encoding<C: Connections>(
    connections: &C,
    list: &mut Outgoing,
    connect_timeout: Duration,
) -> Result<Duration, Fault> {
    let check = VersionCheck::of(connections.route());
    let deadline = C::EXECUTOR.deadline(connect_timeout);
    let time_left = || deadline.saturating_duration_since(C::EXECUTOR.now());
    let time_left = match check.turn(connect_timeout) {
        Turn::Proceed => connect_timeout,
        Turn::Wait { signal, seen, timeout } => {
            C::EXECUTOR.timeout_at(C::EXECUTOR.deadline(timeout), signal.past(seen)).await;
            time_left()
        }
        Turn::Request(request) => {
            let exchange = exchange(connections, &request, list, connect_timeout);
            let result = until_response_timeout::<C>(&request, exchange).await;
            request.finish(result)?;
            time_left()
        }
    };
    check.choose_encoding(list);
    Ok(time_left)
}

/// Boxed, so that the lists that only wait have no room for it.
fn exchange<'a, C: Connections>(
    connections: &'a C,
    request: &'a VersionRequest<'a>,
    list: &'a Outgoing,
    connect_timeout: Duration,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let outgoing = VersionRequest::outgoing(connections.route(), list)?;
        let connected = || {
            request.connected();
            ready(())
        };
        let (head, mut body) = send(connections, &outgoing, connect_timeout, connected).await?;
        let mut text = Vec::new();
        while text.len() < MAX_RESPONSE_BYTES
            && let Some(chunk) = C::chunk(&mut body).await
        {
            text.extend_from_slice(&chunk?);
        }
        request.responded(head.status, &text);
        Ok(())
    })
}

/// Runs `exchange`, and abandons it [`RESPONSE_TIMEOUT`] after it has connected.
async fn until_response_timeout<C: Connections>(
    request: &VersionRequest<'_>,
    mut exchange: BoxFuture<'_, Result<(), Fault>>,
) -> Result<(), Fault> {
    let mut timer = None;
    poll_fn(|cx| match exchange.as_mut().poll(cx) {
        Poll::Pending if request.is_connected() => {
            let timer = timer.get_or_insert_with(|| C::EXECUTOR.sleep(RESPONSE_TIMEOUT));
            timer.as_mut().poll(cx).map(Ok)
        }
        poll @ (Poll::Pending | Poll::Ready(_)) => poll,
    })
    .await
}
