//! Decides what the end of a reconcile means for its parent. `relapse` has the rules for a parent whose turn is past,
//! and `turn_end` those for one that is in its turn. Any other completes if nothing has needed a slot, and else waits.

use super::{Case, Duty, Notes, Position, RolloutDecision, RolloutEnding, RolloutPhase};

impl Case<'_> {
    pub(super) fn end(&self, ending: &RolloutEnding) -> RolloutDecision {
        let go_on = |phase| self.end_in_turn(phase, self.continued_trial(phase), ending);
        match self.position {
            _ if self.rules.is_current(self.parent) => self.end_after_success(ending),
            Position::Upgrading(phase) | Position::Reverting(phase) => go_on(phase),
            Position::Released if self.parent.is_in_turn() => go_on(RolloutPhase::Released),
            Position::AtRevision | Position::New => self.enter(RolloutPhase::Complete, Notes::default()),
            Position::Held | Position::Released | Position::Outdated => self.end_unchanged(ending),
        }
    }

    /// The parent is not at this revision, and this reconcile has changed nothing that needs a slot.
    fn end_unchanged(&self, ending: &RolloutEnding) -> RolloutDecision {
        let mut notes = self.waiting_notes(None);
        if self.is_touched(ending) {
            notes.trial.touch();
        }
        let has_applied_workloads =
            self.parent.has_workload() && self.parent.children.iter().all(|it| it.is_applied || !it.is_workload);
        let resumes_turn =
            self.stored_notes.has_unfinished_turn && self.parent.completed() == Some(self.rules.revision());
        let has_to_prove = notes.failed_in_earlier_slot || resumes_turn;
        if self.parent.is_held() {
            self.enter(RolloutPhase::Held, notes)
        } else if self.is_paused_by_reconciler(ending) && self.trial_of_this_revision().duty == Duty::Sentinel {
            self.end_paused_after_turn(notes)
        } else if has_to_prove && (ending.has_applied_all() || has_applied_workloads) {
            // Its workloads need no change, but it has to show that it works before it completes.
            let baseline = self.baseline(&notes, self.parent.has_pending_edit());
            self.end_in_turn(baseline.phase, baseline.trial, ending)
        } else if ending.has_applied_all() {
            self.enter(RolloutPhase::Complete, Notes::default())
        } else {
            self.enter(RolloutPhase::Waiting, notes)
        }
    }

    /// The parent waits for an administrator, as if paused. It says nothing about the revision, so the others go on.
    pub(super) fn stop_for_deleted_pvc(&mut self) -> RolloutDecision {
        self.slots.forget(self.key);
        let ending = &RolloutEnding::Paused;
        if self.parent.is_in_turn() { self.give_up_slot(ending) } else { self.end(ending) }
    }

    /// `stop_for_deleted_pvc` also ends as `Paused`, but that parent must not serve as a sentinel.
    pub(super) fn is_paused_by_reconciler(&self, ending: &RolloutEnding) -> bool {
        matches!(ending, RolloutEnding::Paused) && !self.parent.has_deleted_claim
    }

    /// True if something other than the revision, such as an edit or a pause, may explain how the reconcile has ended.
    pub(super) fn is_touched(&self, ending: &RolloutEnding) -> bool {
        let has_other_cause = match ending {
            RolloutEnding::Complete { has_skipped, .. } => *has_skipped,
            RolloutEnding::Waiting | RolloutEnding::Failed => !self.parent.changed_inputs.is_empty(),
            RolloutEnding::Paused => true,
        };
        let is_released = self.parent.is_released_for(self.rules.revision());
        has_other_cause || self.parent.has_pending_edit() || self.parent.has_lost_child || is_released
    }
}
