//! The inputs and outputs of an election.

use alloc::string::String;
use core::fmt;
use informer_core::object::Version;
use informer_core::time::{Deadline, Duration};

/// The fields of a Lease that an election reads. Timestamps are not among them, because they come from other clocks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// A value that changes with every renewal; the election only compares it for equality. Derive it from the uid and
    /// the spec. `metadata.resourceVersion` is safe too, but then an edit of the metadata delays a takeover.
    pub version: Version,
    /// `spec.holderIdentity`; empty if the Lease is free.
    pub holder: String,
    /// `spec.leaseDurationSeconds`.
    pub duration: Duration,
}

/// A request for the Lease. Every write also sets `spec.renewTime` to the current time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Read the latest state from the server, not from a cache.
    Get,
    /// Create the Lease. The record's version is empty.
    Create(Record),
    /// Replace the Lease if it has not changed since the last [`Response::Lease`].
    Update(Record),
}

/// The result of a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The request succeeded and returned this Lease.
    Lease(Record),
    /// The Lease does not exist.
    NotFound,
    /// The write was rejected because another write came first.
    Conflict,
    /// Any other error, or a timeout. A write may have been applied, or may be applied later.
    Failed,
}

/// An input of an [`Election`](super::Election).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Input<'a> {
    /// Time has passed.
    Tick,
    /// The request in flight has ended.
    Response(Response),
    /// A watch reported this holder; empty if the Lease is free or deleted. It only brings the next request forward, so it
    /// may be late or missing.
    Watched(&'a str),
    /// End the election and free the Lease if this candidate holds it. All work that needs the Lease must have ended.
    Release,
    /// End the election and let the Lease expire.
    Abandon,
    /// Become a standby again after [`End::Expired`] or [`End::Displaced`], and otherwise do nothing. All work of the lost term
    /// must have ended. If the Lease still names this candidate, it is renewed without waiting for it to expire.
    Rejoin,
}

/// What the driver does next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Output {
    /// Send a request, and report exactly one [`Input::Response`] for it.
    Send {
        /// The request.
        request: Request,
        /// When to give up and report [`Response::Failed`].
        timeout: Duration,
    },
    /// Wait for an input, or pass [`Input::Tick`] at the deadline.
    Wait(Option<Deadline>),
    /// The election is over. To take part again, create a new one, or pass [`Input::Rejoin`] after a loss.
    Ended(End),
}

/// Why an election ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// After [`Input::Release`], the Lease does not name this candidate.
    Released,
    /// After [`Input::Abandon`] or a failed release, the Lease may name this candidate until it expires.
    Abandoned,
    /// No renewal succeeded within the renew deadline.
    Expired,
    /// Another client changed the holder while this candidate was leading.
    Displaced,
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            End::Released => "it was released",
            End::Abandoned => "it was left to expire",
            End::Expired => "no renewal succeeded within the renew deadline",
            End::Displaced => "another client changed its holder",
        })
    }
}
