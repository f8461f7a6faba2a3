//! The IO of `transport::version_check` on an async runtime.

use super::connections::Connections;
use super::task::BoxFuture;
use crate::client::transport::request::Outgoing;
use crate::client::transport::version_check::{MAX_RESPONSE_BYTES, RESPONSE_TIMEOUT, Turn, VersionRequest, turn};
use informer_core::wire::Head;

/// Returns the request for the version if `outgoing` must send it. Waits if another list is sending it.
pub async fn await_turn<'a, C: Connections>(connections: &'a C, outgoing: &Outgoing) -> Option<VersionRequest<'a>> {
    match turn(connections.route(), outgoing) {
        Turn::Proceed => None,
        Turn::Request(request) => Some(request),
        Turn::Wait { signal, seen } => {
            C::EXECUTOR.timeout_at(C::EXECUTOR.deadline(RESPONSE_TIMEOUT), signal.past(seen)).await;
            None
        }
    }
}

/// Awaits and reads the response to `request`. Returns its body, or `None` after a failure or a timeout.
///
/// The future is boxed, so that other requests have no room for it.
pub fn read_version<'a, C: Connections>(
    request: VersionRequest<'a>,
    response: impl Future<Output = Option<(Head, C::Body)>> + Send + 'a,
) -> BoxFuture<'a, Option<C::Body>> {
    let read = async move {
        let (head, mut body) = response.await?;
        let mut text = Vec::new();
        while text.len() < MAX_RESPONSE_BYTES
            && let Some(chunk) = C::chunk(&mut body).await
        {
            text.extend_from_slice(&chunk.ok()?);
        }
        request.responded(head.status, &text);
        Some(body)
    };
    Box::pin(async move { C::EXECUTOR.timeout_at(C::EXECUTOR.deadline(RESPONSE_TIMEOUT), read).await? })
}
