//! [`Baseline`]: how a parent is before its turn. That decides its [`Rank`], which is its place in the queue for a
//! slot, and the [`Blame`], which is the cause to assume if it is not ready after its children have changed.

use super::{Blame, Case, Notes, Rank, Restarts, RolloutPhase, Trial};

pub(super) struct Baseline {
    pub(super) health: Health,
    /// The operator is rolled back, and the parent is unready or has crashed at the revision that it leaves.
    pub(super) failed_at_withdrawn_revision: bool,
    pub(super) rank: Rank,
    /// The phase and the trial with which its turn would begin.
    pub(super) phase: RolloutPhase,
    pub(super) trial: Trial,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Health {
    Ready,
    BrieflyUnready,
    /// For the repair timeout, or since an unknown time.
    LongUnready,
}

impl Case<'_> {
    /// `notes` describe the parent so far. If it has failed in an earlier slot, they have the trial of that slot, and
    /// else a blank one. It `is_edited` if its turn would also apply a changed spec or input.
    pub(super) fn baseline(&self, notes: &Notes, is_edited: bool) -> Baseline {
        let is_recent = |time: Option<u64>| time.is_some_and(|time| self.timeout_left(time).is_some());
        let health = match self.was_ready_before_revision(notes) {
            true => Health::Ready,
            false if is_recent(notes.unready_since) => Health::BrieflyUnready,
            false => Health::LongUnready,
        };
        let has_crashed = matches!(self.parent.restarts, Restarts::Last(time) if is_recent(time));
        let has_failed = notes.failed_in_earlier_slot || notes.unready_since.is_some() || has_crashed;
        let failed_at_withdrawn_revision = has_failed && self.is_rollback();

        let blame =
            if failed_at_withdrawn_revision { Blame::WithdrawnRevision } else { blame(health, notes, is_edited) };
        let phase = match health {
            Health::Ready => RolloutPhase::Progressing,
            // It was `Progressing` when it failed, and stays so unless the fault counts as its own.
            _ if notes.failed_in_earlier_slot && blame != Blame::Parent => RolloutPhase::Progressing,
            Health::BrieflyUnready | Health::LongUnready => RolloutPhase::Repairing,
        };

        // Without its Pods, the only sign of a crash is that it has become ready a short time ago.
        let seems_crashed = self.parent.restarts == Restarts::Unreadable && is_recent(self.parent.ready_since());
        let earlier_trial = notes.trial;
        let crashed_before_turn =
            if notes.failed_in_earlier_slot { earlier_trial.crashed_before_turn } else { has_crashed || seems_crashed };
        let trial = Trial {
            blame,
            counts_as_success: true,
            // An edit may be meant to stop its Pods.
            had_pods: self.parent.has_pods() && !is_edited,
            crashed_before_turn,
            failed_after_success: earlier_trial.failed_after_success,
            ..Trial::default()
        };
        Baseline { health, failed_at_withdrawn_revision, rank: self.rank(health, notes, is_edited), phase, trial }
    }

    fn rank(&self, health: Health, notes: &Notes, is_edited: bool) -> Rank {
        let lacks_input = self.parent.changed_inputs.iter().any(|input| input.is_missing);
        match health {
            _ if notes.failed_in_earlier_slot => Rank::FailedEarlier,
            Health::Ready if self.parent.is_canary && !notes.was_failing => Rank::Canary,
            Health::Ready if is_edited && !lacks_input => Rank::Edited,
            Health::Ready if !notes.was_failing => Rank::Ready,
            Health::Ready | Health::BrieflyUnready => Rank::Unready,
            Health::LongUnready => Rank::Broken,
        }
    }
}

fn blame(health: Health, notes: &Notes, is_edited: bool) -> Blame {
    let blame_in_earlier_slot = notes.failed_in_earlier_slot.then_some(notes.trial.blame);
    match health {
        _ if blame_in_earlier_slot == Some(Blame::Revision) && !is_edited => Blame::Revision,
        Health::LongUnready => Blame::Parent,
        _ if is_edited || notes.failed_in_earlier_slot || notes.was_failing => Blame::InDoubt,
        Health::BrieflyUnready => Blame::Disruption,
        Health::Ready => Blame::Revision,
    }
}
