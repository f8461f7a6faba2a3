//! Why the Pods of a workload do not start, and when to ask the server about that.
//!
//! ```text
//! Inquiry is due ─► Pace admits it ─┬─► Pods ───► causes ─► the one to report
//!                                   └─► Events ─► its detail, if no status shows that and EventTurns admits it
//! ```

mod cause;
mod containers;
mod event_turns;
mod events;
mod inquiry;
mod pace;
mod restarts;
mod symptoms;
#[cfg(test)]
mod tests;
mod workload;

pub(crate) use cause::is_start_failure;
pub use event_turns::{EventTicket, EventTurns};
pub(crate) use inquiry::Inquiry;
pub use pace::{Pace, Permit, SharedPace};
pub(crate) use restarts::last_restart;
pub use workload::PODS;
pub(crate) use workload::{EVENTS, Workload, has_pods};
