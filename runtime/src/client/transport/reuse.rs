//! The connection reuse policy of every adapter: which connection a request may use, and when it is sent again.
//!
//! ```text
//! Route::begin ─► retires_connections? ─► may_share / may_take_idle / dial ─► send ─► Route::responded ─► may_keep?
//!                                                    ▲                          │
//!                                                    └─── retry ◄── no response ┘
//! ```

use super::request::{MAX_SENDS, Outgoing, Unanswered};
use super::stream_limit::Streams;
use std::time::Instant;

/// The attempts to send one request.
#[derive(Debug)]
pub struct Attempts<'a> {
    outgoing: &'a Outgoing,
    new_certificate: bool,
    suspects_connections: bool,
    sends: usize,
    allowed: Allowed,
}

/// The connections that the next attempt may use.
#[derive(Debug, PartialEq, Eq)]
enum Allowed {
    Any,
    /// Any connection except the HTTP/2 connection that has just refused the request.
    Except(Streams),
    New,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(outgoing: &'a Outgoing, new_certificate: bool) -> Self {
        let allowed = if outgoing.fresh { Allowed::New } else { Allowed::Any };
        Attempts { outgoing, new_certificate, suspects_connections: outgoing.fresh, sends: 0, allowed }
    }

    /// True if the existing connections must take no more requests: one of them seems dead and the others may have the same
    /// fault, or they presented an outdated client certificate. Open streams continue.
    pub fn retires_connections(&self) -> bool {
        self.suspects_connections || self.new_certificate
    }

    /// Notes when the connections were last retired. If that has already removed the suspected one, the request may
    /// share its successors. Otherwise each watch of a dead HTTP/2 connection would get a connection of its own.
    pub fn note_retirement(&mut self, at: Instant) {
        if self.outgoing.suspect_chosen_at.is_some_and(|chosen_at| chosen_at < at) {
            self.suspects_connections = false;
            self.allowed = Allowed::Any;
        }
    }

    /// True if the request must dial, and not wait for a connection that another request is opening.
    pub fn needs_new_connection(&self) -> bool {
        self.allowed == Allowed::New
    }

    /// True if the request may use an idle HTTP/1.1 connection. A watch may not, because it would hold it for minutes.
    pub fn may_take_idle(&self) -> bool {
        !self.needs_new_connection() && !self.outgoing.watch
    }

    /// True if the request may use this HTTP/2 connection.
    pub fn may_share(&self, connection: &Streams) -> bool {
        match &self.allowed {
            Allowed::Any => true,
            Allowed::Except(refused) => refused != connection,
            Allowed::New => false,
        }
    }

    /// Records an attempt without a response, and returns whether to try again. `shared` is its connection, if HTTP/2.
    pub fn retry(&mut self, lost: Unanswered, shared: Option<Streams>) -> bool {
        self.sends += 1;
        self.allowed = shared.filter(|_| self.sends + 1 < MAX_SENDS).map_or(Allowed::New, Allowed::Except);
        self.outgoing.may_go_again(self.sends, lost)
    }
}

/// True if an HTTP/1.1 connection goes to the idle pool after its response. Watches always dial, so theirs would pile up.
pub fn may_keep(was_watch: bool) -> bool {
    !was_watch
}
