//! The blocking IO of the check whether a server compresses streaming lists.

use super::{Handle, Limits, ResponseLimit, Transport, Watcher, Wire};
use informer_runtime::__private::version_check::{
    MAX_RESPONSE_BYTES, RESPONSE_TIMEOUT, Turn, VersionCheck, VersionRequest,
};
use informer_runtime::sync::deadline;
use informer_runtime::transport::error::Fault;
use informer_runtime::transport::request::Outgoing;
use std::time::Instant;

impl Transport {
    /// Makes `list` accept gzip if the server is known to send it. `connect_by` and `watcher` are those of the list.
    pub(crate) fn choose_encoding(
        &self,
        list: &mut Outgoing,
        connect_by: Instant,
        watcher: &dyn Watcher,
    ) -> Result<(), Fault> {
        let check = VersionCheck::of(&self.route);
        match check.turn(connect_by.saturating_duration_since(Instant::now())) {
            Turn::Proceed => {}
            Turn::Wait { signal, seen, timeout } => {
                // Like a dial, this cannot be interrupted, so a stop must not wait for this thread.
                watcher.dialing()?;
                signal.wait_past(seen, Some(deadline(Instant::now(), timeout)));
            }
            Turn::Request(request) => {
                let result =
                    self.request_version(list, connect_by, &VersionWatcher { request: &request, list: watcher });
                request.finish(result)?;
            }
        }
        check.choose_encoding(list);
        Ok(())
    }

    fn request_version(&self, list: &Outgoing, connect_by: Instant, watcher: &VersionWatcher<'_>) -> Result<(), Fault> {
        let outgoing = VersionRequest::outgoing(&self.route, list)?;
        let limits =
            Limits { connect: connect_by, response: ResponseLimit::AfterConnect(RESPONSE_TIMEOUT), cancellation: None };
        let mut incoming = self.exchange(&outgoing, &limits, watcher)?;
        let mut text = Vec::new();
        while text.len() < MAX_RESPONSE_BYTES
            && let Some(chunk) = incoming.wire.chunk()?
        {
            text.extend(chunk);
        }
        watcher.request.responded(incoming.head.status, &text);
        Ok(())
    }
}

/// Lets the list's informer cancel the request for the version, without reporting the list as connected.
struct VersionWatcher<'a> {
    request: &'a VersionRequest<'a>,
    list: &'a dyn Watcher,
}

impl Watcher for VersionWatcher<'_> {
    fn dialing(&self) -> Result<(), Fault> {
        self.list.dialing()
    }

    fn connecting(&self, socket: &Handle) -> Result<(), Fault> {
        self.list.connecting(socket)
    }

    fn connected(&self, _: &mut Wire) -> Result<(), Fault> {
        self.request.connected();
        Ok(())
    }
}
