//! Decides which request, if any, brings a child to its desired state.
//!
//! ```text
//! missing ─────────────────────────────────► Apply, which fails if it exists after all
//! ours ── same marker, no drift ───────────► Done
//!   └── the apply removes no field ────────► Apply
//! anything else ── Read ──┬─ may be ours ──► Patch its field ownership if needed, then Apply
//!                         └─ otherwise ────► error
//! Apply is rejected with 422 ── dry runs ──► repair, recreate or error
//! ```
//!
//! Every write has the version that it was decided on as a precondition. After a conflict, read the object and decide again.

mod carry;
mod child;
mod coverage;
mod desired;
mod fieldset;
mod fight;
mod leftover;
mod marker;
mod note;
mod once;
mod ownership;
mod parent;
mod rehearsal;
mod relation;
mod release;
mod repair;
mod step;
#[cfg(test)]
mod tests;

pub use carry::Carried;
pub use child::{Child, Dependents, IntoChild};
pub(super) use coverage::is_built_in_group;
pub use desired::Desired;
pub use fight::{Rewrites, Rival};
pub use leftover::Leftover;
pub(super) use marker::ANNOTATION;
pub use marker::{is_child_of, is_prunable_child_of};
pub(super) use note::NOTE_PREFIX;
pub use note::{Note, Notes};
pub use parent::Parent;
pub use rehearsal::Rehearsal;
pub use repair::{Cause, Diagnosis, DryRun, Repair, Verdict as DryRunVerdict};
pub use step::{ChildStep, Known, Stored, Verified};
