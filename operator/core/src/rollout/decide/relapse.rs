//! A parent *relapses* if it fails after its turn. It takes a slot again, even if none is free, so that the waiting
//! parents do not get the revision. That *is proven* once a healthy parent has run it for the repair timeout.

use super::{
    Case, Duration, History, Notes, Pods, Restarts, RolloutDecision, RolloutEnding, RolloutPhase, Setback, Trial,
};

/// How long a parent that has relapsed must be ready again if no container has restarted, as after an eviction.
const RECOVERY_TIME: Duration = Duration::from_secs(30);

/// Why a parent that has relapsed keeps its slot, although its children are ready again.
pub(super) enum Recovery {
    /// It has to stay ready, and without a crash, for the time `left`.
    Running { crashed_at: Option<u64>, left: Duration },
    /// That time is over, unless its Pods show a later crash.
    PodsUnread,
}

impl Case<'_> {
    pub(super) fn end_after_success(&self, ending: &RolloutEnding) -> RolloutDecision {
        let mut trial = self.trial_of_this_revision();
        let is_touched = self.is_touched(ending);
        if is_touched {
            trial.touch();
        }
        let is_stored_as_ready = self.parent.ready_since().is_some() && self.parent.changed_inputs.is_empty();
        let was_ready = trial.is_success() || is_stored_as_ready;
        let has_failed = was_ready && !is_touched && !ending.is_ready();
        let others_wait = || self.census.cache.count(RolloutPhase::Waiting.name()) > 0;
        if (has_failed && others_wait()) || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, ending)
        } else if matches!(ending, RolloutEnding::Complete { .. }) {
            self.enter(RolloutPhase::Complete, trial.into())
        } else {
            self.enter_without_edit(RolloutPhase::Complete, trial)
        }
    }

    /// It has given up its slot, but its Pods run the revision.
    pub(super) fn end_paused_after_turn(&self, notes: Notes) -> RolloutDecision {
        let trial = self.trial_of_this_revision();
        let has_failed = !self.parent.are_children_ready() && !self.census.is_proven();
        if has_failed || self.slots.awaits_relapse(self.key, self.parent) {
            self.relapse(trial, &RolloutEnding::Paused)
        } else {
            self.enter(RolloutPhase::Waiting, Notes { trial, ..notes })
        }
    }

    fn relapse(&self, mut trial: Trial, ending: &RolloutEnding) -> RolloutDecision {
        if self.parent.restarts == Restarts::NotRead {
            return self.read_own_pods();
        }
        let fails_with_ready_children = self.parent.are_children_ready() && !ending.is_ready();
        let is_rollout_long_past = self.timeout_left(self.parent.state_since()).is_none() && !self.slots.is_wanted();
        if trial.history == History::Crashed || fails_with_ready_children || is_rollout_long_past {
            trial.doubt();
        }
        trial.crashed_at = self.last_crash(self.census.now.as_secs()).filter(|time| self.timeout_left(*time).is_some());
        let has_failed = trial.crashed_at.is_some() || ending.is_failed() || !self.census.is_proven();
        trial.setback = if has_failed { Setback::RelapsedAndFailed } else { Setback::Relapsed };
        trial.pods = Pods::required_if(self.parent.has_pods());
        RolloutDecision {
            recheck: Some(self.recovery_time()),
            ..self.enter_without_edit(RolloutPhase::Progressing, trial)
        }
    }

    /// For a relapsed parent whose children are ready again. `None` once it has been ready for the recovery time, and
    /// has not crashed for the repair timeout.
    pub(super) fn recovery(&self, trial: Trial) -> Option<Recovery> {
        let parent = self.parent;
        let ready_time = if parent.ready().is_false() { self.census.now.as_secs() } else { parent.ready_time() };
        // `Ready` is older than the relapse if its write has failed, or the restart was short.
        let ready_since = ready_time.max(parent.state_since());
        let crashed_at = trial.crashed_at.max(self.last_crash(ready_since));
        let left_after_crash = crashed_at.and_then(|time| self.timeout_left(time));
        match left_after_crash.max(self.time_left(ready_since, self.recovery_time())) {
            Some(left) => Some(Recovery::Running { crashed_at, left }),
            None if parent.restarts == Restarts::NotRead => Some(Recovery::PodsUnread),
            None => None,
        }
    }

    pub(super) fn read_own_pods(&self) -> RolloutDecision {
        RolloutDecision { read_pods_of: [self.key.clone()].into(), ..RolloutDecision::default() }
    }

    /// A Unix time. If the Pods cannot be read, each failure counts as a crash until the revision is proven.
    fn last_crash(&self, unready_until: u64) -> Option<u64> {
        match self.parent.restarts {
            Restarts::Last(time) => time,
            Restarts::Unreadable => (!self.census.is_proven()).then_some(unready_until),
            Restarts::NotRead => None,
        }
    }

    fn recovery_time(&self) -> Duration {
        RECOVERY_TIME.min(self.rules.repair_timeout())
    }
}
