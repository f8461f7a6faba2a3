//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead. The first row that applies decides:
//!
//! | The parent | [`Ruling`] | Its slot |
//! |---|---|---|
//! | calls `may_roll_out`, skips a child after its turn, and is neither held nor edited | `AllowCall` | needs none |
//! | is new, at this revision, released by an administrator, or in a turn that goes on | `GoOn` | needs no new one |
//! | corrects drift, which is not the revision's doing | `AllowCall` | needs none |
//! | has a PVC that is being deleted | `StopForDeletedPvc` | is given up |
//! | is held by an administrator | `Hold` | none, and no place in the queue |
//! | meets a rollback and seems healthy, but may be between two crashes | `ReadPods` | is decided afterwards |
//! | has failed at the revision that is rolled back | `PassLimit` | at once, even if none is free |
//! | has been unready for the repair timeout, and is edited or failed in an earlier slot | `PassLimit` | likewise |
//! | is any other | `Queue` | when one is free, it is next, and the Pods of the first successes have not restarted |
//!
//! The order of the queue is: canaries, failed in an earlier slot, edited, ready, unready, unready for the timeout.
//! With [`Gating::MayRollOut`], a parent passes the limit only with an edited spec.

use super::baseline::{Baseline, Health};
use super::{Blame, Case, ChildWrite, Decision, Gating, NotedChild, Notes, Position, Restarts, Role};
use super::{RolloutEvent, RolloutPhase, SENTINELS, Slot, Trial};
use crate::operator::children::Alteration;

enum Ruling {
    AllowCall,
    GoOn(RolloutPhase),
    StopForDeletedPvc,
    Hold(Notes),
    ReadPods,
    PassLimit(Baseline),
    Queue(Baseline, Notes),
}

impl Case<'_> {
    pub(super) fn call(&mut self, event: &RolloutEvent) -> Decision {
        match self.classify_call(event) {
            Ruling::AllowCall => Decision { is_allowed: true, ..Decision::default() },
            Ruling::GoOn(phase) => self.go_on(phase),
            Ruling::StopForDeletedPvc => self.stop_for_deleted_pvc(),
            Ruling::Hold(notes) => {
                self.slots.forget(self.key);
                self.wait(notes, event)
            }
            Ruling::ReadPods => self.read_pods_for_admission(),
            Ruling::PassLimit(baseline) => self.admit(baseline.phase, baseline.trial),
            Ruling::Queue(baseline, notes) => self.queue(baseline, notes, event),
        }
    }

    fn classify_call(&self, event: &RolloutEvent) -> Ruling {
        let parent = self.parent;
        // A skipped child is decided about when it is applied.
        let has_skipped = self.state_for_this_revision().is_some_and(|state| state.notes.has_skipped);
        let only_skips = has_skipped && !parent.has_pending_edit() && !parent.is_held();
        match self.position.phase_without_new_slot() {
            _ if only_skips && matches!(event, RolloutEvent::MayRollOut) => Ruling::AllowCall,
            // No turn goes on with a deleted PVC, because it would be given up again at the end of each reconcile.
            Some(phase) if !(phase.is_changing() && parent.has_deleted_claim) => Ruling::GoOn(phase),
            _ if event.write().is_some_and(|write| self.corrects_drift(write)) => Ruling::AllowCall,
            _ if parent.has_deleted_claim => Ruling::StopForDeletedPvc,
            _ if parent.is_held() => Ruling::Hold(self.waiting_notes(event.write())),
            _ => self.classify_request_for_slot(event),
        }
    }

    fn classify_request_for_slot(&self, event: &RolloutEvent) -> Ruling {
        let notes = self.waiting_notes(event.write());
        let is_edited = self.has_untried_edit(&notes) || self.withheld_input(&notes, event).is_some();
        let baseline = self.baseline(&notes, is_edited);

        let meets_rollback = self.is_rollback() && self.state_for_this_revision().is_none();
        if meets_rollback && !baseline.failed_at_withdrawn_revision && self.parent.restarts == Restarts::NotRead {
            return Ruling::ReadPods;
        }
        let may_be_cured = baseline.health == Health::LongUnready && (is_edited || notes.failed_in_earlier_slot);
        let passes_limit = match self.rules.gating {
            Gating::EveryWrite => baseline.failed_at_withdrawn_revision || may_be_cured,
            Gating::MayRollOut => self.parent.has_pending_edit(),
        };
        if passes_limit { Ruling::PassLimit(baseline) } else { Ruling::Queue(baseline, notes) }
    }

    /// True if the write is known not to be the revision's doing, such as one that creates a deleted child as it was.
    fn corrects_drift(&self, write: &ChildWrite) -> bool {
        let noted = self.state_for_this_revision().and_then(|state| state.notes.children.get(&write.id));
        match (write.alteration, noted) {
            (Alteration::Repair, _) => true,
            (Alteration::Create, Some(NotedChild::Existed(hash))) => *hash == write.hash,
            (Alteration::Create | Alteration::Change, Some(NotedChild::UpToDate)) => !self.parent.has_pending_edit(),
            (Alteration::Change, Some(NotedChild::Existed(_))) | (_, None) => false,
        }
    }

    fn queue(&mut self, Baseline { rank, phase, trial, .. }: Baseline, notes: Notes, event: &RolloutEvent) -> Decision {
        let may_take_spare = trial.blame == Blame::Revision && self.parent.can_try_revision();
        let needs_restarts = self.rules.gates_every_write() && self.parent.restarts == Restarts::NotRead;
        match self.slots.request(self.census, self.key, rank, may_take_spare) {
            None => self.wait(notes, event),
            Some(_) if needs_restarts => self.read_pods_for_admission(),
            Some(slot) => self.admit(phase, Trial { is_spare: slot == Slot::Spare, ..trial }),
        }
    }

    /// Asks for the restarts of the parent, and of the first ones that have changed. A crash there stops the admission.
    fn read_pods_for_admission(&self) -> Decision {
        let sentinels = self.census.keys(Role::Sentinel).into_iter().take(SENTINELS);
        Decision { read_pods_of: sentinels.chain([self.key.clone()]).collect(), ..Decision::default() }
    }

    fn go_on(&self, phase: RolloutPhase) -> Decision {
        let mut trial = self.continued_trial(phase);
        if self.parent.has_pending_edit() || !self.parent.changed_inputs.is_empty() {
            trial.touch();
            // Stopping its Pods by an edit in the middle of its turn must not pass for a success.
            let is_upgrading = phase == RolloutPhase::Progressing && trial.blame != Blame::WithdrawnRevision;
            trial.had_pods |= self.rules.gates_every_write() && is_upgrading && self.parent.has_pods();
        }
        self.admit(phase, trial)
    }

    /// The trial of a parent that goes on in `phase` without a new slot.
    pub(super) fn continued_trial(&self, phase: RolloutPhase) -> Trial {
        if self.rules.gates_every_write() && matches!(self.position, Position::Reverting(_)) {
            return Trial::reverting();
        }
        if self.parent.phase() == Some(phase) { self.trial_of_this_revision() } else { Trial::default() }
    }

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
