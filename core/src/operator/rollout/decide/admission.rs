//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead. The first row that applies decides:
//!
//! | The parent | Its call | Its slot |
//! |---|---|---|
//! | calls `may_roll_out`, skips a child after its turn, and is neither held nor edited | goes ahead | needs none |
//! | is at this revision, new and not held, released, or in a turn that goes on | goes ahead | needs no new one |
//! | corrects drift, which is not the revision's doing | goes ahead | needs none |
//! | has a PVC that is being deleted | is refused | is given up |
//! | is held by an administrator | waits | none, and no place in the queue |
//! | meets a rollback and seems healthy, but may be between two crashes | is decided after its Pods are read | |
//! | has failed at the revision that is rolled back | goes ahead | at once, even if none is free |
//! | has been unready for the repair timeout, and is edited or failed in an earlier slot | goes ahead | likewise |
//! | is any other | waits for a slot | when one is free, it is next, and the first successes have not crashed |
//!
//! The order of the queue is: canaries, failed in an earlier slot, edited, ready, unready, unready for the timeout.
//! `slots/capacity.rs` counts the free slots. With [`Gating::MayRollOut`], only an edited spec passes the limit.

use super::baseline::{Baseline, Health};
use super::{Blame, Case, ChildWrite, Decision, Gating, NotedChild, Notes, Position, Restarts, Role};
use super::{RolloutEvent, RolloutPhase, SENTINELS, Slot, Trial};
use crate::operator::children::Alteration;

impl Case<'_> {
    pub(super) fn call(&mut self, event: &RolloutEvent) -> Decision {
        let parent = self.parent;
        let write = if let RolloutEvent::Write(write) = event { Some(write) } else { None };
        // A skipped child is decided about when it is applied.
        let has_skipped = self.state_for_this_revision().is_some_and(|state| state.notes.has_skipped);
        let only_skips = has_skipped && !parent.has_pending_edit() && !parent.is_held();
        // No turn goes on with a deleted PVC, because it would be given up again at the end of each reconcile.
        let may_go_on = |phase: &RolloutPhase| !(phase.is_changing() && parent.has_deleted_claim);

        if only_skips && matches!(event, RolloutEvent::MayRollOut) {
            Decision { is_allowed: true, ..Decision::default() }
        } else if let Some(phase) = self.position.phase_without_new_slot().filter(may_go_on) {
            self.go_on(phase)
        } else if write.is_some_and(|write| self.corrects_drift(write)) {
            Decision { is_allowed: true, ..Decision::default() }
        } else if parent.has_deleted_claim {
            self.stop_for_deleted_pvc()
        } else if parent.is_held() {
            self.slots.forget(self.key);
            self.wait(self.waiting_notes(write), event)
        } else {
            self.request_slot(self.waiting_notes(write), event)
        }
    }

    /// The last four rows of the table.
    fn request_slot(&mut self, notes: Notes, event: &RolloutEvent) -> Decision {
        let is_edited = self.has_untried_edit(&notes) || self.withheld_input(&notes, event).is_some();
        let Baseline { health, failed_at_withdrawn_revision, rank, phase, trial } = self.baseline(&notes, is_edited);
        let are_pods_unread = self.parent.restarts == Restarts::NotRead;

        let meets_rollback = self.is_rollback() && self.state_for_this_revision().is_none();
        if meets_rollback && !failed_at_withdrawn_revision && are_pods_unread {
            return self.read_pods_for_admission();
        }

        let may_be_cured = health == Health::LongUnready && (is_edited || notes.failed_in_earlier_slot);
        let passes_limit = match self.rules.gating {
            Gating::EveryWrite => failed_at_withdrawn_revision || may_be_cured,
            Gating::MayRollOut => self.parent.has_pending_edit(),
        };
        if passes_limit {
            return self.admit(phase, trial);
        }

        let may_take_spare = trial.blame == Blame::Revision && self.parent.can_try_revision();
        match self.slots.request(self.census, self.key, rank, may_take_spare) {
            None => self.wait(notes, event),
            Some(_) if are_pods_unread && self.rules.gates_every_write() => self.read_pods_for_admission(),
            Some(slot) => self.admit(phase, Trial { is_spare: slot == Slot::Spare, ..trial }),
        }
    }

    /// True if the write is known not to be the revision's doing, such as one that creates a deleted child as it was.
    fn corrects_drift(&self, write: &ChildWrite) -> bool {
        let noted = self.state_for_this_revision().and_then(|state| state.notes.children.get(&write.id));
        match (write.alteration, noted) {
            (Alteration::Repair, _) => true,
            (Alteration::Create, Some(NotedChild::Existed(hash))) => *hash == write.hash,
            (Alteration::Create | Alteration::Change, Some(NotedChild::UpToDate)) => !self.parent.has_pending_edit(),
            (Alteration::Create | Alteration::Change, Some(NotedChild::Existed(_)) | None) => false,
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
            return Trial { blame: Blame::WithdrawnRevision, ..Trial::default() };
        }
        if self.parent.phase() == Some(phase) { self.trial_of_this_revision() } else { Trial::default() }
    }

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
