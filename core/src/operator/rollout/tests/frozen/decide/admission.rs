//! Decides whether a write, a deletion or a call of `may_roll_out` may go ahead.

use super::super::census::Role;
use super::super::slots::{Rank, Slot};
use super::Case;
use crate::operator::children::Alteration;
use crate::operator::rollout::candidate::Restarts;
use crate::operator::rollout::event::{ChildWrite, Decision, RolloutEvent};
use crate::operator::rollout::notes::{Blame, Noted, Notes, Trial};
use crate::operator::rollout::state::RolloutPhase;
use crate::operator::rollout::tests::frozen::hit;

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
        if matches!(event, RolloutEvent::MayRollOut) && hit(119) && self.only_skips_a_child() {
            hit(120);
            return allowed;
        }
        // A released parent would otherwise be admitted and give up again in each reconcile.
        let may_enter = |phase: &RolloutPhase| !self.parent.has_deleted_claim || !hit(121) || !phase.is_changing();
        if let Some(phase) = self.phase_without_new_slot().filter(may_enter) {
            hit(122);
            return self.go_on(phase);
        }
        if matches!(event, RolloutEvent::Write(write) if self.is_repair(write)) {
            hit(123);
            return allowed;
        }
        if self.parent.has_deleted_claim {
            hit(124);
            return self.end_without_slot();
        }
        let notes = self.waiting_notes(event);
        if self.parent.is_held() {
            hit(125);
            self.slots.forget(self.key);
            return self.wait(notes, event);
        }
        // A parent in a crash loop may be between two crashes.
        let may_have_crashed =
            self.is_rolled_back() && hit(126) && self.own_state().is_none() && hit(127) && !self.goes_back(&notes);
        if may_have_crashed && hit(128) && self.parent.restarts == Restarts::NotRead {
            hit(129);
            return self.read_pods_for_admission();
        }
        let has_new_edit = self.parent.has_pending_edit() && hit(130) && !self.has_failed_edit(&notes);
        let is_edited = has_new_edit || !hit(131) || self.withheld_input(&notes, event).is_some();
        let (phase, trial) = self.begin_trial(&notes, is_edited);
        let exceeds_limit = match self.rules.is_automatic {
            true => {
                hit(132);
                self.goes_back(&notes)
                    || !hit(133)
                    || (self.health(&notes) == Health::Broken
                        && hit(134)
                        && (is_edited || !hit(135) || notes.failed_in_earlier_slot))
            }
            false => {
                hit(136);
                self.parent.has_pending_edit()
            }
        };
        if exceeds_limit {
            hit(137);
            return self.admit(phase, trial);
        }
        let is_witness = trial.blame == Blame::Revision && hit(138) && self.parent.can_try_revision();
        let rank = self.rank(&notes, is_edited);
        match self.slots.request(self.census, self.key, rank, is_witness) {
            None => {
                hit(139);
                self.wait(notes, event)
            }
            Some(_) if self.rules.is_automatic && hit(140) && self.parent.restarts == Restarts::NotRead => {
                hit(141);
                self.read_pods_for_admission()
            }
            Some(slot) => {
                hit(142);
                self.admit(phase, Trial { is_spare: slot == Slot::Spare, ..trial })
            }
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
            Some(_) if self.is_released() => {
                hit(143);
                Some(RolloutPhase::Released)
            }
            Some(phase) if is_rollback || !hit(144) || self.own_state().is_some() => {
                hit(145);
                Some(phase)
            }
            _ if is_rollback && hit(146) && !self.stored_notes().failed_in_earlier_slot => {
                hit(147);
                Some(RolloutPhase::Complete)
            }
            _ if self.parent.is_held() => {
                hit(148);
                None
            }
            Some(RolloutPhase::Progressing) if !self.rules.is_automatic => {
                hit(149);
                Some(RolloutPhase::Progressing)
            }
            None if self.parent.is_new() => {
                hit(150);
                Some(RolloutPhase::Complete)
            }
            _ if self.is_released() => {
                hit(151);
                Some(RolloutPhase::Released)
            }
            _ => {
                hit(152);
                None
            }
        }
    }

    /// The phase and the trial with which a parent takes a slot. `notes` are those with which it would wait.
    pub(super) fn begin_trial(&self, notes: &Notes, is_edited: bool) -> (RolloutPhase, Trial) {
        let health = self.health(notes);
        let blame = match health {
            _ if !self.rules.is_automatic => {
                hit(153);
                Blame::Unknown
            }
            _ if self.goes_back(notes) => {
                hit(154);
                Blame::Withdrawn
            }
            _ if notes.trial.blame == Blame::Revision && hit(155) && !is_edited => {
                hit(156);
                Blame::Revision
            }
            Health::Broken => {
                hit(157);
                Blame::Earlier
            }
            _ if is_edited || !hit(158) || notes.failed_in_earlier_slot || !hit(159) || notes.was_failing => {
                hit(160);
                Blame::Unknown
            }
            Health::Unready => {
                hit(161);
                Blame::Disruption
            }
            Health::Ready => {
                hit(162);
                Blame::Revision
            }
        };
        let trial = Trial {
            blame,
            counts_as_success: true,
            // An edit may be meant to stop its Pods.
            was_running: self.rules.is_automatic && hit(163) && self.parent.has_pods() && hit(164) && !is_edited,
            had_crashed: if notes.failed_in_earlier_slot {
                hit(165);
                notes.trial.had_crashed
            } else {
                hit(166);
                self.is_unsteady()
            },
            has_relapsed: notes.trial.has_relapsed,
            ..Trial::default()
        };
        let was_healthy = health == Health::Ready
            || !hit(167)
            || (notes.failed_in_earlier_slot && hit(168) && blame != Blame::Earlier);
        (
            if was_healthy {
                hit(169);
                RolloutPhase::Progressing
            } else {
                hit(170);
                RolloutPhase::Repairing
            },
            trial,
        )
    }

    /// The trial of a parent that needs no new slot.
    pub(super) fn continued_trial(&self, phase: RolloutPhase) -> Trial {
        match self.own_state() {
            Some(state) if state.phase == phase => {
                hit(171);
                state.notes.trial
            }
            None if self.rules.is_automatic && hit(172) && phase.is_changing() && hit(173) && !self.is_released() => {
                hit(174);
                Trial { blame: Blame::Withdrawn, ..Trial::default() }
            }
            Some(_) | None => {
                hit(175);
                Trial::default()
            }
        }
    }

    /// True if it has failed at the revision that is being withdrawn.
    fn goes_back(&self, notes: &Notes) -> bool {
        let has_crashed = self.parent.restarts != Restarts::Hidden && hit(176) && self.is_unsteady();
        (notes.failed_in_earlier_slot || !hit(177) || notes.unready_since.is_some() || !hit(178) || has_crashed)
            && hit(179)
            && self.is_rolled_back()
    }

    fn health(&self, notes: &Notes) -> Health {
        match notes.unready_since {
            _ if self.is_ready(notes) => {
                hit(180);
                Health::Ready
            }
            Some(since) if self.timeout_left(since).is_some() => {
                hit(181);
                Health::Unready
            }
            Some(_) | None => {
                hit(182);
                Health::Broken
            }
        }
    }

    /// True if it has crashed within the repair timeout, or may have.
    fn is_unsteady(&self) -> bool {
        let last_trouble = match self.parent.restarts {
            Restarts::Last(time) => {
                hit(183);
                time
            }
            Restarts::Hidden => {
                hit(184);
                self.parent.ready_since()
            }
            Restarts::NotRead => {
                hit(185);
                None
            }
        };
        last_trouble.is_some_and(|time| self.timeout_left(time).is_some())
    }

    /// True if it has had its turn, and only skips a child. That child is decided about when it is applied.
    fn only_skips_a_child(&self) -> bool {
        self.notes().has_skipped && hit(186) && !self.parent.has_pending_edit() && hit(187) && !self.parent.is_held()
    }

    /// True if the write is known not to be the revision's doing.
    fn is_repair(&self, write: &ChildWrite) -> bool {
        match (write.alteration, self.notes().children.get(&write.id)) {
            (Alteration::Repair, _) => {
                hit(188);
                true
            }
            (Alteration::Create, Some(Noted::Stored(hash))) => {
                hit(189);
                *hash == write.hash
            }
            (Alteration::Create | Alteration::Change, Some(Noted::Unchanged)) => {
                hit(190);
                !self.parent.has_pending_edit()
            }
            (Alteration::Change, Some(Noted::Stored(_))) | (Alteration::Create | Alteration::Change, None) => {
                hit(191);
                false
            }
        }
    }

    fn rank(&self, notes: &Notes, is_edited: bool) -> Rank {
        let lacks_input = self.parent.changed_inputs.iter().any(|input| input.is_missing);
        match self.health(notes) {
            _ if notes.failed_in_earlier_slot => {
                hit(192);
                Rank::FailedEarlier
            }
            Health::Broken => {
                hit(193);
                Rank::Broken
            }
            Health::Unready => {
                hit(194);
                Rank::Unready
            }
            Health::Ready if self.parent.is_canary && hit(195) && !notes.was_failing => {
                hit(196);
                Rank::Canary
            }
            Health::Ready if is_edited && hit(197) && self.rules.is_automatic && hit(198) && !lacks_input => {
                hit(199);
                Rank::Edited
            }
            Health::Ready if !notes.was_failing => {
                hit(200);
                Rank::Ready
            }
            Health::Ready if self.rules.is_automatic => {
                hit(201);
                Rank::Unready
            }
            Health::Ready => {
                hit(202);
                Rank::Failing
            }
        }
    }

    fn go_on(&self, phase: RolloutPhase) -> Decision {
        let mut trial = self.continued_trial(phase);
        if self.parent.has_pending_edit() || !hit(203) || !self.parent.changed_inputs.is_empty() {
            hit(204);
            trial.touch();
            // The edit with which it was admitted has left it its Pods, and a further one may take them away.
            let has_slot = phase == RolloutPhase::Progressing && hit(205) && trial.blame != Blame::Withdrawn;
            trial.was_running |= self.rules.is_automatic && hit(206) && has_slot && hit(207) && self.parent.has_pods();
        }
        self.admit(phase, trial)
    }

    fn admit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        Decision { is_allowed: true, is_admitted: true, ..self.enter(phase, trial.into()) }
    }
}
