//! [`Position`]: where a parent stands towards the operator's revision, and so whether it has to ask for a slot.

use crate::rollout::{Candidate, RolloutPhase, RolloutRules};

#[derive(Clone, Copy)]
pub(super) enum Position {
    /// An administrator lets it change without a slot.
    Released,
    /// Its turn for this revision has begun.
    Upgrading(RolloutPhase),
    /// Its turn for another revision has begun, and the last revision that it has completed is this one.
    Reverting(RolloutPhase),
    /// Its children are of this revision, and it has neither failed in an earlier slot nor left its turn unfinished.
    AtRevision,
    Held,
    /// Nothing runs that a change could break.
    New,
    Outdated,
}

impl Position {
    pub(super) fn of(parent: &Candidate, rules: &RolloutRules) -> Self {
        let revision = rules.revision();
        let has_completed_revision = parent.completed() == Some(revision);
        // A held parent gets no slot in which it could finish its turn, and its edits would wait for ever.
        let is_unproven = parent.state.as_ref().is_some_and(|state| {
            state.notes.failed_in_earlier_slot || state.notes.has_unfinished_turn && !parent.is_held()
        });
        match parent.state.as_ref().filter(|state| state.phase.is_changing()) {
            Some(_) if parent.is_released_for(revision) => Position::Released,
            Some(turn) if turn.target == revision => Position::Upgrading(turn.phase),
            Some(turn) if has_completed_revision => Position::Reverting(turn.phase),
            Some(_) if parent.is_held() => Position::Held,
            None if has_completed_revision && !is_unproven => Position::AtRevision,
            None if parent.is_held() => Position::Held,
            None if parent.is_new() => Position::New,
            None if parent.is_released_for(revision) => Position::Released,
            Some(_) | None => Position::Outdated,
        }
    }

    pub(super) fn needs_slot(self) -> bool {
        self.phase_without_new_slot().is_none()
    }

    /// The phase in which the parent goes ahead, if it has a slot or needs none.
    pub(super) fn phase_without_new_slot(self) -> Option<RolloutPhase> {
        match self {
            Position::Upgrading(phase) | Position::Reverting(phase) => Some(phase),
            Position::Released => Some(RolloutPhase::Released),
            Position::AtRevision | Position::New => Some(RolloutPhase::Complete),
            Position::Held | Position::Outdated => None,
        }
    }
}
