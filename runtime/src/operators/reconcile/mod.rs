//! Drives the core's reconcile machine: gives it the caches and the time, sends its requests, and reports its notices.
//!
//! `session` has the loop. `state`, `kinds` and `fleet` are the caches, `requests` and `notices` carry out what the
//! machine returns, and `host` has all that they need of the controller and the adapter.

mod applied;
mod child_index;
pub(crate) mod claims;
pub(crate) mod details;
mod failure;
pub(crate) mod fleet;
mod former_parent_cache;
mod former_parents;
pub(crate) mod host;
mod key_record;
pub(crate) mod kinds;
mod notices;
pub(crate) mod pace;
#[cfg(feature = "metrics")]
pub(crate) mod parent_health;
pub(crate) mod read_source;
pub(crate) mod requests;
pub(crate) mod response;
pub(crate) mod run;
pub(crate) mod session;
pub(crate) mod state;
mod tracker;
pub(crate) mod usage;

pub use applied::AppliedChild;
pub use host::{Pending, SendRequest, run_blocking};
