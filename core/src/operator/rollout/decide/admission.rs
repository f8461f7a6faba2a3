//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead.

use super::Case;
use crate::operator::children::Alteration;
use crate::operator::rollout::event::{ChildWrite, Decision, RolloutEvent};
use crate::operator::rollout::notes::{Noted, Notes};
use crate::operator::rollout::slots::Rank;
use crate::operator::rollout::state::RolloutPhase;

impl Case<'_> {
    pub(super) fn request(&mut self, event: &RolloutEvent) -> Decision {
        let allowed = Decision { is_allowed: true, ..Decision::default() };
        if matches!(event, RolloutEvent::MayRollOut) && self.only_skips_a_child() {
            return allowed;
        }
        // A released parent would otherwise be admitted and give up again in each reconcile.
        let may_enter = |phase: &RolloutPhase| !self.parent.has_deleted_claim || !phase.is_changing();
        if let Some(phase) = self.phase_without_new_slot().filter(may_enter) {
            return self.go_on(phase);
        }
        if matches!(event, RolloutEvent::Write(write) if self.is_repair(write)) {
            return allowed;
        }
        if self.parent.has_deleted_claim {
            return self.end_without_slot();
        }
        let notes = self.waiting_notes(event);
        let is_ready = self.is_ready(&notes);
        // Only this revision can apply the edit, and a parent that is broken has nothing to lose.
        let exceeds_limit = self.parent.has_pending_edit() && (!is_ready || !self.rules.is_automatic);
        let rank = self.rank(is_ready, &notes);
        if self.parent.is_held() {
            self.wait(RolloutPhase::Held, notes, event)
        } else if exceeds_limit || self.slots.request(self.now, self.key, rank, self.rules, self.cache) {
            self.take_slot(is_ready)
        } else {
            self.wait(RolloutPhase::Waiting, notes, event)
        }
    }

    /// The phase in which the parent goes ahead, if it needs no slot or has one.
    pub(super) fn phase_without_new_slot(&self) -> Option<RolloutPhase> {
        let revision = self.rules.revision();
        let state = self.parent.state.as_ref();
        let is_rollback = self.parent.completed() == Some(revision);
        // A parent that is still changing has been admitted only to the revision that it was changing to.
        let is_admitted = is_rollback || state.is_some_and(|state| state.target == revision);
        match self.changing() {
            Some(_) if self.is_released() => Some(RolloutPhase::Released),
            Some(phase) if is_admitted => Some(phase),
            _ if is_rollback => Some(RolloutPhase::Complete),
            _ if self.parent.is_held() => None,
            Some(RolloutPhase::Progressing) if self.inherits_slot() => Some(RolloutPhase::Progressing),
            None if self.parent.is_new() => Some(RolloutPhase::Complete),
            _ if self.is_released() => Some(RolloutPhase::Released),
            _ => None,
        }
    }

    /// True if its slot for an earlier revision is valid for this one, which may be the correction.
    ///
    /// There may be more such slots than this revision has earned: any number of parents can relapse, and the limit may have widened.
    fn inherits_slot(&self) -> bool {
        let has_relapsed = self.parent.state.as_ref().is_some_and(|state| state.notes.has_relapsed);
        !self.rules.is_automatic || !(has_relapsed || self.is_ready(&Notes::default()))
    }

    /// True if it has had its turn, and only skips a child. That child is decided about when it is applied.
    fn only_skips_a_child(&self) -> bool {
        self.notes().has_skipped && !self.parent.has_pending_edit() && !self.parent.is_held()
    }

    /// True if the write is known not to be the revision's doing.
    fn is_repair(&self, write: &ChildWrite) -> bool {
        match (write.alteration, self.notes().children.get(&write.id)) {
            (Alteration::Repair, _) => true,
            (Alteration::Create, Some(Noted::Stored(hash))) => *hash == write.hash,
            (Alteration::Create | Alteration::Change, Some(Noted::Unchanged)) => !self.parent.has_pending_edit(),
            (Alteration::Change, Some(Noted::Stored(_))) | (Alteration::Create | Alteration::Change, None) => false,
        }
    }

    fn rank(&self, is_ready: bool, notes: &Notes) -> Rank {
        match is_ready {
            false if notes.has_relapsed => Rank::Relapsed,
            false => Rank::Broken,
            true if self.parent.is_canary && !notes.was_failing => Rank::Canary,
            true if self.parent.has_pending_edit() => Rank::Edited,
            true if notes.was_failing => Rank::Failing,
            true => Rank::Ready,
        }
    }

    fn go_on(&mut self, phase: RolloutPhase) -> Decision {
        let mut notes = if self.changing() == Some(phase) { self.notes() } else { Notes::default() };
        if phase == RolloutPhase::Progressing {
            // The edit with which it was admitted has left it its Pods, and a further one may take them away.
            let is_same_target = self.parent.state.as_ref().is_some_and(|state| state.target == self.rules.revision());
            let is_edited_again = is_same_target && self.parent.has_pending_edit();
            notes.was_running |= self.rules.is_automatic && is_edited_again && self.parent.has_pods();
        } else if !self.rules.is_current(self.parent) {
            self.hold(phase, false);
        }
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, notes) }
    }

    fn take_slot(&mut self, is_ready: bool) -> Decision {
        let phase = if is_ready { RolloutPhase::Progressing } else { RolloutPhase::Repairing };
        self.hold(phase, false);
        self.slots.admit(self.key, self.parent.generation);
        // An edit may be meant to stop its Pods.
        let was_running = self.rules.is_automatic && self.parent.has_pods() && !self.parent.has_pending_edit();
        let decision = self.enter(phase, Notes { was_running, ..Notes::default() });
        Decision { takes_slot: true, is_allowed: true, is_admitted: true, ..decision }
    }
}
