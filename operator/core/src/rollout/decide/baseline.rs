//! [`Baseline`]: how a parent is before its turn, and what follows from that.
//!
//! Its [`Rank`] is its place in the queue for a slot. The first row that applies decides:
//!
//! | The parent | Rank |
//! |---|---|
//! | has failed in a slot of an earlier revision, and not recovered | `FailedEarlier` |
//! | is a ready canary whose reconciles work | `Canary` |
//! | is ready and edited, and lacks no input | `Edited` |
//! | is ready, and its reconciles work | `Ready` |
//! | is ready with failing reconciles, or is briefly unready | `Unready` |
//! | is long unready | `Broken` |
//!
//! The [`Blame`] is the cause to assume if it is not ready after its children have changed. It is *in doubt* if the
//! cause may as well be the parent as the revision. Again the first row decides:
//!
//! | The parent | Blame |
//! |---|---|
//! | has failed at a revision that is being rolled back | `WithdrawnRevision` |
//! | was broken by an earlier revision, and is not edited | `Revision` |
//! | is long unready | `Parent` |
//! | is edited, has failed in an earlier slot, or has failing reconciles | `InDoubt` |
//! | is briefly unready | `Disruption` |
//! | is ready | `Revision` |
//!
//! *Edited* means that its turn would also apply a changed spec or input.

use super::{Blame, Case, History, Notes, Pods, Rank, Restarts, RolloutPhase, Trial};

pub(super) struct Baseline {
    pub(super) health: Health,
    /// The operator is rolled back, and the parent is unready or has crashed at the revision that it leaves.
    pub(super) failed_at_withdrawn_revision: bool,
    pub(super) rank: Rank,
    /// The phase and the trial with which its turn would begin.
    pub(super) phase: RolloutPhase,
    pub(super) trial: Trial,
}

/// The state of a parent's children, apart from what this revision has done to them.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Health {
    Ready,
    BrieflyUnready,
    /// For the repair timeout, or since an unknown time.
    LongUnready,
}

impl Case<'_> {
    /// `notes` describe the parent so far. If it has failed in an earlier slot, they have the
    /// [inherited](Trial::inherited) trial of that slot, and else a blank one.
    pub(super) fn baseline(&self, notes: &Notes, is_edited: bool) -> Baseline {
        let health = self.health(notes);
        let has_failed = notes.failed_in_earlier_slot || notes.unready_since.is_some() || self.has_crashed();
        let failed_at_withdrawn_revision = has_failed && self.is_rollback();
        let blame =
            if failed_at_withdrawn_revision { Blame::WithdrawnRevision } else { blame(health, notes, is_edited) };

        // An edit may be meant to stop its Pods.
        let pods = Pods::required_if(self.parent.has_pods() && !is_edited);
        let mut trial = Trial::begin(blame, pods, self.history(notes));
        trial.setback = notes.trial.setback.without_failure();

        let rank = self.rank(health, notes, is_edited);
        Baseline { health, failed_at_withdrawn_revision, rank, phase: first_phase(health, notes, blame), trial }
    }

    fn health(&self, notes: &Notes) -> Health {
        if self.was_ready_before_revision(notes) {
            Health::Ready
        } else if self.is_recent(notes.unready_since) {
            Health::BrieflyUnready
        } else {
            Health::LongUnready
        }
    }

    /// The crashes of a parent that has failed in an earlier slot may come from that slot, so its older history counts.
    fn history(&self, notes: &Notes) -> History {
        // Without its Pods, the only sign of a crash is that it has become ready a short time ago.
        let seems_crashed = self.parent.restarts == Restarts::Unreadable && self.is_recent(self.parent.ready_since());
        if notes.failed_in_earlier_slot {
            notes.trial.history
        } else if self.has_crashed() || seems_crashed {
            History::Crashed
        } else {
            History::Steady
        }
    }

    /// The module's first table.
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

    /// True if its Pods show that a container has ended within the repair timeout.
    fn has_crashed(&self) -> bool {
        matches!(self.parent.restarts, Restarts::Last(time) if self.is_recent(time))
    }

    /// True for a Unix time within the last repair timeout.
    fn is_recent(&self, time: Option<u64>) -> bool {
        time.is_some_and(|time| self.timeout_left(time).is_some())
    }
}

/// The module's second table, from its second row on.
fn blame(health: Health, notes: &Notes, is_edited: bool) -> Blame {
    let was_broken_by_revision = notes.failed_in_earlier_slot && notes.trial.blame == Blame::Revision;
    match health {
        _ if was_broken_by_revision && !is_edited => Blame::Revision,
        Health::LongUnready => Blame::Parent,
        _ if is_edited || notes.failed_in_earlier_slot || notes.was_failing => Blame::InDoubt,
        Health::BrieflyUnready => Blame::Disruption,
        Health::Ready => Blame::Revision,
    }
}

/// An unready parent is `Repairing`. But one that was `Progressing` when it failed stays so, unless the fault counts
/// as its own.
fn first_phase(health: Health, notes: &Notes, blame: Blame) -> RolloutPhase {
    let stays_progressing = notes.failed_in_earlier_slot && blame != Blame::Parent;
    if health == Health::Ready || stays_progressing { RolloutPhase::Progressing } else { RolloutPhase::Repairing }
}
