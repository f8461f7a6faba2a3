//! Decides whether a parent's turn is over when a reconcile ends. It is once the children are ready, the Pods run, and
//! any relapse is past. The parent then completes, or gives up its slot if it is paused or skips a child.

use super::{Blame, Case, Decision, Duration, Notes, Role, RolloutEnding, RolloutPhase, Trial};
use super::{RolloutState, SENTINELS, UNKNOWN_REVISION};
use crate::operator::readiness::Readiness;
use alloc::format;

impl Case<'_> {
    pub(super) fn end_in_turn(&self, phase: RolloutPhase, mut trial: Trial, ending: &RolloutEnding) -> Decision {
        if self.is_touched(ending) {
            trial.touch();
        }
        // A failure after a success lasts until the parent completes, and any other only until the next reconcile.
        trial.has_failed = ending.is_failed() || (trial.has_failed && trial.failed_after_success);
        // A parent that has changed nothing says nothing about the revision, and is done even if it is not ready.
        let is_slot_unused = matches!(ending, RolloutEnding::Complete { is_slot_unused: true, .. });
        trial.counts_as_success &= !is_slot_unused;

        let is_ready = match ending {
            RolloutEnding::Complete { .. } => ending.is_ready() || is_slot_unused,
            RolloutEnding::Paused => self.parent.are_children_ready() && !self.parent.lacks_workload(),
            RolloutEnding::Waiting | RolloutEnding::Failed => false,
        };
        if !is_ready {
            return self.keep_slot(phase, trial, None);
        }
        if self.has_lost_pods(trial, ending) {
            let command = self.rules.release_command(&self.parent.kubectl_name);
            let message = format!(
                "it has no Pods to show whether the revision works, so it keeps its slot; to release it: {command}"
            );
            let obstacle = Some(Readiness::in_progress("RolloutStopped", message));
            return Decision { obstacle, ..self.keep_slot(phase, trial, Some(self.rules.recheck_interval())) };
        }
        if trial.failed_after_success {
            if let Some(decision) = self.await_recovery(phase, trial) {
                return decision;
            }
        }
        if ending.has_applied_all() { self.complete(trial) } else { self.give_up_slot(ending) }
    }

    /// True if it had Pods and has none, unless its user may have stopped them and the revision is proven.
    fn has_lost_pods(&self, trial: Trial, ending: &RolloutEnding) -> bool {
        // The cache may still have a workload that was just pruned.
        let has_pods = if ending.has_applied_all() { self.parent.has_applied_pods() } else { self.parent.has_pods() };
        let is_excused = || !trial.counts_as_success && self.census.is_proven();
        trial.had_pods && !has_pods && !is_excused()
    }

    pub(super) fn keep_slot(&self, phase: RolloutPhase, trial: Trial, recheck: Option<Duration>) -> Decision {
        let is_in_doubt = phase == RolloutPhase::Progressing && trial.blame == Blame::InDoubt;
        let left = self.timeout_left(self.parent.state_since());
        // A doubt ends when the parent has had its slot for the repair timeout, and the revision works for others.
        if is_in_doubt && left.is_none() && !self.position.needs_slot() && self.census.is_proven() {
            // The fault is its own, so it loses its slot. It must not raise the alert, or go first in the next release.
            let trial = Trial { blame: Blame::Parent, is_spare: false, ..trial };
            return Decision { recheck, ..self.enter_without_edit(RolloutPhase::Repairing, trial) };
        }
        let recheck = if is_in_doubt { recheck.or(left).or(Some(self.rules.repair_timeout())) } else { recheck };
        Decision { recheck, ..self.enter_without_edit(phase, trial) }
    }

    /// Lets the parent wait again. Its children may be of any revision, so it has completed none.
    pub(super) fn give_up_slot(&self, ending: &RolloutEnding) -> Decision {
        let has_skipped = matches!(ending, RolloutEnding::Complete { has_skipped: true, .. });
        let Notes { children, fields, workloads, unready_since, .. } = self.waiting_notes(None);
        let mut notes = Notes { has_skipped, children, fields, workloads, unready_since, ..Notes::default() };

        // The Pods of a paused parent run the revision, so they are checked for restarts.
        let is_only_paused = self.is_paused_by_reconciler(ending) && !self.parent.is_held();
        let had_slot = self.state_for_this_revision().is_some() && !self.parent.is_released_for(self.rules.revision());
        if is_only_paused && had_slot {
            notes.trial = Trial { is_sentinel: true, is_spare: self.stored_notes.trial.is_spare, ..Trial::default() };
        }
        let state = self.state_in(self.parent.waiting_phase(), notes);
        self.store(RolloutState { completed: UNKNOWN_REVISION.into(), ..state })
    }

    /// Keeps of the trial what the census or a later failure needs.
    fn complete(&self, trial: Trial) -> Decision {
        let Trial { crashed_before_turn, is_spare, .. } = trial;
        let mut result = Trial { crashed_before_turn, is_spare, ..Trial::default() };
        // Pods say nothing about the revision if all of them belong to workloads that it has not applied.
        let has_only_other_pods = self.parent.has_pods() && !self.parent.has_applied_pods();
        if trial.counts_as_success && self.parent.can_try_revision() && !has_only_other_pods {
            result.counts_as_success = true;
            // Only a parent that was healthy can prove the revision.
            result.blame = if trial.blame == Blame::Revision { Blame::Revision } else { Blame::InDoubt };
            result.is_sentinel = self.census.count(Role::Sentinel) < SENTINELS;
        }
        self.enter(RolloutPhase::Complete, result.into())
    }
}
