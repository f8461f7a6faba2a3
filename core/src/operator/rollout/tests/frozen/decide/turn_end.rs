//! Decides whether a parent's turn is over when a reconcile ends. The first row that applies decides:
//!
//! | The parent | Result |
//! |---|---|
//! | is not ready, and has been in doubt for the repair timeout | It loses its slot once the revision is proven. |
//! | is not ready otherwise | It keeps its slot, for as long as `slots/capacity.rs` counts that. |
//! | had Pods and has none, unless it is touched and the revision is proven | It keeps its slot, and says so. |
//! | has relapsed, and has crashed lately or has not been ready for long | It keeps its slot for that time. |
//! | is paused, or skips a child | It gives up its slot, and waits. |
//! | is any other | It completes. |
//!
//! A parent that has taken a slot through `may_roll_out` and changed nothing (`is_untouched`) counts as ready here. A
//! parent is *touched* if an edit, a pause or the like may explain its result, and *in doubt* with [`Blame::Unknown`].

use super::{Blame, Case, Decision, Notes, Restarts, Role, RolloutEnding, RolloutPhase, SENTINELS, Trial};
use super::{Duration, UNKNOWN_REVISION};
use crate::operator::readiness::Readiness;
use alloc::format;

/// How long a parent that has relapsed must be ready again if no container has restarted, as after an eviction.
const RELAPSE_TIME: Duration = Duration::from_secs(30);

impl Case<'_> {
    pub(super) fn end_in_turn(&self, phase: RolloutPhase, mut trial: Trial, ending: &RolloutEnding) -> Decision {
        if self.is_touched(ending) {
            trial.touch();
        }
        // The failure of a relapse lasts until the parent completes, and any other only until the next reconcile.
        trial.has_failed = ending.is_failed() || (trial.has_failed && trial.has_relapsed);
        let has_changed_nothing = matches!(ending, RolloutEnding::Complete { is_untouched: true, .. });
        trial.counts_as_success &= !has_changed_nothing;

        let parent = self.parent;
        let is_ready = match ending {
            RolloutEnding::Complete { .. } => ending.is_ready() || has_changed_nothing,
            RolloutEnding::Paused => parent.are_children_ready() && !parent.lacks_workload(),
            RolloutEnding::Waiting | RolloutEnding::Failed => false,
        };
        if !is_ready {
            return self.keep_slot(phase, trial, None);
        }
        let has_applied_all = matches!(ending, RolloutEnding::Complete { has_skipped: false, .. });
        // The cache may still have a workload that was just pruned.
        let has_pods = if has_applied_all { parent.has_applied_pods() } else { parent.has_pods() };
        // Its user may have stopped the Pods, which frees the slot once another parent has proven the revision.
        if trial.was_running && !has_pods && (trial.counts_as_success || !self.census.is_proven()) {
            let command = self.rules.release_command(&parent.kubectl_name);
            let message = format!(
                "it has no Pods to show whether the revision works, so it keeps its slot; to release it: {command}"
            );
            let obstacle = Some(Readiness::in_progress("RolloutStopped", message));
            return Decision { obstacle, ..self.keep_slot(phase, trial, Some(self.rules.recheck_interval())) };
        }
        if trial.has_relapsed {
            // `Ready` is older than the relapse if its write has failed, or the restart was short.
            let ready_since = parent.not_unready_since().unwrap_or(self.census.now.as_secs()).max(parent.state_since());
            let crashed_at = trial.crashed_at.max(self.last_crash(ready_since));
            let after_crash = crashed_at.and_then(|time| self.timeout_left(time));
            match after_crash.max(self.time_left(ready_since, self.relapse_time())) {
                Some(left) => return self.keep_slot(phase, Trial { crashed_at, ..trial }, Some(left)),
                None if parent.restarts == Restarts::NotRead => return self.read_own_pods(),
                None => {}
            }
        }
        if has_applied_all { self.complete(trial) } else { self.give_up_slot(ending) }
    }

    fn keep_slot(&self, phase: RolloutPhase, trial: Trial, recheck: Option<Duration>) -> Decision {
        // The older form leaves the state as it is, unless the parent was released.
        if !self.rules.is_automatic && phase != RolloutPhase::Released {
            return Decision::default();
        }
        let is_in_doubt = phase == RolloutPhase::Progressing && trial.blame == Blame::Unknown;
        if !is_in_doubt {
            return Decision { recheck, ..self.enter_without_edit(phase, trial) };
        }
        let left = self.timeout_left(self.parent.state_since());
        let was_in_turn = self.position.phase_without_new_slot().is_some();
        if left.is_none() && was_in_turn && self.census.is_proven() {
            // The fault is its own, so it loses its slot. It must not raise the alert, or go first in the next release.
            let trial = Trial { blame: Blame::Earlier, is_spare: false, ..trial };
            return Decision { recheck, ..self.enter_without_edit(RolloutPhase::Repairing, trial) };
        }
        let recheck = recheck.or(left).or(Some(self.rules.repair_timeout()));
        Decision { recheck, ..self.enter_without_edit(phase, trial) }
    }

    /// Lets the parent wait again. Its children may be of any revision, so it has completed none.
    pub(super) fn give_up_slot(&self, ending: &RolloutEnding) -> Decision {
        let has_skipped = matches!(ending, RolloutEnding::Complete { has_skipped: true, .. });
        let Notes { children, fields, workloads, unready_since, .. } = self.waiting_notes(None);
        let mut notes = Notes { has_skipped, children, fields, workloads, unready_since, ..Notes::default() };
        // The Pods of a paused parent run the revision, so they are checked for restarts.
        let is_paused = !has_skipped && !self.parent.has_deleted_claim && !self.parent.is_held();
        let is_released = self.parent.is_released_for(self.rules.revision());
        if self.rules.is_automatic && is_paused && self.own_state().is_some() && !is_released {
            notes.trial = Trial { is_sentinel: true, is_spare: self.own_trial().is_spare, ..Trial::default() };
        }
        let mut state = self.state_in(self.waiting_phase(), notes);
        state.completed = UNKNOWN_REVISION.into();
        self.store(state)
    }

    fn complete(&self, trial: Trial) -> Decision {
        // Only what the census or a later relapse needs is kept. `Blame::Revision` makes the success a witness.
        let Trial { had_crashed, is_spare, .. } = trial;
        // Pods say nothing about the revision if all of them belong to workloads that it has not applied.
        let has_only_other_pods = self.parent.has_pods() && !self.parent.has_applied_pods();
        let counts_as_success = trial.counts_as_success && self.parent.can_try_revision() && !has_only_other_pods;
        let blame = if counts_as_success && trial.blame == Blame::Revision { Blame::Revision } else { Blame::Unknown };
        let is_sentinel = counts_as_success && self.rules.is_automatic && self.census.count(Role::Sentinel) < SENTINELS;
        let result = Trial { blame, counts_as_success, had_crashed, is_spare, is_sentinel, ..Trial::default() };
        self.enter(RolloutPhase::Complete, result.into())
    }

    pub(super) fn read_own_pods(&self) -> Decision {
        Decision { read_pods_of: [self.key.clone()].into(), ..Decision::default() }
    }

    /// The Unix time of its last crash. With hidden Pods, that is the end of its failure, until the revision is proven.
    pub(super) fn last_crash(&self, unready_until: u64) -> Option<u64> {
        match self.parent.restarts {
            Restarts::Last(time) => time,
            Restarts::Hidden => (!self.census.is_proven()).then_some(unready_until),
            Restarts::NotRead => None,
        }
    }

    pub(super) fn relapse_time(&self) -> Duration {
        RELAPSE_TIME.min(self.rules.repair_timeout())
    }
}
