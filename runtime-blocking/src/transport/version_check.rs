//! The blocking IO of the check whether a server compresses streaming lists.

use super::Wire;
use informer_runtime::__private::version_check::{MAX_RESPONSE_BYTES, RESPONSE_TIMEOUT, Turn, VersionRequest, turn};
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::request::Outgoing;
use informer_runtime::client::transport::route::Route;
use std::time::Instant;

/// Returns the request for the version if `outgoing` must send it. Waits if another list is sending it.
pub(super) fn await_turn<'a>(route: &'a Route, outgoing: &Outgoing) -> Option<VersionRequest<'a>> {
    match turn(route, outgoing) {
        Turn::Proceed => None,
        Turn::Request(request) => Some(request),
        Turn::Wait { signal, seen } => {
            signal.wait_past(seen, Some(Instant::now() + RESPONSE_TIMEOUT));
            None
        }
    }
}

/// Sends `request` on the connection of `list`, and reads the response.
pub(super) fn request_version(wire: &mut Wire, request: VersionRequest<'_>, list: &Outgoing) -> Result<(), Fault> {
    wire.set_deadline(Some(Instant::now() + RESPONSE_TIMEOUT))?;
    let head = wire.send(&request.outgoing(list)?)?;
    let mut text = Vec::new();
    while text.len() < MAX_RESPONSE_BYTES
        && let Some(chunk) = wire.chunk()?
    {
        text.extend(chunk);
    }
    request.responded(head.status, &text);
    Ok(())
}
