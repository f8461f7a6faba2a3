//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead. The first row that applies decides:
//!
//! | The call or its parent | [`Ruling`] | Result |
//! |---|---|---|
//! | asks `may_roll_out`, skips a child after its turn, and is neither held nor edited | `Harmless` | It goes ahead. |
//! | has its slot already, or needs none; see [`Position`] | `GoesOn` | It is admitted. |
//! | corrects drift, which is not the revision's doing | `Harmless` | This call goes ahead. |
//! | has a PVC that is being deleted | `HasDeletedPvc` | It is refused, and gives up any slot. |
//! | is held by an administrator | `Held` | It waits, outside the queue. |
//! | meets a rollback and seems healthy, but may be between two crashes | `NeedsRestarts` | Its Pods are read first. |
//! | has failed at the revision that is being withdrawn | `PassesLimit` | It is admitted, even if no slot is free. |
//! | has been unready for the repair timeout, and is edited or failed in an earlier slot | `PassesLimit` | Likewise |
//! | is any other | `Queues` | It gets a slot if one is free for its [rank](Baseline), and waits otherwise. |
//!
//! Before the parent of a `Reconciler` takes a free slot, its Pods and those of the sentinels are read for restarts.
//!
//! In the older form, where the reconciler calls `may_roll_out` itself, only a parent with an edited spec passes the
//! limit. With a deleted PVC, the second row applies only to a parent that is new or at this revision.

use super::baseline::Baseline;
use super::{Blame, Case, ChildWrite, Decision, Noted, Notes, Position, Restarts, Role, RolloutEvent, RolloutPhase};
use super::{SENTINELS, Slot, Trial};
use crate::operator::children::Alteration;

enum Ruling {
    Harmless,
    GoesOn(RolloutPhase),
    HasDeletedPvc,
    Held(Notes),
    NeedsRestarts,
    PassesLimit(Baseline),
    Queues(Baseline, Notes),
}

impl Case<'_> {
    pub(super) fn call(&mut self, event: &RolloutEvent) -> Decision {
        match self.classify_call(event) {
            Ruling::Harmless => Decision { is_allowed: true, ..Decision::default() },
            Ruling::GoesOn(phase) => self.go_on(phase),
            Ruling::HasDeletedPvc => self.stop_for_deleted_pvc(),
            Ruling::Held(notes) => {
                self.slots.forget(self.key);
                self.wait(notes, event)
            }
            Ruling::NeedsRestarts => self.read_pods_for_admission(),
            Ruling::PassesLimit(baseline) => self.admit(baseline.phase, baseline.trial),
            Ruling::Queues(baseline, notes) => self.queue(baseline, notes, event),
        }
    }

    fn classify_call(&self, event: &RolloutEvent) -> Ruling {
        let parent = self.parent;
        // A skipped child is decided about when it is applied.
        let only_skips = self.own_notes().is_some_and(|notes| notes.has_skipped) && !parent.has_pending_edit();
        if matches!(event, RolloutEvent::MayRollOut) && only_skips && !parent.is_held() {
            return Ruling::Harmless;
        }
        // A released parent with a deleted PVC would otherwise be admitted and give up again in each reconcile.
        let may_enter = |phase: &RolloutPhase| !parent.has_deleted_claim || !phase.is_changing();
        if let Some(phase) = self.position.phase_without_new_slot().filter(may_enter) {
            return Ruling::GoesOn(phase);
        }
        if event.write().is_some_and(|write| self.corrects_drift(write)) {
            return Ruling::Harmless;
        }
        if parent.has_deleted_claim {
            return Ruling::HasDeletedPvc;
        }
        let notes = self.waiting_notes(event.write());
        if parent.is_held() {
            return Ruling::Held(notes);
        }
        let has_new_edit = parent.has_pending_edit() && !self.has_failed_edit(&notes);
        let is_edited = has_new_edit || self.withheld_input(&notes, event).is_some();
        let baseline = self.baseline(&notes, is_edited);
        // This check of its Pods is made only until this revision has written a state for the parent.
        let may_have_crashed = self.is_rollback() && self.own_state().is_none() && !baseline.goes_back;
        if may_have_crashed && parent.restarts == Restarts::NotRead {
            return Ruling::NeedsRestarts;
        }
        let may_be_cured = baseline.is_broken && (is_edited || notes.failed_in_earlier_slot);
        let passes_limit =
            if self.rules.is_automatic { baseline.goes_back || may_be_cured } else { parent.has_pending_edit() };
        if passes_limit { Ruling::PassesLimit(baseline) } else { Ruling::Queues(baseline, notes) }
    }

    /// True if the write is known not to be the revision's doing, such as one that creates a deleted child as it was.
    fn corrects_drift(&self, write: &ChildWrite) -> bool {
        match (write.alteration, self.own_notes().and_then(|notes| notes.children.get(&write.id))) {
            (Alteration::Repair, _) => true,
            (Alteration::Create, Some(Noted::Stored(hash))) => *hash == write.hash,
            (Alteration::Create | Alteration::Change, Some(Noted::Unchanged)) => !self.parent.has_pending_edit(),
            (Alteration::Change, Some(Noted::Stored(_))) | (Alteration::Create | Alteration::Change, None) => false,
        }
    }

    fn queue(&mut self, Baseline { rank, phase, trial, .. }: Baseline, notes: Notes, event: &RolloutEvent) -> Decision {
        let is_witness = trial.blame == Blame::Revision && self.parent.can_try_revision();
        let needs_restarts = self.rules.is_automatic && self.parent.restarts == Restarts::NotRead;
        match self.slots.request(self.census, self.key, rank, is_witness) {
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
            // The edit with which it was admitted has left it its Pods, and a further one may take them away.
            let has_slot = phase == RolloutPhase::Progressing && trial.blame != Blame::Withdrawn;
            trial.was_running |= self.rules.is_automatic && has_slot && self.parent.has_pods();
        }
        self.admit(phase, trial)
    }

    /// The trial of a parent that goes on in `phase` without a new slot.
    pub(super) fn continued_trial(&self, phase: RolloutPhase) -> Trial {
        if self.rules.is_automatic && matches!(self.position, Position::Reverting(_)) {
            return Trial { blame: Blame::Withdrawn, ..Trial::default() };
        }
        self.own_state().filter(|state| state.phase == phase).map(|state| state.notes.trial).unwrap_or_default()
    }

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
