//! Makes the state that a parent gets in a phase, and says whether that needs a write and a slot.
//!
//! A state names two revisions: the `target` is always the operator's, and `completed` is the one to which the parent can
//! go back without a slot. The note `before` has a third, by which a later operator recognizes that it is a rollback.
//!
//! Suppose that a parent was still `Progressing` from v1 to v2 when the operator became v3. Its [`Revisions`] are then
//! v1 (`previous`) and v2 (`latest`):
//!
//! | Its next phase | `completed -> target` | The note `before` |
//! |---|---|---|
//! | `Complete` | `v3` | v1, so that a rollback is recognized |
//! | `Waiting`, `Held` | `v2 -> v3`, because its children are of v2. The note `unfinished` says that v2 has not worked. | v1 |
//! | `Progressing`, `Repairing`, `Released` | `v1 -> v3`, because v2 has never worked for it | None |
//!
//! A parent that waits in a rollback, and has no v1 to note, gets the operator's own revision as `before`.

use super::{Blame, Case, Notes, RolloutDecision, RolloutPhase, RolloutState, Trial, UNKNOWN_REVISION};
use alloc::string::String;

/// The revisions that a parent has had, by its stored state.
#[derive(Clone, Copy)]
struct Revisions<'a> {
    /// The one that it had completed before its children last changed, if that is noted.
    previous: Option<&'a str>,
    /// The one that its children are of, which may be [`UNKNOWN_REVISION`].
    latest: &'a str,
}

impl Case<'_> {
    /// Puts the parent into `phase`.
    pub(super) fn enter(&self, phase: RolloutPhase, notes: Notes) -> RolloutDecision {
        self.store(self.state_in(phase, notes))
    }

    /// Like [`enter`](Self::enter), but an edit stays pending, because the reconcile may not have applied it.
    pub(super) fn enter_without_edit(&self, phase: RolloutPhase, trial: Trial) -> RolloutDecision {
        self.store(RolloutState { generation: self.parent.admitted_generation(), ..self.state_in(phase, trial.into()) })
    }

    /// The decision to write `state`, unless the parent has it.
    pub(super) fn store(&self, state: RolloutState) -> RolloutDecision {
        let is_stored = self.parent.state.as_ref() == Some(&state) && !self.parent.is_condition_overwritten;
        let takes_slot = self.rules.is_holder(&state) && !self.already_holds_slot();
        RolloutDecision { takes_slot, write: (!is_stored).then_some(state), ..RolloutDecision::default() }
    }

    fn already_holds_slot(&self) -> bool {
        let Some(stored) = &self.parent.state else { return false };
        let repairs_for_other_revision = stored.phase == RolloutPhase::Repairing && self.position.needs_slot();
        self.rules.is_holder(stored) && !repairs_for_other_revision
    }

    /// The parent's state in `phase`, by the module's table.
    pub(super) fn state_in(&self, phase: RolloutPhase, mut notes: Notes) -> RolloutState {
        let revisions = self.revisions();
        let completed = self.completed_in(phase, revisions, notes.trial);
        notes.before = self.before_in(phase, revisions, completed).map(String::from);
        notes.has_unfinished_turn = phase.is_waiting() && self.leaves_turn_unfinished();

        // An edit counts as pending until the state has its generation.
        let is_edit_withheld = phase.is_waiting() && self.has_untried_edit(&notes);
        let generation = if is_edit_withheld { self.parent.admitted_generation() } else { self.parent.generation };

        let target = self.rules.revision().into();
        RolloutState { phase, completed: completed.into(), target, generation, since: self.parent.state_since(), notes }
    }

    fn revisions(&self) -> Revisions<'_> {
        match &self.parent.state {
            Some(turn) if turn.phase.is_changing() => {
                Revisions { previous: Some(&turn.completed), latest: &turn.target }
            }
            Some(state) => Revisions { previous: state.notes.before.as_deref(), latest: &state.completed },
            None if self.parent.is_new() => Revisions { previous: None, latest: UNKNOWN_REVISION },
            None => Revisions { previous: None, latest: self.parent.completed().unwrap_or(UNKNOWN_REVISION) },
        }
    }

    /// True if the parent is in its turn for another revision, or has waited since such a turn.
    fn leaves_turn_unfinished(&self) -> bool {
        let is_in_other_turn = self.parent.is_in_turn() && self.state_for_this_revision().is_none();
        is_in_other_turn || self.stored_notes.has_unfinished_turn
    }

    /// The revision `completed`, as in the table's second column.
    fn completed_in<'a>(&'a self, phase: RolloutPhase, revisions: Revisions<'a>, trial: Trial) -> &'a str {
        let Revisions { previous, latest } = revisions;
        match phase {
            RolloutPhase::Complete => self.rules.revision(),
            RolloutPhase::Waiting | RolloutPhase::Held => latest,
            // A turn starts from the last revision that has worked, so that a rollback to that one needs no new slot.
            RolloutPhase::Progressing | RolloutPhase::Repairing | RolloutPhase::Released => {
                if self.has_worked(latest, trial) { latest } else { previous.unwrap_or(latest) }
            }
        }
    }

    /// True if the parent has completed the revision `latest`, and has not failed at it since.
    fn has_worked(&self, latest: &str, trial: Trial) -> bool {
        let has_completed = latest != UNKNOWN_REVISION && !self.parent.is_in_turn();
        let has_failed = trial.setback.is_relapse()
            || self.stored_notes.has_unproven_children()
            || trial.blame == Blame::WithdrawnRevision;
        has_completed && !has_failed
    }

    /// The note `before`, as in the table's last column.
    fn before_in<'a>(&'a self, phase: RolloutPhase, revisions: Revisions<'a>, completed: &str) -> Option<&'a str> {
        // In a turn, `completed` is the revision to go back to.
        if phase.is_changing() {
            return None;
        }
        let previous = revisions.previous.filter(|previous| *previous != completed && *previous != UNKNOWN_REVISION);
        // Without a previous revision, only the other parents show a rollback, until they have arrived. The operator's
        // own revision keeps `is_rollback` true after that.
        let waits_in_rollback = || phase.is_waiting() && self.is_rollback();
        previous.or_else(|| waits_in_rollback().then(|| self.rules.revision()))
    }

    /// True if `state` changes no later decision, so that it can go with the last write of the status. It then only
    /// repeats the creation note of a new parent, or gives a complete parent its new generation.
    pub(super) fn may_write_later(&self, state: &RolloutState) -> bool {
        let parent = self.parent;
        if state.phase != RolloutPhase::Complete || parent.is_condition_overwritten {
            return false;
        }
        let Some(stored) = &parent.state else {
            return parent.created_at.as_deref() == Some(self.rules.revision());
        };

        // Only a write of the state alone reports a CRD that drops the generation, or lowers one from a backup.
        let has_valid_generation = stored.generation.is_some() && stored.generation <= parent.generation;
        let differs_only_in_generation = *stored == RolloutState { generation: stored.generation, ..state.clone() };
        has_valid_generation && differs_only_in_generation
    }
}
