//! Makes the state that a parent gets in a phase, and says whether that needs a write and a slot.
//!
//! Suppose that a parent was still `Progressing` from v1 (`previous`) to v2 (`latest`) when the operator became v3:
//!
//! | Its next phase | `completed -> target` | The note `before` |
//! |---|---|---|
//! | `Complete` | `v3` | v1, so that a rollback is recognized |
//! | `Waiting`, `Held` | `v2 -> v3`, because its children are of v2 | v1 |
//! | `Progressing`, `Repairing`, `Released` | `v1 -> v3`, because v2 has never worked for it | None |
//!
//! A parent that waits in a rollback, and has no v1 to note, gets the operator's own revision as `before`.

use super::{Blame, Case, Decision, Notes, RolloutPhase, RolloutState, Trial, UNKNOWN_REVISION};

impl Case<'_> {
    pub(super) fn enter(&self, phase: RolloutPhase, notes: Notes) -> Decision {
        self.store(self.state_in(phase, notes))
    }

    /// Like [`enter`](Self::enter), but an edit stays pending, because the reconcile may not have applied it.
    pub(super) fn enter_without_edit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        self.store(RolloutState { generation: self.parent.admitted_generation(), ..self.state_in(phase, trial.into()) })
    }

    pub(super) fn store(&self, state: RolloutState) -> Decision {
        let is_stored = self.parent.state.as_ref() == Some(&state) && !self.parent.is_condition_overwritten;
        let takes_slot = self.rules.is_holder(&state) && !self.already_holds_slot();
        Decision { takes_slot, write: (!is_stored).then_some(state), ..Decision::default() }
    }

    fn already_holds_slot(&self) -> bool {
        let Some(stored) = &self.parent.state else { return false };
        let repairs_for_other_revision = stored.phase == RolloutPhase::Repairing && self.position.needs_slot();
        self.rules.is_holder(stored) && !repairs_for_other_revision
    }

    pub(super) fn state_in(&self, phase: RolloutPhase, mut notes: Notes) -> RolloutState {
        let revision = self.rules.revision();
        let (previous, latest) = self.last_two_revisions();
        let completed = match phase {
            RolloutPhase::Complete => revision,
            RolloutPhase::Waiting | RolloutPhase::Held => latest,
            // A turn starts from the last revision that has worked, so that a rollback to that one needs no new slot.
            RolloutPhase::Progressing | RolloutPhase::Repairing | RolloutPhase::Released => {
                if self.has_worked(latest, notes.trial) { latest } else { previous.unwrap_or(latest) }
            }
        };
        notes.before = match previous {
            _ if phase.is_changing() => None,
            Some(previous) if previous != completed && previous != UNKNOWN_REVISION => Some(previous.into()),
            // Only the other parents show this rollback, until they have arrived. This keeps `is_rollback` true.
            _ if phase.is_waiting() && self.is_rollback() => Some(revision.into()),
            _ => None,
        };
        let is_edit_withheld = phase.is_waiting() && self.has_untried_edit(&notes);
        let generation = if is_edit_withheld { self.parent.admitted_generation() } else { self.parent.generation };
        let since = self.parent.state_since();
        RolloutState { phase, completed: completed.into(), target: revision.into(), generation, since, notes }
    }

    /// The revision that it had completed before its children last changed, and the one that they are of.
    fn last_two_revisions(&self) -> (Option<&str>, &str) {
        match &self.parent.state {
            Some(state) if state.phase.is_changing() => (Some(&state.completed), &state.target),
            Some(state) => (state.notes.before.as_deref(), &state.completed),
            None if self.parent.is_new() => (None, UNKNOWN_REVISION),
            None => (None, self.parent.completed().unwrap_or(UNKNOWN_REVISION)),
        }
    }

    fn has_worked(&self, latest: &str, trial: Trial) -> bool {
        let has_completed = latest != UNKNOWN_REVISION && !self.parent.is_in_turn();
        let has_failed = trial.failed_after_success || self.stored_notes.failed_in_earlier_slot;
        has_completed && !has_failed && trial.blame != Blame::WithdrawnRevision
    }

    /// True if `state` only repeats the creation note, or gives a complete parent its new generation.
    pub(super) fn may_write_later(&self, state: &RolloutState) -> bool {
        let parent = self.parent;
        if state.phase != RolloutPhase::Complete || parent.is_condition_overwritten {
            return false;
        }
        let Some(stored) = &parent.state else { return parent.completed() == Some(self.rules.revision()) };
        // Only a write of the state alone reports a CRD that drops the generation, or lowers one from a backup.
        let has_valid_generation = stored.generation.is_some() && stored.generation <= parent.generation;
        has_valid_generation && *stored == RolloutState { generation: stored.generation, ..state.clone() }
    }
}
