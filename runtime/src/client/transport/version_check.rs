//! Finds out, once for each client, whether the server compresses streaming lists.
//!
//! A proxy that compresses a stream may hold back its end, but no proxy compresses what the server has compressed already.
//! So a streaming list accepts gzip by default only if `/version` shows Kubernetes 1.37 or later.
//!
//! ```text
//! Unknown ── a list's turn ──► Requesting ── any outcome on an open connection ──► Known
//!    ▲                             │
//!    └────── no connection ────────┘
//! ```
//!
//! The first list sends the request, and the other lists wait for it. A failure to connect is that list's own failure, so
//! a server that is down gets no further dials.

use super::error::Fault;
use super::request::Outgoing;
use super::route::Route;
use crate::sync::{Mutex, Signal};
use http::header::{ACCEPT, ACCEPT_ENCODING, HeaderValue};
use serde::Deserialize;
use std::fmt;
use std::time::Duration;

/// How long the response may take once the connection is open.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The size limit of the response. A real one has about 400 bytes.
pub const MAX_RESPONSE_BYTES: usize = 16 * 1024;

/// The first minor version of Kubernetes that compresses streaming lists.
const FIRST_COMPRESSING_MINOR: u32 = 37;

/// What one client knows of its server's version.
#[derive(Default)]
pub struct VersionCheck {
    state: Mutex<State>,
    request_ended: Signal,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Unknown,
    Requesting,
    Known {
        compresses: bool,
    },
}

/// What a list does before it is sent.
pub enum Turn<'a> {
    /// Nothing.
    Proceed,
    /// It requests the version.
    Request(VersionRequest<'a>),
    /// It waits for another list's request.
    Wait {
        /// Notified when that request ends.
        signal: &'a Signal,
        /// The generation to wait past.
        seen: u64,
        /// When to go on without the version.
        timeout: Duration,
    },
}

impl VersionCheck {
    /// The check of the client that has this route.
    pub fn of(route: &Route) -> &Self {
        &route.version_check
    }

    /// Decides what a list with this connect timeout does first.
    pub fn turn(&self, connect_timeout: Duration) -> Turn<'_> {
        let seen = self.request_ended.generation();
        let mut state = self.state.lock();
        match *state {
            State::Known { .. } => Turn::Proceed,
            // The other half is left for the list's own connection.
            State::Requesting => Turn::Wait { signal: &self.request_ended, seen, timeout: connect_timeout / 2 },
            State::Unknown => {
                *state = State::Requesting;
                Turn::Request(VersionRequest { check: self, outcome: Mutex::new(State::Unknown) })
            }
        }
    }

    /// Makes a streaming list accept gzip if the server is known to send it.
    pub fn choose_encoding(&self, list: &mut Outgoing) {
        if *self.state.lock() == (State::Known { compresses: true }) {
            list.head.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        }
    }
}

impl fmt::Debug for VersionCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.lock().fmt(f)
    }
}

/// The request for the version. Dropping it publishes the outcome so far, and releases the waiting lists.
pub struct VersionRequest<'a> {
    check: &'a VersionCheck,
    outcome: Mutex<State>,
}

impl VersionRequest<'_> {
    /// Builds the request from that of the list.
    ///
    /// It counts as a watch too. On HTTP/2 the list therefore follows on the same connection, without a second handshake.
    pub fn outgoing(route: &Route, list: &Outgoing) -> Result<Outgoing, Fault> {
        let server = &route.config().server;
        let url = format!("{}://{}{}", server.scheme().as_str(), server.authority(), server.target("/version"));
        let mut outgoing = list.clone();
        *outgoing.head.uri_mut() = url.parse().map_err(Fault::broken)?;
        outgoing.head.headers_mut().insert(ACCEPT, HeaderValue::from_static("application/json"));
        Ok(outgoing)
    }

    /// Records that the request has a connection. From then on it is not repeated, whatever follows.
    pub fn connected(&self) {
        *self.outcome.lock() = State::Known { compresses: false };
    }

    /// True after [`connected`](Self::connected).
    pub fn is_connected(&self) -> bool {
        *self.outcome.lock() != State::Unknown
    }

    /// Records the response.
    pub fn responded(&self, status: u16, body: &[u8]) {
        *self.outcome.lock() = State::Known { compresses: status == 200 && compresses_streams(body) };
    }

    /// Takes the result of the exchange, and returns the failure that the list must report as its own.
    pub fn finish(self, exchange: Result<(), Fault>) -> Result<(), Fault> {
        if self.is_connected() { Ok(()) } else { exchange }
    }
}

impl Drop for VersionRequest<'_> {
    fn drop(&mut self) {
        let outcome = *self.outcome.lock();
        *self.check.state.lock() = outcome;
        self.check.request_ended.notify();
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

    #[test]
    fn cancelled_request_is_repeated_only_if_it_had_no_connection() {
        let check = VersionCheck::default();
        let turn = || check.turn(Duration::from_secs(10));
        let Turn::Request(unconnected) = turn() else { panic!("the first list requests") };
        let Turn::Wait { signal, seen, .. } = turn() else { panic!("the second list waits") };
        drop(unconnected);
        assert!(signal.generation() > seen);

        let Turn::Request(connected) = turn() else { panic!("nothing was sent yet") };
        connected.connected();
        drop(connected);
        assert!(matches!(turn(), Turn::Proceed));
    }
}
