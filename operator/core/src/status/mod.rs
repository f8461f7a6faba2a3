//! Decides what to write to a parent's status.
//!
//! ```text
//! cx.report ─► StatusReport ─► StatusUpdate ─► StatusWrite ─► a merge patch of the status subresource
//!                              what is wanted  what differs
//! ```
//!
//! Before a write, a [`StatusDigest`] can save the read of the parent, and a [`StatusFight`] delays the write if another
//! client keeps undoing it. Afterwards, [`DroppedFields`] lists what the CRD's schema has not let the server store.

mod conditions;
mod definition;
mod digest;
mod dropped;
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
pub(crate) use update::StatusUpdate;
pub use update::status_manager;
pub(crate) use write::StatusWrite;

/// The parts of a status that do not count as a controller's fields, because they have rules of their own.
const RESERVED: [&str; 2] = ["conditions", "observedGeneration"];
