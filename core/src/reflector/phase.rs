//! [`Phase`]: the reflector's state as users see it.

use core::fmt;

/// What a reflector is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[non_exhaustive]
pub enum Phase {
    /// Not started.
    Idle,
    /// Reading a paged list or committing it to the cache. Also covers the one-object list that checks the server's
    /// version after a long silence.
    Listing,
    /// Reading a streaming list up to its end marker.
    Streaming,
    /// A watch request was sent and has no response yet.
    Opening,
    /// A watch is open.
    Watching,
    /// Waiting before the next request.
    Backoff,
    /// Stopped permanently.
    Stopped,
    /// The resource cannot be watched. The cache is synced, and the next list follows after
    /// [`Tuning::poll_interval`](super::Tuning::poll_interval). Also the phase between two lists of an optional
    /// resource that is not installed.
    Polling,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Phase::Idle => "idle",
            Phase::Listing => "listing",
            Phase::Streaming => "streaming",
            Phase::Opening => "opening",
            Phase::Watching => "watching",
            Phase::Backoff => "backoff",
            Phase::Stopped => "stopped",
            Phase::Polling => "polling",
        })
    }
}
