//! Decides whether a parent completes, keeps its slot, gives it up or takes one again when its reconcile ends.

use super::Case;
use super::admission::SENTINELS;
use crate::operator::readiness::Readiness;
use crate::operator::rollout::candidate::Restarts;
use crate::operator::rollout::census::Role;
use crate::operator::rollout::event::{Decision, RolloutEnding, RolloutEvent};
use crate::operator::rollout::notes::{Blame, Notes, Trial};
use crate::operator::rollout::state::{RolloutPhase, UNKNOWN_REVISION};
use crate::time::Duration;
use alloc::format;

/// How long a parent that has relapsed must be ready again if no container has restarted, as after an eviction.
const RELAPSE_TIME: Duration = Duration::from_secs(30);

impl Case<'_> {
    pub(super) fn end(&mut self, ending: &RolloutEnding) -> Decision {
        match (self.changing(), self.phase_without_new_slot()) {
            _ if self.rules.is_current(self.parent) => self.end_at_revision(ending),
            (Some(_), Some(phase)) => self.end_changing(phase, self.continued_trial(phase), ending),
            (Some(phase @ RolloutPhase::Progressing), None) if !self.rules.is_automatic => {
                self.end_changing(phase, Trial::default(), ending)
            }
            (None, Some(RolloutPhase::Complete)) => self.enter(RolloutPhase::Complete, Notes::default()),
            _ => self.end_unchanged(ending),
        }
    }

    /// The parent waits for an administrator, and says nothing about the revision, so the others go on.
    pub(super) fn end_without_slot(&mut self) -> Decision {
        self.slots.forget(self.key);
        if self.changing().is_some() { self.give_up_slot(false) } else { self.end(&RolloutEnding::Paused) }
    }

    /// True if its tenant has done something that may explain how the reconcile has ended.
    fn is_touched(&self, ending: &RolloutEnding) -> bool {
        let has_other_cause = match ending {
            RolloutEnding::Complete { has_skipped, .. } => *has_skipped,
            RolloutEnding::Waiting | RolloutEnding::Failed => !self.parent.changed_inputs.is_empty(),
            RolloutEnding::Paused => true,
        };
        has_other_cause || self.parent.has_pending_edit() || self.parent.has_lost_child || self.is_released()
    }

    /// The parent has completed this revision.
    fn end_at_revision(&self, ending: &RolloutEnding) -> Decision {
        let mut trial = self.notes().trial;
        let is_touched = self.is_touched(ending);
        if is_touched {
            trial.touch();
        }
        let was_ready =
            trial.counts_as_success || (self.parent.ready_since().is_some() && self.parent.changed_inputs.is_empty());
        let has_failed = self.rules.is_automatic && was_ready && !is_touched && !ending.is_ready();
        let others_wait = || self.census.cache.count(RolloutPhase::Waiting.name()) > 0;
        if (has_failed && others_wait()) || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, ending)
        } else if matches!(ending, RolloutEnding::Complete { .. }) {
            self.enter(RolloutPhase::Complete, trial.into())
        } else {
            self.enter_without_edit(RolloutPhase::Complete, trial)
        }
    }

    fn relapse(&self, mut trial: Trial, ending: &RolloutEnding) -> Decision {
        if self.parent.restarts == Restarts::NotRead {
            return self.read_own_pods();
        }
        trial.crashed_at = self.last_crash(self.census.now.as_secs()).filter(|time| self.timeout_left(*time).is_some());
        let do_pods_run = self.parent.are_children_ready() && !ending.is_ready();
        let is_long_ago = self.timeout_left(self.since()).is_none() && !self.slots.is_wanted();
        if trial.had_crashed || do_pods_run || is_long_ago {
            trial.doubt();
        }
        trial.has_relapsed = true;
        trial.has_failed = trial.crashed_at.is_some() || ending.is_failed() || !self.census.is_proven();
        trial.was_running = self.parent.has_pods();
        let recheck = Some(self.relapse_time());
        Decision { recheck, ..self.enter_without_edit(RolloutPhase::Progressing, trial) }
    }

    /// The parent is at another revision, and this one has changed nothing that needs a slot.
    fn end_unchanged(&mut self, ending: &RolloutEnding) -> Decision {
        let mut notes = self.waiting_notes(&RolloutEvent::Prune);
        if self.is_touched(ending) {
            notes.trial.touch();
        }
        let is_complete = matches!(ending, RolloutEnding::Complete { has_skipped: false, .. });
        let is_paused = matches!(ending, RolloutEnding::Paused) && !self.parent.has_deleted_claim;
        if self.parent.is_held() {
            self.enter(RolloutPhase::Held, notes)
        } else if is_paused && self.notes().trial.is_sentinel {
            self.end_paused_after_change(notes)
        } else if notes.failed_in_earlier_slot && (is_complete || self.parent.has_applied_workloads()) {
            // What has failed is what this revision wants.
            let (phase, trial) = self.begin_trial(&notes, self.parent.has_pending_edit());
            self.end_changing(phase, trial, ending)
        } else if is_complete {
            self.enter(RolloutPhase::Complete, Notes::default())
        } else {
            self.enter(RolloutPhase::Waiting, notes)
        }
    }

    /// It has given up its slot, but its Pods run the revision, so it can relapse.
    fn end_paused_after_change(&self, notes: Notes) -> Decision {
        let trial = self.notes().trial;
        let has_failed = !self.parent.are_children_ready() && !self.census.is_proven();
        if has_failed || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, &RolloutEnding::Paused)
        } else {
            self.enter(RolloutPhase::Waiting, Notes { trial, ..notes })
        }
    }

    /// The parent was admitted.
    fn end_changing(&mut self, phase: RolloutPhase, mut trial: Trial, ending: &RolloutEnding) -> Decision {
        if self.is_touched(ending) {
            trial.touch();
        }
        trial.has_failed = ending.is_failed() || (trial.has_failed && trial.has_relapsed);
        let (is_ready, is_partial) = match ending {
            RolloutEnding::Complete { has_skipped, is_untouched, .. } => {
                trial.counts_as_success &= !is_untouched;
                (*is_untouched || ending.is_ready(), *has_skipped)
            }
            RolloutEnding::Paused => (self.parent.are_children_ready() && !self.parent.lacks_workload(), true),
            RolloutEnding::Waiting | RolloutEnding::Failed => (false, true),
        };
        if !is_ready {
            return self.keep_slot(phase, trial, None);
        }
        // The cache may still have a workload that was just pruned.
        let has_pods = if is_partial { self.parent.has_pods() } else { self.parent.has_applied_pods() };
        if trial.was_running && !has_pods && (trial.counts_as_success || !self.census.is_proven()) {
            let command = self.rules.release_command(&self.parent.kubectl_name);
            let message = format!(
                "it has no Pods to show whether the revision works, so it keeps its slot; to release it: {command}"
            );
            let obstacle = Some(Readiness::in_progress("RolloutStopped", message));
            return Decision { obstacle, ..self.keep_slot(phase, trial, Some(self.rules.recheck_interval())) };
        }
        if trial.has_relapsed {
            // `Ready` is older than the relapse if its write has failed, or the restart was short.
            let ready_since = self.parent.not_unready_since().unwrap_or(self.census.now.as_secs()).max(self.since());
            trial.crashed_at = trial.crashed_at.max(self.last_crash(ready_since));
            let after_crash = trial.crashed_at.and_then(|time| self.timeout_left(time));
            match after_crash.max(self.time_left(ready_since, self.relapse_time())) {
                Some(delay) => return self.keep_slot(phase, trial, Some(delay)),
                None if self.parent.restarts == Restarts::NotRead => return self.read_own_pods(),
                None => {}
            }
        }
        if is_partial { self.give_up_slot(!matches!(ending, RolloutEnding::Paused)) } else { self.complete(trial) }
    }

    fn complete(&self, trial: Trial) -> Decision {
        let Trial { had_crashed, is_spare, .. } = trial;
        let counts = trial.counts_as_success
            && self.parent.can_try_revision()
            && self.parent.has_pods() == self.parent.has_applied_pods();
        let blame = if counts && trial.blame == Blame::Revision { Blame::Revision } else { Blame::Unknown };
        let is_sentinel = counts && self.rules.is_automatic && self.census.count(Role::Sentinel) < SENTINELS;
        let result = Trial { blame, counts_as_success: counts, had_crashed, is_spare, is_sentinel, ..Trial::default() };
        self.enter(RolloutPhase::Complete, result.into())
    }

    fn keep_slot(&self, phase: RolloutPhase, trial: Trial, recheck: Option<Duration>) -> Decision {
        if !self.rules.is_automatic && phase != RolloutPhase::Released {
            return Decision::default();
        }
        if phase != RolloutPhase::Progressing || trial.blame != Blame::Unknown {
            return Decision { recheck, ..self.enter_without_edit(phase, trial) };
        }
        // Once it has lost its slot, it must not raise the alert, or go first in the next release.
        let left = self.timeout_left(self.since());
        if left.is_none() && self.phase_without_new_slot().is_some() && self.census.is_proven() {
            return self.keep_slot(
                RolloutPhase::Repairing,
                Trial { blame: Blame::Earlier, is_spare: false, ..trial },
                recheck,
            );
        }
        let recheck = recheck.or(left).or(Some(self.rules.repair_timeout()));
        Decision { recheck, ..self.enter_without_edit(phase, trial) }
    }

    /// Its children may be of any revision, so it has completed none.
    fn give_up_slot(&self, has_skipped: bool) -> Decision {
        let Notes { children, fields, workloads, unready_since, .. } = self.waiting_notes(&RolloutEvent::Prune);
        let mut notes = Notes { has_skipped, children, fields, workloads, unready_since, ..Notes::default() };
        let is_paused = !has_skipped && !self.parent.has_deleted_claim && !self.parent.is_held();
        if self.rules.is_automatic && is_paused && self.own_state().is_some() && !self.is_released() {
            notes.trial = Trial { is_sentinel: true, is_spare: self.notes().trial.is_spare, ..Trial::default() };
        }
        let mut state = self.state_in(self.waiting_phase(), notes);
        state.completed = UNKNOWN_REVISION.into();
        self.store(state)
    }

    /// If the Pods are hidden, a failure that has lasted until `unready_until` counts as a crash unless the revision is proven.
    fn last_crash(&self, unready_until: u64) -> Option<u64> {
        match self.parent.restarts {
            Restarts::Last(time) => time,
            Restarts::Hidden => (!self.census.is_proven()).then_some(unready_until),
            Restarts::NotRead => None,
        }
    }

    fn relapse_time(&self) -> Duration {
        RELAPSE_TIME.min(self.rules.repair_timeout())
    }
}
