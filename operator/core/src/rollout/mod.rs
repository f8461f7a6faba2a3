//! [`Rollout`]: limits how many parents change at once when the operator's revision changes.
//!
//! ```text
//!                  ┌─ nothing differs ───────────────────────────────────────────► Complete
//!                  ├─ hold annotation ─► Held                                        ▲  │
//! Complete at  ────┼─ no free slot ────► Waiting ◄─ paused or skipping, and ready ─┐ │  │ fails while
//! another revision ├─ slot ─► Progressing, or Repairing if it was not ready ───────┴─┤  │ others wait
//!                  └─ release annotation ─► Released ─────── all children ready ─────┘  ▼ Progressing
//! ```
//!
//! [`Census::decide`] is the whole decision, by the rules on [`Rollout`]. The state is a condition on the parent,
//! and is written before any child, unless the parent stays complete. Its notes say whose fault a failure would be, and
//! [`Census`] counts those. [`Slots`] orders the waiting parents, and covers the time until the cache has a new state.
//!
//! A parent is *admitted* when its children may change. Its *turn* lasts while it is `Progressing`, `Repairing` or
//! `Released`, and a *slot* is a turn's place within the limit.

mod candidate;
mod census;
mod creation;
mod decide;
mod event;
mod notes;
mod restored;
mod settings;
mod slots;
mod state;
mod stuck_pod;
#[cfg(test)]
mod tests;
mod trial;

pub use candidate::ROLLOUT_FIELDS;
pub(crate) use candidate::{
    Candidate, ChangedInput, ROLLOUT_CHILD_FIELDS, Restarts, StoredChild, is_held, keeps_running,
};
pub use census::{Census, ParentCache};
pub use creation::CREATION_NOTE;
pub use event::RolloutEnding;
pub(crate) use event::{ChildWrite, RolloutDecision, RolloutEvent};
pub(crate) use notes::child_id;
pub use restored::{is_restored_child_of, restored_index_query, restored_index_values};
pub use settings::{Rollout, RolloutRules};
pub use slots::Slots;
pub use state::{RolloutPhase, RolloutState};
pub(crate) use stuck_pod::{StuckPod, blocking_pods, stuck_pod_selector};

/// With the annotation, an administrator holds or releases one parent. With the label, it marks a canary.
pub const ROLLOUT_ANNOTATION: &str = "informer-rollout";

/// The value of the label [`ROLLOUT_ANNOTATION`] on a canary.
pub(crate) const CANARY: &str = "canary";
