//! Controllers: sources enqueue keys, and workers pass them to a reconciler with a [`Context`].
//!
//! ```text
//! notification ─► predicates ─► mapper ─► queue ─► holds ─► reconciler ─► done, requeue or retry
//! ```

mod builder;
mod caches;
mod context;
mod failures;
mod holds;
mod inferred_owner;
mod namespaces;
mod reconcile;
mod running;
#[cfg(all(test, shuttle))]
mod schedules;
mod scope;
mod source;
mod startup;
mod status;
mod testing;

pub use crate::observe::Awaited;
#[doc(hidden)]
pub use builder::ControllerBuilder;
pub use context::Context;
#[doc(hidden)]
pub use running::{ControllerCore, Work};
pub use startup::GATE_PATIENCE;
#[doc(hidden)]
pub use status::{ControllerStatus, KeyProblem};
