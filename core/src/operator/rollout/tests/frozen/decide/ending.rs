//! Decides what the end of a reconcile means for its parent. The first row that applies decides:
//!
//! | The parent | Result |
//! |---|---|
//! | has a PVC that is being deleted | It gives up its turn. Outside a turn, the rows below apply. |
//! | has completed this revision | It stays complete. If it fails while others wait, it *relapses*, and takes a slot. |
//! | is in a turn that goes on; see [`Position`] | `turn_end` decides. |
//! | has children of this revision and has not failed in an earlier slot, or is new and not held | It completes. |
//! | is held | It is `Held`. |
//! | has paused in its turn, and is still paused | It waits, or relapses. |
//! | has failed in an earlier slot, with workloads that stay the same | A turn begins, and `turn_end` decides. |
//! | has had every child applied, so that nothing needed a slot | It completes. |
//! | is any other | It waits. |

use super::{Case, Decision, Notes, Position, Restarts, RolloutEnding, RolloutPhase, Trial};

impl Case<'_> {
    pub(super) fn end(&self, ending: &RolloutEnding) -> Decision {
        if self.rules.is_current(self.parent) {
            return self.end_at_revision(ending);
        }
        let is_in_turn = self.parent.phase().is_some_and(RolloutPhase::is_changing);
        let go_on = |phase| self.end_in_turn(phase, self.continued_trial(phase), ending);
        // In the older form, a hold does not take away the slot that a parent has got for another revision.
        let keeps_slot = !self.rules.is_automatic && self.parent.phase() == Some(RolloutPhase::Progressing);
        match self.position {
            Position::Upgrading(phase) | Position::Reverting(phase) => go_on(phase),
            Position::Released if is_in_turn => go_on(RolloutPhase::Released),
            Position::Held if keeps_slot => go_on(RolloutPhase::Progressing),
            Position::AtRevision | Position::New => self.enter(RolloutPhase::Complete, Notes::default()),
            Position::Held | Position::Released | Position::Outdated => self.end_unchanged(ending),
        }
    }

    /// The parent waits for an administrator, and says nothing about the revision, so the others go on.
    pub(super) fn stop_for_deleted_pvc(&mut self) -> Decision {
        self.slots.forget(self.key);
        let is_in_turn = self.parent.phase().is_some_and(RolloutPhase::is_changing);
        if is_in_turn { self.give_up_slot(&RolloutEnding::Paused) } else { self.end(&RolloutEnding::Paused) }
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

    /// The parent has completed this revision.
    fn end_at_revision(&self, ending: &RolloutEnding) -> Decision {
        let mut trial = self.own_trial();
        let is_touched = self.is_touched(ending);
        if is_touched {
            trial.touch();
        }
        let is_stored_as_ready = self.parent.ready_since().is_some() && self.parent.changed_inputs.is_empty();
        let was_ready = trial.counts_as_success || is_stored_as_ready;
        let has_failed = self.rules.is_automatic && was_ready && !is_touched && !ending.is_ready();
        let others_wait = || self.census.cache.count(RolloutPhase::Waiting.name()) > 0;
        // A relapse takes a slot, which keeps the revision from the waiting parents.
        if (has_failed && others_wait()) || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, ending)
        } else if matches!(ending, RolloutEnding::Complete { .. }) {
            self.enter(RolloutPhase::Complete, trial.into())
        } else {
            self.enter_without_edit(RolloutPhase::Complete, trial)
        }
    }

    /// The parent is not at this revision, and this reconcile has changed nothing that needs a slot.
    fn end_unchanged(&self, ending: &RolloutEnding) -> Decision {
        let mut notes = self.waiting_notes(None);
        if self.is_touched(ending) {
            notes.trial.touch();
        }
        let has_applied_all = matches!(ending, RolloutEnding::Complete { has_skipped: false, .. });
        let is_paused = matches!(ending, RolloutEnding::Paused) && !self.parent.has_deleted_claim;
        if self.parent.is_held() {
            self.enter(RolloutPhase::Held, notes)
        } else if is_paused && self.own_trial().is_sentinel {
            self.end_paused_after_turn(notes)
        } else if notes.failed_in_earlier_slot && (has_applied_all || self.parent.has_applied_workloads()) {
            let baseline = self.baseline(&notes, self.parent.has_pending_edit());
            self.end_in_turn(baseline.phase, baseline.trial, ending)
        } else if has_applied_all {
            self.enter(RolloutPhase::Complete, Notes::default())
        } else {
            self.enter(RolloutPhase::Waiting, notes)
        }
    }

    /// It has given up its slot, but its Pods run the revision, so it can relapse.
    fn end_paused_after_turn(&self, notes: Notes) -> Decision {
        let trial = self.own_trial();
        let has_failed = !self.parent.are_children_ready() && !self.census.is_proven();
        if has_failed || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, &RolloutEnding::Paused)
        } else {
            self.enter(RolloutPhase::Waiting, Notes { trial, ..notes })
        }
    }

    /// The parent has failed after its turn, and takes a slot again, even if none is free.
    fn relapse(&self, mut trial: Trial, ending: &RolloutEnding) -> Decision {
        if self.parent.restarts == Restarts::NotRead {
            return self.read_own_pods();
        }
        trial.crashed_at = self.last_crash(self.census.now.as_secs()).filter(|time| self.timeout_left(*time).is_some());
        // The revision is not blamed for a parent that has crashed before, or whose Pods run. Nor is it blamed if the
        // turn is long past, as long as no other parent wants a slot.
        let do_pods_run = self.parent.are_children_ready() && !ending.is_ready();
        let is_long_past = self.timeout_left(self.parent.state_since()).is_none() && !self.slots.is_wanted();
        if trial.had_crashed || do_pods_run || is_long_past {
            trial.doubt();
        }
        trial.has_relapsed = true;
        trial.has_failed = trial.crashed_at.is_some() || ending.is_failed() || !self.census.is_proven();
        trial.was_running = self.parent.has_pods();
        Decision { recheck: Some(self.relapse_time()), ..self.enter_without_edit(RolloutPhase::Progressing, trial) }
    }
}
