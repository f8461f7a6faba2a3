//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead.

use super::Case;
use crate::operator::children::Alteration;
use crate::operator::rollout::candidate::Restarts;
use crate::operator::rollout::census::Role;
use crate::operator::rollout::event::{ChildWrite, Decision, RolloutEvent};
use crate::operator::rollout::notes::{Blame, Noted, Notes, Trial};
use crate::operator::rollout::slots::{Rank, Slot};
use crate::operator::rollout::state::RolloutPhase;

/// How many of the first parents to succeed are sentinels.
pub(super) const SENTINELS: usize = 3;

/// The children of a parent before its turn.
#[derive(Clone, Copy, PartialEq)]
enum Health {
    Ready,
    Unready,
    /// They have been unready for the repair timeout. In the older form, any time serves.
    Broken,
}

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
        if self.parent.is_held() {
            self.slots.forget(self.key);
            return self.wait(notes, event);
        }
        // A parent in a crash loop may be between two crashes.
        let may_have_crashed = self.is_rolled_back() && self.own_state().is_none() && !self.goes_back(&notes);
        if may_have_crashed && self.parent.restarts == Restarts::NotRead {
            return self.read_pods_for_admission();
        }
        let has_new_edit = self.parent.has_pending_edit() && !self.has_failed_edit(&notes);
        let is_edited = has_new_edit || self.withheld_input(&notes, event).is_some();
        let (phase, trial) = self.begin_trial(&notes, is_edited);
        let exceeds_limit = match self.rules.is_automatic {
            true => {
                self.goes_back(&notes)
                    || (self.health(&notes) == Health::Broken && (is_edited || notes.failed_in_earlier_slot))
            }
            false => self.parent.has_pending_edit(),
        };
        if exceeds_limit {
            return self.admit(phase, trial);
        }
        let is_witness = trial.blame == Blame::Revision && self.parent.can_try_revision();
        let rank = self.rank(&notes, is_edited);
        match self.slots.request(self.census, self.key, rank, is_witness) {
            None => self.wait(notes, event),
            Some(_) if self.rules.is_automatic && self.parent.restarts == Restarts::NotRead => {
                self.read_pods_for_admission()
            }
            Some(slot) => self.admit(phase, Trial { is_spare: slot == Slot::Spare, ..trial }),
        }
    }

    fn read_pods_for_admission(&self) -> Decision {
        let sentinels = self.census.keys(Role::Sentinel).into_iter().take(SENTINELS);
        Decision { read_pods_of: sentinels.chain([self.key.clone()]).collect(), ..Decision::default() }
    }

    /// The phase in which the parent goes ahead, if it needs no slot or has one.
    pub(super) fn phase_without_new_slot(&self) -> Option<RolloutPhase> {
        let is_rollback = self.parent.completed() == Some(self.rules.revision());
        match self.changing() {
            Some(_) if self.is_released() => Some(RolloutPhase::Released),
            Some(phase) if is_rollback || self.own_state().is_some() => Some(phase),
            _ if is_rollback && !self.stored_notes().failed_in_earlier_slot => Some(RolloutPhase::Complete),
            _ if self.parent.is_held() => None,
            Some(RolloutPhase::Progressing) if !self.rules.is_automatic => Some(RolloutPhase::Progressing),
            None if self.parent.is_new() => Some(RolloutPhase::Complete),
            _ if self.is_released() => Some(RolloutPhase::Released),
            _ => None,
        }
    }

    /// The phase and the trial with which a parent takes a slot. `notes` are those with which it would wait.
    pub(super) fn begin_trial(&self, notes: &Notes, is_edited: bool) -> (RolloutPhase, Trial) {
        let health = self.health(notes);
        let blame = match health {
            _ if !self.rules.is_automatic => Blame::Unknown,
            _ if self.goes_back(notes) => Blame::Withdrawn,
            _ if notes.trial.blame == Blame::Revision && !is_edited => Blame::Revision,
            Health::Broken => Blame::Earlier,
            _ if is_edited || notes.failed_in_earlier_slot || notes.was_failing => Blame::Unknown,
            Health::Unready => Blame::Disruption,
            Health::Ready => Blame::Revision,
        };
        let trial = Trial {
            blame,
            counts_as_success: true,
            // An edit may be meant to stop its Pods.
            was_running: self.rules.is_automatic && self.parent.has_pods() && !is_edited,
            had_crashed: if notes.failed_in_earlier_slot { notes.trial.had_crashed } else { self.is_unsteady() },
            has_relapsed: notes.trial.has_relapsed,
            ..Trial::default()
        };
        let was_healthy = health == Health::Ready || (notes.failed_in_earlier_slot && blame != Blame::Earlier);
        (if was_healthy { RolloutPhase::Progressing } else { RolloutPhase::Repairing }, trial)
    }

    /// The trial of a parent that needs no new slot.
    pub(super) fn continued_trial(&self, phase: RolloutPhase) -> Trial {
        match self.own_state() {
            Some(state) if state.phase == phase => state.notes.trial,
            None if self.rules.is_automatic && phase.is_changing() && !self.is_released() => {
                Trial { blame: Blame::Withdrawn, ..Trial::default() }
            }
            Some(_) | None => Trial::default(),
        }
    }

    /// True if it has failed at the revision that is being withdrawn.
    fn goes_back(&self, notes: &Notes) -> bool {
        let has_crashed = self.parent.restarts != Restarts::Hidden && self.is_unsteady();
        (notes.failed_in_earlier_slot || notes.unready_since.is_some() || has_crashed) && self.is_rolled_back()
    }

    fn health(&self, notes: &Notes) -> Health {
        match notes.unready_since {
            _ if self.is_ready(notes) => Health::Ready,
            Some(since) if self.timeout_left(since).is_some() => Health::Unready,
            Some(_) | None => Health::Broken,
        }
    }

    /// True if it has crashed within the repair timeout, or may have.
    fn is_unsteady(&self) -> bool {
        let last_trouble = match self.parent.restarts {
            Restarts::Last(time) => time,
            Restarts::Hidden => self.parent.ready_since(),
            Restarts::NotRead => None,
        };
        last_trouble.is_some_and(|time| self.timeout_left(time).is_some())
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

    fn rank(&self, notes: &Notes, is_edited: bool) -> Rank {
        let lacks_input = self.parent.changed_inputs.iter().any(|input| input.is_missing);
        match self.health(notes) {
            _ if notes.failed_in_earlier_slot => Rank::FailedEarlier,
            Health::Broken => Rank::Broken,
            Health::Unready => Rank::Unready,
            Health::Ready if self.parent.is_canary && !notes.was_failing => Rank::Canary,
            Health::Ready if is_edited && self.rules.is_automatic && !lacks_input => Rank::Edited,
            Health::Ready if !notes.was_failing => Rank::Ready,
            Health::Ready if self.rules.is_automatic => Rank::Unready,
            Health::Ready => Rank::Failing,
        }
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

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
