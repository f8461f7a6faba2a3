//! Children, tracked reads and status: the state that a controller keeps for them, and the requests that the core asks for.
//!
//! `state`, `staging`, `progress`, `kinds`, `records` and `read_source` hold the state, and know nothing of the controller. The other
//! files implement the calls of a reconciler.
//!
//! The request sequences are written once, as futures. On threads every request blocks, so they finish in their first poll.

mod applied;
mod apply;
mod details;
mod fetch;
mod gate;
mod kinds;
mod once;
pub(super) mod progress;
mod prune;
mod read_source;
mod readiness;
mod reads;
mod records;
mod rehearse;
mod rejection;
mod response;
mod rollout;
mod session;
mod set_status;
pub(super) mod staging;
pub(super) mod state;

pub use applied::AppliedChild;
pub use apply::apply_child;
pub use fetch::fetch;
pub use gate::may_roll_out;
pub(super) use kinds::{ChildKind, child_kind};
pub use prune::{delete_children, prune_children};
pub(super) use read_source::{ReadSource, Stamp};
#[cfg(feature = "metrics")]
pub(crate) use rollout::RolloutStatus;
pub use session::{Pending, SendRequest, finish_blocking};
pub use set_status::set_status;
pub(super) use staging::Staging;
pub(super) use state::Declarative;
