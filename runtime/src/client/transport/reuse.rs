//! The connection reuse policy of every adapter: which connection a request may use, and when it is sent again.
//!
//! An adapter gets the [`Attempts`] of a request from `Route::begin`, and then takes these steps:
//!
//! 1. If [`retires_connections`](Attempts::retires_connections), it stops using its existing connections.
//! 2. It uses an HTTP/2 connection that it [`may_share`](Attempts::may_share), or an idle HTTP/1.1 connection if it
//!    [`may_take_idle`](Attempts::may_take_idle). Otherwise it dials.
//! 3. It sends the request. If there is no response and [`retry`](Attempts::retry) is true, it returns to step 2.
//! 4. After the response, it puts an HTTP/1.1 connection into the idle pool if it [`may_keep`] it.

use super::request::{MAX_SENDS, Outgoing, Unanswered};
use super::stream_limit::Streams;
use std::time::Instant;

/// The attempts to send one request.
#[derive(Debug)]
pub struct Attempts<'a> {
    outgoing: &'a Outgoing,
    /// This is the first request with a new client certificate, which the existing connections have not presented.
    has_new_certificate: bool,
    /// The request demands a new connection: an earlier one seems dead, or its client certificate was rejected.
    suspects_connections: bool,
    failed_sends: usize,
    allowed: Allowed,
}

/// The connections that the next attempt may use. A [`Streams`] identifies one HTTP/2 connection.
#[derive(Debug, PartialEq, Eq)]
enum Allowed {
    Any,
    /// Any connection except the HTTP/2 connection that has just refused the request.
    Except(Streams),
    New,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(outgoing: &'a Outgoing, has_new_certificate: bool) -> Self {
        let allowed = if outgoing.fresh { Allowed::New } else { Allowed::Any };
        Attempts { outgoing, has_new_certificate, suspects_connections: outgoing.fresh, failed_sends: 0, allowed }
    }

    /// True if the existing connections must take no more requests: one seems dead and the others may have the same
    /// fault, or they presented an outdated client certificate. Open streams continue.
    pub fn retires_connections(&self) -> bool {
        self.suspects_connections || self.has_new_certificate
    }

    /// Notes when the adapter last retired its connections. Call it before step 1, to avoid a needless retirement.
    ///
    /// When an HTTP/2 connection dies, each of its watches demands a new one. The first retires the dead connection.
    /// The others may share its successor, and need not get a connection each.
    pub fn note_retirement(&mut self, at: Instant) {
        let is_suspect_retired = self.outgoing.suspect_chosen_at.is_some_and(|chosen_at| chosen_at < at);
        if is_suspect_retired {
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
        self.failed_sends += 1;
        let is_next_the_last = self.failed_sends + 1 >= MAX_SENDS;
        self.allowed = match shared {
            // Another HTTP/2 connection may work. But the last attempt gets a new one, which has the best chance.
            Some(connection) if !is_next_the_last => Allowed::Except(connection),
            Some(_) | None => Allowed::New,
        };
        self.outgoing.may_go_again(self.failed_sends, lost)
    }
}

/// True if an HTTP/1.1 connection goes to the idle pool after its response. Watches dial, so theirs would pile up.
pub fn may_keep(was_watch: bool) -> bool {
    !was_watch
}
