//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead. The table has every way to get a slot.
//! The first row that applies decides, and *at once* means even if no slot is free.
//!
//! - A *sentinel* is one of the first three parents to succeed, or one that has paused in its turn. Its Pods are
//!   checked for restarts before others start, because a crash need not make a parent unready for long.
//! - The revision is *proven* once a parent that was healthy and untouched has run it for the repair timeout.
//! - A holder of a slot is *in doubt* if something other than the revision, such as an edit, may have broken it.
//! - A holder is *overdue* once it has had its slot for the repair timeout.
//!
//! | The parent | Its call | Its slot |
//! |---|---|---|
//! | skips a child after its turn, is neither held nor edited, and calls `may_roll_out` or prunes configuration | goes ahead | needs none |
//! | is at this revision, or is new and not held | goes ahead | needs none |
//! | is released or in a turn that [goes on](Position), and has no deleted PVC | goes ahead | needs no new one |
//! | corrects drift, which is not the revision's doing | goes ahead | needs none |
//! | has a PVC that is being deleted | is refused | is given up |
//! | is held by an administrator | waits | none, and no place in the queue |
//! | meets a rollback, seems healthy, and has no state of this revision yet | is decided after its Pods are read | |
//! | has failed at the revision that is rolled back | goes ahead | at once |
//! | has been unready for the repair timeout, and is edited or has failed in an earlier slot | goes ahead | at once |
//! | has reserved a slot that the cache does not show yet | goes ahead ¹ | that one |
//! | asks while a new leader has unseen parents, or a sentinel's crash is not stored yet | waits | none yet |
//! | is next by [`Rank`](super::Rank) for a free slot, and need not wait for a canary | goes ahead ¹ | that one |
//! | is the first that could prove the revision; all holders are overdue and in doubt | goes ahead ¹ | the spare ² |
//! | makes any other call | waits | none yet |
//! | has completed this revision and been ready, and fails untouched while others wait | none ³ | at once |
//! | is a sentinel that has crashed, or is paused and unready before the revision is proven | none ³ | at once |
//! | has failed in an earlier slot or resumes its turn, needs no change, and is not ready | none ³ | at once |
//!
//! 1. Its Pods and those of the [sentinels](Role::Sentinel) are checked for crashes first.
//! 2. One beyond a limit above 0, at most once in a repair timeout. `slots/capacity.rs` counts the slots and holders.
//! 3. The end of its reconcile takes the slot, in `relapse.rs` or `ending.rs`.

use super::baseline::{Baseline, Health};
use super::{Blame, Case, ChildWrite, NotedChild, Notes, Position, Restarts, Role, RolloutDecision};
use super::{Pods, RolloutEvent, RolloutPhase, SENTINELS, Trial};
use crate::children::Alteration;

impl Case<'_> {
    pub(super) fn call(&mut self, event: &RolloutEvent) -> RolloutDecision {
        let parent = self.parent;
        let write = if let RolloutEvent::Write(write) = event { Some(write) } else { None };
        // A parent that has given up its slot only because it skips a child has had its turn, so `may_roll_out` takes
        // no new one. Nor does the configuration that its turn has left for a Pod. A later write of that child has to
        // ask for one.
        let has_skipped = self.state_for_this_revision().is_some_and(|state| state.notes.has_skipped);
        let only_skips = has_skipped && !parent.has_pending_edit() && !parent.is_held();
        // No turn goes on with a deleted PVC, because it would be given up again at the end of each reconcile.
        let may_go_on = |phase: &RolloutPhase| !(phase.is_changing() && parent.has_deleted_claim);

        if only_skips && matches!(event, RolloutEvent::MayRollOut | RolloutEvent::PruneConfiguration) {
            RolloutDecision { is_allowed: true, ..RolloutDecision::default() }
        } else if let Some(phase) = self.position.phase_without_new_slot().filter(may_go_on) {
            self.go_on(phase)
        } else if write.is_some_and(|write| self.corrects_drift(write)) {
            RolloutDecision { is_allowed: true, ..RolloutDecision::default() }
        } else if parent.has_deleted_claim {
            self.stop_for_deleted_pvc()
        } else if parent.is_held() {
            self.slots.forget(self.key);
            self.wait(self.waiting_notes(write), event)
        } else {
            self.request_slot(self.waiting_notes(write), event)
        }
    }

    /// The rows from "meets a rollback" to "makes any other call".
    fn request_slot(&mut self, notes: Notes, event: &RolloutEvent) -> RolloutDecision {
        let is_edited = self.has_untried_edit(&notes) || self.withheld_input(&notes, event).is_some();
        let Baseline { health, failed_at_withdrawn_revision, rank, phase, trial } = self.baseline(&notes, is_edited);
        let are_pods_unread = self.parent.restarts == Restarts::NotRead;

        let meets_rollback = self.is_rollback() && self.state_for_this_revision().is_none();
        if meets_rollback && !failed_at_withdrawn_revision && are_pods_unread {
            return self.read_pods_for_admission();
        }

        let may_be_cured = health == Health::LongUnready && (is_edited || notes.failed_in_earlier_slot);
        if failed_at_withdrawn_revision || may_be_cured {
            return self.admit(phase, trial);
        }

        let may_take_spare = trial.blame == Blame::Revision && self.parent.can_try_revision();
        match self.slots.request(self.census, self.key, rank, may_take_spare) {
            None => self.wait(notes, event),
            Some(_) if are_pods_unread => self.read_pods_for_admission(),
            Some(slot) => self.admit(phase, Trial { slot, ..trial }),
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

    fn read_pods_for_admission(&self) -> RolloutDecision {
        let sentinels = self.census.keys(Role::Sentinel).into_iter().take(SENTINELS);
        RolloutDecision { read_pods_of: sentinels.chain([self.key.clone()]).collect(), ..RolloutDecision::default() }
    }

    fn go_on(&self, phase: RolloutPhase) -> RolloutDecision {
        let mut trial = self.continued_trial(phase);
        if self.parent.has_pending_edit() || !self.parent.changed_inputs.is_empty() {
            trial.touch();
            // An edit that stops its Pods must not pass for a success. The parent then keeps its slot.
            let is_upgrading = phase == RolloutPhase::Progressing && trial.blame != Blame::WithdrawnRevision;
            if is_upgrading && self.parent.has_pods() {
                trial.pods = Pods::Required;
            }
        }
        self.admit(phase, trial)
    }

    /// The trial of a parent that goes on in `phase` without a new slot.
    pub(super) fn continued_trial(&self, phase: RolloutPhase) -> Trial {
        if matches!(self.position, Position::Reverting(_)) {
            return Trial::going_back();
        }
        if self.parent.phase() == Some(phase) { self.trial_of_this_revision() } else { Trial::default() }
    }

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> RolloutDecision {
        RolloutDecision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
