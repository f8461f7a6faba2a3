//! Leader election over a Lease: its settings, and the driver of [`informer_operator::leader`].

mod elector;
pub(crate) mod host;
mod lease;
mod options;

pub use elector::{Elector, ElectorStep};
pub(crate) use lease::Lease;
pub use lease::{LEASES, LeaseCall};
pub use options::LeaderElection;
