//! [`ElectionEvent`]: what an observer learns about leader election.

use informer_operator::leader::End;
use std::fmt;

/// A change in a leader election, reported as [`Observed::Election`](super::Observed::Election).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ElectionEvent {
    /// This process acquired the Lease.
    #[doc(alias = "OnStartedLeading")]
    StartedLeading,
    /// The candidate with this identity holds the Lease, and this process is a standby.
    #[doc(alias = "OnNewLeader")]
    NewLeader(String),
    /// A request for the Lease failed with this error.
    RequestFailed(String),
    /// This process was the leader, and its election has ended.
    #[doc(alias = "OnStoppedLeading")]
    StoppedLeading(End),
}

impl ElectionEvent {
    pub(super) fn is_failure(&self) -> bool {
        match self {
            ElectionEvent::StartedLeading | ElectionEvent::NewLeader(_) => false,
            ElectionEvent::RequestFailed(_) => true,
            ElectionEvent::StoppedLeading(end) => *end != End::Released,
        }
    }
}

impl fmt::Display for ElectionEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ElectionEvent::StartedLeading => f.write_str("acquired"),
            ElectionEvent::NewLeader(holder) => write!(f, "held by {holder:?}"),
            ElectionEvent::RequestFailed(error) => f.write_str(error),
            ElectionEvent::StoppedLeading(end) => write!(f, "no longer held: {end}"),
        }
    }
}
