//! Makes the state that a parent gets in a phase, and says whether that needs a write and a slot.
//!
//! Suppose that a parent was still `Progressing` from v1 to v2 when the operator became v3:
//!
//! | Its next phase | The condition's message | The note `before` |
//! |---|---|---|
//! | `Waiting`, `Held` | `v2 -> v3`, because its children are of v2 | v1, so that a rollback is recognized |
//! | `Progressing`, `Repairing`, `Released` | `v1 -> v3`, because v2 has never worked for it | None |
//! | `Complete` | `v3` | v1 |

use super::{Blame, Case, Decision, Notes, RolloutPhase, RolloutState, Trial, UNKNOWN_REVISION};

impl Case<'_> {
    pub(super) fn enter(&self, phase: RolloutPhase, notes: Notes) -> Decision {
        self.store(self.state_in(phase, notes))
    }

    /// Like [`enter`](Self::enter), but an edit stays pending, because the reconcile may not have applied it.
    pub(super) fn enter_without_edit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        self.store(RolloutState { generation: self.admitted_generation(), ..self.state_in(phase, trial.into()) })
    }

    pub(super) fn store(&self, state: RolloutState) -> Decision {
        let stored = self.parent.state.as_ref();
        let was_overwritten = state.phase == RolloutPhase::Complete && self.parent.is_condition_untrue;
        let is_stored = stored == Some(&state) && !was_overwritten;
        // In the older form, a parent that is `Repairing` for another revision is a holder, but needs a new slot.
        let goes_on = self.position.phase_without_new_slot().is_some();
        let had_slot =
            stored.is_some_and(|it| self.rules.is_holder(it) && (it.phase == RolloutPhase::Progressing || goes_on));
        let takes_slot = self.rules.is_holder(&state) && !had_slot;
        Decision { takes_slot, write: (!is_stored).then_some(state), ..Decision::default() }
    }

    pub(super) fn state_in(&self, phase: RolloutPhase, mut notes: Notes) -> RolloutState {
        let revision = self.rules.revision();
        // The revision that its children are of, and the one that it had completed before that.
        let (latest, previous) = match &self.parent.state {
            Some(state) if state.phase.is_changing() => (&*state.target, Some(&*state.completed)),
            Some(state) => (&*state.completed, state.notes.before.as_deref()),
            None => (self.parent.completed().filter(|_| !self.parent.is_new()).unwrap_or(UNKNOWN_REVISION), None),
        };
        // A turn starts from the last revision that has worked, so that a rollback to that one needs no new slot.
        let has_latest_worked = !self.parent.phase().is_some_and(RolloutPhase::is_changing)
            && latest != UNKNOWN_REVISION
            && !notes.trial.has_relapsed
            && notes.trial.blame != Blame::Withdrawn
            && !self.parent.notes().is_some_and(|stored| stored.failed_in_earlier_slot);
        let completed = match previous {
            _ if phase == RolloutPhase::Complete => revision,
            Some(previous) if phase.is_changing() && !has_latest_worked => previous,
            Some(_) | None => latest,
        };
        notes.before = match previous {
            _ if phase.is_changing() || !self.rules.is_automatic => None,
            Some(previous) if previous != completed && previous != UNKNOWN_REVISION => Some(previous.into()),
            // It remembers that it follows the others back, because they show that only until they have arrived.
            Some(_) | None => (phase.is_waiting() && self.is_rollback()).then(|| revision.into()),
        };
        let is_edit_withheld = phase.is_waiting() && !self.has_failed_edit(&notes);
        let generation = if is_edit_withheld { self.admitted_generation() } else { self.parent.generation };
        let since = self.parent.state_since();
        RolloutState { phase, completed: completed.into(), target: revision.into(), generation, since, notes }
    }

    /// The stored generation. One beyond the parent's comes from a backup, and is replaced.
    fn admitted_generation(&self) -> Option<i64> {
        let stored = self.parent.state.as_ref().and_then(|state| state.generation);
        stored.filter(|known| Some(*known) <= self.parent.generation).or(self.parent.generation)
    }

    /// True if `state` only repeats the creation note, or gives a complete parent its new generation.
    pub(super) fn stays_complete(&self, state: &RolloutState) -> bool {
        let is_implied = match &self.parent.state {
            None => self.parent.completed() == Some(self.rules.revision()),
            // A CRD that drops the generation is reported by a write of the state alone. Only such a write lowers a
            // generation that comes from a backup.
            Some(stored) => {
                stored.generation.is_some()
                    && stored.generation <= self.parent.generation
                    && !self.parent.is_condition_untrue
                    && *stored == RolloutState { generation: stored.generation, ..state.clone() }
            }
        };
        state.phase == RolloutPhase::Complete && is_implied
    }
}
