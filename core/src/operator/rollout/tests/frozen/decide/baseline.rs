//! [`Baseline`]: how a parent is before its turn. That decides its place in the queue, and how a failure is judged.

use super::{Blame, Case, Notes, Rank, Restarts, RolloutPhase, Trial};

pub(super) struct Baseline {
    /// It has failed at the revision that is being withdrawn.
    pub(super) goes_back: bool,
    pub(super) is_broken: bool,
    pub(super) rank: Rank,
    /// The phase and the trial with which its turn would begin.
    pub(super) phase: RolloutPhase,
    pub(super) trial: Trial,
}

#[derive(Clone, Copy, PartialEq)]
enum Health {
    Ready,
    Unready,
    /// Its children have been unready for the repair timeout, or since an unknown time, as the older form notes none.
    Broken,
}

impl Case<'_> {
    /// `notes` are those with which it would wait. It `is_edited` if its turn would also apply a changed spec or input.
    pub(super) fn baseline(&self, notes: &Notes, is_edited: bool) -> Baseline {
        let parent = self.parent;
        let is_recent = |time: Option<u64>| time.is_some_and(|time| self.timeout_left(time).is_some());
        let health = match self.was_ready_before_revision(notes) {
            true => Health::Ready,
            false if is_recent(notes.unready_since) => Health::Unready,
            false => Health::Broken,
        };
        let has_crashed = matches!(parent.restarts, Restarts::Last(time) if is_recent(time));
        let may_have_crashed = has_crashed || (parent.restarts == Restarts::Hidden && is_recent(parent.ready_since()));
        let failed_earlier = notes.failed_in_earlier_slot;
        let goes_back = (failed_earlier || notes.unready_since.is_some() || has_crashed) && self.is_rollback();

        let blame = match health {
            _ if !self.rules.is_automatic => Blame::Unknown,
            _ if goes_back => Blame::Withdrawn,
            // It was healthy until an earlier revision reached it, so this one has to cure it.
            // `waiting_notes` clears the trial unless the parent has failed in an earlier slot.
            _ if notes.trial.blame == Blame::Revision && !is_edited => Blame::Revision,
            Health::Broken => Blame::Earlier,
            Health::Ready | Health::Unready if is_edited || failed_earlier || notes.was_failing => Blame::Unknown,
            Health::Unready => Blame::Disruption,
            Health::Ready => Blame::Revision,
        };
        let trial = Trial {
            blame,
            counts_as_success: true,
            // An edit may be meant to stop its Pods.
            was_running: self.rules.is_automatic && parent.has_pods() && !is_edited,
            had_crashed: if failed_earlier { notes.trial.had_crashed } else { may_have_crashed },
            has_relapsed: notes.trial.has_relapsed,
            ..Trial::default()
        };
        let was_healthy = health == Health::Ready || (failed_earlier && blame != Blame::Earlier);
        let phase = if was_healthy { RolloutPhase::Progressing } else { RolloutPhase::Repairing };
        let rank = if failed_earlier { Rank::FailedEarlier } else { self.rank(health, notes, is_edited) };
        Baseline { goes_back, is_broken: health == Health::Broken, rank, phase, trial }
    }

    fn rank(&self, health: Health, notes: &Notes, is_edited: bool) -> Rank {
        let lacks_input = self.parent.changed_inputs.iter().any(|input| input.is_missing);
        match health {
            Health::Ready if self.parent.is_canary && !notes.was_failing => Rank::Canary,
            Health::Ready if is_edited && self.rules.is_automatic && !lacks_input => Rank::Edited,
            Health::Ready if !notes.was_failing => Rank::Ready,
            Health::Ready if !self.rules.is_automatic => Rank::Failing,
            Health::Ready | Health::Unready => Rank::Unready,
            Health::Broken => Rank::Broken,
        }
    }
}
