//! Decides whether a parent's turn is over when a reconcile ends. The first row that applies decides.
//!
//! | The parent | [`TurnEnd`] | Its slot |
//! |---|---|---|
//! | has a child that is not ready, or its reconcile waits or has failed | `Unready` | is kept |
//! | had Pods, and has none | `LostPods` | is kept, and `Ready` says `RolloutStopped` |
//! | has relapsed, and has not been ready and free of crashes for long enough | `Recovering` | is kept |
//! | has applied every child | `Finished` | is freed, and the parent is complete |
//! | is paused, or skips a child | `Interrupted` | is freed, and the parent waits again |
//!
//! One kept slot is freed after all: that of a parent which is in doubt for the repair timeout, if the revision is proven.
//!
//! - A parent is *in doubt* if something other than the revision, such as an edit, may have broken it.
//! - The revision is *proven* once a parent that was healthy and untouched has run it for the repair timeout.
//! - A *sentinel* is a parent whose Pods are checked for restarts before others start. The first three that finish
//!   with a success become sentinels, and so does each that pauses in its slot.

use super::relapse::Recovery;
use super::{
    Blame, Case, Duration, Duty, Evidence, Notes, Pods, Role, RolloutDecision, RolloutEnding, RolloutPhase, Trial,
};
use super::{RolloutState, SENTINELS, Slot, UNKNOWN_REVISION};
use crate::readiness::Readiness;
use alloc::format;

/// A row of the module's table.
enum TurnEnd {
    Unready,
    LostPods,
    Recovering(Recovery),
    Finished,
    Interrupted,
}

impl Case<'_> {
    pub(super) fn end_in_turn(&self, phase: RolloutPhase, trial: Trial, ending: &RolloutEnding) -> RolloutDecision {
        let trial = self.trial_after(trial, ending);
        match self.turn_end(trial, ending) {
            TurnEnd::Unready => self.keep_slot(phase, trial, None),
            TurnEnd::LostPods => self.keep_slot_without_pods(phase, trial),
            TurnEnd::Recovering(Recovery::Running { crashed_at, left }) => {
                self.keep_slot(phase, Trial { crashed_at, ..trial }, Some(left))
            }
            TurnEnd::Recovering(Recovery::PodsUnread) => self.read_own_pods(),
            TurnEnd::Finished => self.complete(trial),
            TurnEnd::Interrupted => self.give_up_slot(ending),
        }
    }

    /// Adds what this reconcile has shown to `trial`.
    fn trial_after(&self, mut trial: Trial, ending: &RolloutEnding) -> Trial {
        if self.is_touched(ending) {
            trial.touch();
        }
        if ending.is_slot_unused() {
            trial.evidence = Evidence::Inconclusive;
        }
        trial.setback = trial.setback.after_reconcile(ending.is_failed());
        trial
    }

    fn turn_end(&self, trial: Trial, ending: &RolloutEnding) -> TurnEnd {
        let is_ready = match ending {
            // A parent that has changed nothing with its slot is done, even if it is not ready.
            RolloutEnding::Complete { .. } => ending.is_ready() || ending.is_slot_unused(),
            RolloutEnding::Paused => self.parent.are_children_ready() && !self.parent.lacks_workload(),
            RolloutEnding::Waiting | RolloutEnding::Failed => false,
        };
        let recovery = || if trial.setback.is_relapse() { self.recovery(trial) } else { None };

        if !is_ready {
            TurnEnd::Unready
        } else if self.has_lost_pods(trial, ending) {
            TurnEnd::LostPods
        } else if let Some(recovery) = recovery() {
            TurnEnd::Recovering(recovery)
        } else if ending.has_applied_all() {
            TurnEnd::Finished
        } else {
            TurnEnd::Interrupted
        }
    }

    /// True if it had Pods and has none, unless its user may have stopped them and the revision is proven.
    fn has_lost_pods(&self, trial: Trial, ending: &RolloutEnding) -> bool {
        // The cache may still have a workload that was just pruned.
        let has_pods = if ending.has_applied_all() { self.parent.has_applied_pods() } else { self.parent.has_pods() };
        let is_excused = || !trial.is_success() && self.census.is_proven();
        trial.pods == Pods::Required && !has_pods && !is_excused()
    }

    fn keep_slot_without_pods(&self, phase: RolloutPhase, trial: Trial) -> RolloutDecision {
        let command = self.rules.release_command(&self.parent.kubectl_name);
        let message = format!(
            "it has no Pods to show whether the revision works, so it keeps its slot; to release it: {command}"
        );
        let obstacle = Some(Readiness::in_progress("RolloutStopped", message));
        RolloutDecision { obstacle, ..self.keep_slot(phase, trial, Some(self.rules.recheck_interval())) }
    }

    /// Lets the turn go on, unless it ends a doubt. `recheck` is the delay after which the parent has to run again.
    fn keep_slot(&self, phase: RolloutPhase, trial: Trial, recheck: Option<Duration>) -> RolloutDecision {
        let is_in_doubt = phase == RolloutPhase::Progressing && trial.blame == Blame::InDoubt;
        if !is_in_doubt {
            return RolloutDecision { recheck, ..self.enter_without_edit(phase, trial) };
        }

        let time_left = self.timeout_left(self.parent.state_since());
        let is_overdue = time_left.is_none() && !self.position.needs_slot();
        if is_overdue && self.census.is_proven() {
            // The revision works for others, so the fault is the parent's own. An overdue parent with that blame holds
            // no slot, raises no alert, and does not go first in the next release.
            let trial = Trial { blame: Blame::Parent, slot: Slot::Regular, ..trial };
            return RolloutDecision { recheck, ..self.enter_without_edit(RolloutPhase::Repairing, trial) };
        }

        // No event marks the end of the timeout, or the proof.
        let recheck = recheck.or(time_left).or(Some(self.rules.repair_timeout()));
        RolloutDecision { recheck, ..self.enter_without_edit(phase, trial) }
    }

    /// Lets the parent wait again. Its children may be of any revision, so it has completed none.
    pub(super) fn give_up_slot(&self, ending: &RolloutEnding) -> RolloutDecision {
        let has_skipped = matches!(ending, RolloutEnding::Complete { has_skipped: true, .. });
        let Notes { children, fields, workloads, unready_since, .. } = self.waiting_notes(None);
        let mut notes = Notes { has_skipped, children, fields, workloads, unready_since, ..Notes::default() };

        let is_only_paused = self.is_paused_by_reconciler(ending) && !self.parent.is_held();
        let had_slot = self.state_for_this_revision().is_some() && !self.parent.is_released_for(self.rules.revision());
        if is_only_paused && had_slot {
            notes.trial = self.stored_notes.trial.paused_after_turn();
        }
        let state = self.state_in(self.parent.waiting_phase(), notes);
        self.store(RolloutState { completed: UNKNOWN_REVISION.into(), ..state })
    }

    fn complete(&self, trial: Trial) -> RolloutDecision {
        // Pods say nothing about the revision if all of them belong to workloads that it has not applied.
        let has_only_other_pods = self.parent.has_pods() && !self.parent.has_applied_pods();
        let has_tried_revision = self.parent.can_try_revision() && !has_only_other_pods;
        let result = if trial.is_success() && has_tried_revision {
            let needs_sentinel = self.census.count(Role::Sentinel) < SENTINELS;
            trial.succeeded(if needs_sentinel { Duty::Sentinel } else { Duty::None })
        } else {
            trial.completed_without_proof()
        };
        self.enter(RolloutPhase::Complete, result.into())
    }
}
