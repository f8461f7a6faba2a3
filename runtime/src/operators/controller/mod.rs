//! Controllers: sources enqueue keys, and workers pass them to a reconciler with a [`Context`].
//!
//! ```text
//! notification ─► predicates ─► mapper ─► queue ─► admission ─► reconciler ─► done, requeue or retry
//! ```

mod added;
mod barrier;
mod builder;
mod caches;
pub(crate) mod calls;
pub(crate) mod context;
mod every_replica;
pub(crate) mod failing_keys;
mod failures;
pub(crate) mod fetch;
mod first_pass;
mod held_keys;
mod held_log;
mod inferred_owner;
#[cfg(feature = "metrics")]
pub(crate) mod key_health;
pub(crate) mod last_poll;
#[cfg(feature = "async")]
mod long_polls;
mod needs;
mod own_writes;
mod plan;
mod reads;
mod reconcile;
pub(crate) mod reconciler;
pub(crate) mod related;
mod relists;
pub(crate) mod rivals;
pub(crate) mod rollout;
mod running;
#[cfg(all(test, shuttle))]
mod schedules;
mod scope;
mod shared;
mod source;
mod source_context;
mod startup;
mod state;
mod status;
mod term;
mod testing;
pub(crate) mod traced;
mod trigger;
mod unreadable;
mod unsynced;
mod watchdog;
mod workers;

pub use crate::base::observe::Awaited;
pub use crate::operators::reconcile::AppliedChild;
pub use added::SourceHandle;
pub(crate) use barrier::Barrier;
pub use builder::ControllerBuilder;
pub use context::Context;
pub(crate) use plan::record_if_missing;
pub use running::{ControllerCore, Work};
pub use startup::GATE_PATIENCE;
pub use status::{ControllerStatus, KeyProblem};
pub(crate) use unsynced::{SyncLimits, missing_kind_code, start_without_failing_informers};
