//! [`Turn`]: whether the rollout lets one reconcile change its parent's children.
//!
//! | A decision of the rollout | `Undecided` becomes | `Waiting` becomes |
//! |---|---|---|
//! | admits the parent | `Admitted` | `Admitted` |
//! | allows only the call that has asked | `Undecided` | `Waiting` |
//! | allows nothing | `Waiting` | `Waiting`, with its first details |
//!
//! The calls of an `Admitted` reconcile do not ask again. A deleted PersistentVolumeClaim makes any turn `Waiting`.

use crate::Readiness;
use alloc::string::String;
use alloc::vec::Vec;

/// What the rollout has decided for one reconcile.
#[derive(Default)]
pub(super) struct Turn {
    admission: Admission,
    is_slot_unused: bool,
    stall: Option<Readiness>,
}

#[derive(Default, PartialEq)]
enum Admission {
    /// Each call is decided on its own.
    #[default]
    Undecided,
    /// Every call may go ahead.
    Admitted,
    /// The parent waits for a slot. The fields are those of the first decision that has said so.
    Waiting { obstacle: Option<Readiness>, missing: Vec<String> },
}

impl Turn {
    /// Lets every later call go ahead. `is_slot_unused` says that `may_roll_out` has just taken a slot.
    pub(super) fn admit(&mut self, is_slot_unused: bool) {
        self.admission = Admission::Admitted;
        self.is_slot_unused = is_slot_unused;
    }

    /// Makes the parent wait. If it waits already, the first details stay.
    pub(super) fn wait(&mut self, obstacle: Option<Readiness>, missing: Vec<String>) {
        if !self.is_waiting() {
            self.admission = Admission::Waiting { obstacle, missing };
        }
    }

    /// Records, at the end of the reconcile, why the parent keeps its slot although its children are ready.
    pub(super) fn set_stall(&mut self, stall: Option<Readiness>) {
        self.stall = stall;
    }

    /// Records that a child is written or deleted.
    pub(super) fn child_written(&mut self) {
        self.is_slot_unused = false;
    }

    /// Makes the parent wait, whatever the rollout has decided.
    pub(super) fn revoke(&mut self) {
        self.admission = Admission::Waiting { obstacle: None, missing: Vec::new() };
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.admission == Admission::Admitted
    }

    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.admission, Admission::Waiting { .. })
    }

    /// The `Ready` of a waiting parent that needs what the rollout withholds. Otherwise its children decide `Ready`.
    pub(super) fn obstacle(&self) -> Option<&Readiness> {
        if let Admission::Waiting { obstacle, .. } = &self.admission { obstacle.as_ref() } else { None }
    }

    /// The children that a waiting parent has had, and lacks.
    pub(super) fn missing(&self) -> &[String] {
        if let Admission::Waiting { missing, .. } = &self.admission { missing } else { &[] }
    }

    /// True if `may_roll_out` has taken a slot, and no child was written since.
    pub(super) fn is_slot_unused(&self) -> bool {
        self.is_slot_unused
    }

    /// Why the parent keeps its slot although its children are ready.
    pub(super) fn stall(&self) -> Option<&Readiness> {
        self.stall.as_ref()
    }
}
