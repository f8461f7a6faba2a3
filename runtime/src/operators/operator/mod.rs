//! Children, status, readiness and rollouts: the state that a controller keeps for them, and the requests that the core asks for.
//!
//! `state`, `fleet`, `progress`, `kinds`, `records`, `tracker` and `read_source` hold the state. `run`, `finalize` and `conclude` begin and end
//! a reconcile. The other files implement the calls of a reconciler. All reach the controller only through the traits in `host`.
//!
//! The request sequences are written once, as futures. On threads every request blocks, so they finish in their first poll.

mod applied;
pub(crate) mod apply;
mod conclude;
pub(crate) mod details;
mod finalize;
pub(crate) mod fleet;
mod former_parents;
pub(crate) mod host;
pub(crate) mod kinds;
mod migrate;
pub(crate) mod policy;
pub(crate) mod progress;
pub(crate) mod prune;
pub(crate) mod read_source;
pub(crate) mod readiness;
mod records;
mod requests;
pub(crate) mod response;
pub(crate) mod rollout;
pub(crate) mod rollout_repairs;
pub(crate) mod run;
mod schema;
pub(crate) mod session;
pub(crate) mod set_status;
pub(crate) mod state;
mod tracker;

pub use applied::AppliedChild;
pub use session::{Pending, SendRequest, run_blocking};
