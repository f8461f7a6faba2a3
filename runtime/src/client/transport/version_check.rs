//! Finds out, once for each client, whether the server compresses streaming lists.
//!
//! A proxy that compresses a stream may hold back its end, but no proxy compresses what the server has compressed already.
//! So a streaming list accepts gzip by default only if `/version` shows Kubernetes 1.37 or later.
//!
//! ```text
//! the first list:  connect ─► GET /version ──────────► send the list
//! other lists:     connect ─► wait for that request ─► send the list
//! ```
//!
//! The check begins when a list has its connection, and uses that connection. So it costs one round trip and no handshake,
//! and takes nothing from the connect timeout. If the check breaks the connection, the list connects again.

use super::error::Fault;
use super::request::Outgoing;
use super::route::Route;
use crate::base::sync::{Mutex, Signal};
use http::header::{ACCEPT, ACCEPT_ENCODING, HeaderValue};
use serde::Deserialize;
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// How long a list waits for the response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The size limit of the response. A real one has about 400 bytes.
pub const MAX_RESPONSE_BYTES: usize = 16 * 1024;

/// The first minor version of Kubernetes that compresses streaming lists.
const FIRST_COMPRESSING_MINOR: u32 = 37;

/// What one client knows of its server's version.
#[derive(Default)]
pub(super) struct VersionCheck {
    state: Mutex<State>,
    request_ended: Signal,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Unknown,
    Requesting,
    Compresses,
    /// Also after any failure of the request.
    Plain,
}

impl fmt::Debug for VersionCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.lock().fmt(f)
    }
}

/// What a request does between connecting and being sent.
pub enum Turn<'a> {
    /// Nothing.
    Proceed,
    /// It requests the version.
    Request(VersionRequest<'a>),
    /// It waits up to [`RESPONSE_TIMEOUT`] for another list's request.
    Wait {
        /// Notified when that request ends.
        signal: &'a Signal,
        /// The generation to wait past.
        seen: u64,
    },
}

/// Marks a streaming list as one that accepts gzip if the server is known to send it.
pub fn require(list: &mut Outgoing) {
    list.needs_version_check = true;
}

/// Decides what `outgoing` does now that it has a connection.
pub fn turn<'a>(route: &'a Route, outgoing: &Outgoing) -> Turn<'a> {
    if !outgoing.needs_version_check {
        return Turn::Proceed;
    }
    let check = &route.version_check;
    let seen = check.request_ended.generation();
    let mut state = check.state.lock();
    match *state {
        State::Compresses | State::Plain => Turn::Proceed,
        State::Requesting => Turn::Wait { signal: &check.request_ended, seen },
        State::Unknown => {
            *state = State::Requesting;
            Turn::Request(VersionRequest { route, outcome: State::Plain })
        }
    }
}

/// Returns `outgoing` with the encoding that the check allows.
pub fn with_encoding<'a>(route: &Route, outgoing: &'a Outgoing) -> Cow<'a, Outgoing> {
    let mut outgoing = Cow::Borrowed(outgoing);
    if outgoing.needs_version_check && *route.version_check.state.lock() == State::Compresses {
        outgoing.to_mut().head.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
    }
    outgoing
}

/// The one request for the version. Dropping it publishes the outcome, and releases the waiting lists.
pub struct VersionRequest<'a> {
    route: &'a Route,
    outcome: State,
}

impl VersionRequest<'_> {
    /// Builds the request, with the credentials of the authorized `list`.
    pub fn outgoing(&self, list: &Outgoing) -> Result<Outgoing, Fault> {
        let server = &self.route.config().server;
        let url = format!("{}://{}{}", server.scheme().as_str(), server.authority(), server.target("/version"));
        let mut outgoing = list.clone();
        *outgoing.head.uri_mut() = url.parse().map_err(Fault::broken)?;
        outgoing.head.headers_mut().insert(ACCEPT, HeaderValue::from_static("application/json"));
        Ok(outgoing)
    }

    /// Records the response.
    pub fn responded(mut self, status: u16, body: &[u8]) {
        if status == 200 && compresses_streams(body) {
            self.outcome = State::Compresses;
        }
    }
}

impl Drop for VersionRequest<'_> {
    fn drop(&mut self) {
        let check = &self.route.version_check;
        *check.state.lock() = self.outcome;
        check.request_ended.notify();
    }
}

/// The response of `/version`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServerVersion {
    major: String,
    minor: String,
    /// A server that emulates an earlier version has that version's features.
    emulation_minor: Option<String>,
}

fn compresses_streams(response: &[u8]) -> bool {
    let Ok(version) = serde_json::from_slice::<ServerVersion>(response) else { return false };
    let minor = version.emulation_minor.filter(|minor| !minor.is_empty()).unwrap_or(version.minor);
    // Vendors add a suffix, as in `37+`.
    let digits: String = minor.chars().take_while(char::is_ascii_digit).collect();
    version.major == "1" && digits.parse::<u32>().is_ok_and(|minor| minor >= FIRST_COMPRESSING_MINOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_from_1_37_compresses() {
        for (response, compresses) in [
            (r#"{"major": "1", "minor": "37"}"#, true),
            (r#"{"major": "1", "minor": "37+", "emulationMinor": ""}"#, true),
            (r#"{"major": "1", "minor": "100"}"#, true),
            (r#"{"major": "1", "minor": "38", "emulationMinor": "37"}"#, true),
            (r#"{"major": "1", "minor": "37", "emulationMinor": "36"}"#, false),
            (r#"{"major": "1", "minor": "36+"}"#, false),
            (r#"{"major": "1", "minor": "4"}"#, false),
            (r#"{"major": "0", "minor": "40"}"#, false),
            (r#"{"major": "", "minor": ""}"#, false),
            ("<html>", false),
        ] {
            assert_eq!(compresses_streams(response.as_bytes()), compresses, "{response}");
        }
    }
}
