//! Decides what to write to a parent's status.
//!
//! ```text
//! cx.report ───► StatusReport ─┐
//!                              ├─► StatusUpdate ─► StatusWrite ─► requests to the status subresource
//! set_status ──────────────────┘   what is wanted  what differs
//! ```
//!
//! Under a `Reconciler`, `set_status` also goes through the [`StatusReport`]. Before a write, a [`StatusDigest`] can
//! save the read of the parent, and a [`StatusFight`] delays the write if another client keeps undoing it. Afterwards,
//! [`DroppedFields`] lists what the CRD's schema has not let the server store.

mod conditions;
mod definition;
mod digest;
mod dropped;
mod fields;
mod fight;
mod migration;
mod parent_status;
mod progress;
mod report;
#[cfg(test)]
mod tests;
mod update;
mod write;

pub use definition::complete_definition;
pub(crate) use digest::StatusDigest;
pub(crate) use dropped::DroppedFields;
pub(crate) use fight::{StatusFight, StatusTurn};
pub(crate) use migration::{MigrationStep, ParentMigration};
pub use parent_status::ParentStatus;
pub(crate) use progress::ProgressDelay;
pub use report::StatusReport;
pub use update::{StatusUpdate, status_manager};
pub(crate) use write::{StatedFields, StatusSource, StatusStep, StatusWrite};

/// The parts of a status that do not count as a controller's fields, because they have rules of their own.
const RESERVED: [&str; 2] = ["conditions", "observedGeneration"];
