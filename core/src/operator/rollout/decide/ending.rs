//! Decides whether a parent completes, keeps its slot, gives it up or takes one again when its reconcile ends.

use super::Case;
use crate::operator::readiness::Readiness;
use crate::operator::rollout::event::{Decision, RolloutEnding, RolloutEvent};
use crate::operator::rollout::notes::Notes;
use crate::operator::rollout::state::{RolloutPhase, UNKNOWN_REVISION};
use crate::time::Duration;
use alloc::format;

/// How long a parent that has failed after its upgrade must be ready again. A Pod in a crash loop is ready for a moment each time.
const RELAPSE_TIME: Duration = Duration::from_secs(30);

impl Case<'_> {
    pub(super) fn end(&mut self, ending: &RolloutEnding) -> Decision {
        match self.changing() {
            None if self.rules.is_current(self.parent) => self.end_at_revision(ending),
            None => self.end_unchanged(ending),
            // What an earlier revision has not repaired says nothing about this one.
            Some(RolloutPhase::Repairing) if self.phase_without_new_slot().is_none() => self.end_unchanged(ending),
            Some(_) => self.end_changing(ending),
        }
    }

    /// The parent waits for an administrator, and says nothing about the revision, so the others go on.
    pub(super) fn end_without_slot(&mut self) -> Decision {
        self.slots.dequeue(self.key);
        self.slots.set_holding(self.key, None);
        if self.changing().is_some() { self.give_up_slot(false) } else { self.end(&RolloutEnding::Paused) }
    }

    /// The parent has completed this revision.
    fn end_at_revision(&mut self, ending: &RolloutEnding) -> Decision {
        if self.relapses(ending) {
            self.slots.fail();
            self.hold(RolloutPhase::Progressing, true);
            let notes = Notes { has_relapsed: true, was_running: self.parent.has_pods(), ..Notes::default() };
            return Decision { takes_slot: true, ..self.enter(RolloutPhase::Progressing, notes) };
        }
        self.hold(RolloutPhase::Complete, false);
        match ending {
            RolloutEnding::Complete { .. } => self.enter(RolloutPhase::Complete, Notes::default()),
            RolloutEnding::Waiting | RolloutEnding::Paused | RolloutEnding::Failed => Decision::default(),
        }
    }

    /// True if a complete parent takes a slot again, because it has failed without an edit while others wait.
    fn relapses(&self, ending: &RolloutEnding) -> bool {
        let has_failed = match ending {
            RolloutEnding::Complete { readiness, .. } => !readiness.is_ready(),
            RolloutEnding::Waiting | RolloutEnding::Failed => true,
            RolloutEnding::Paused => false,
        };
        // `Ready` is written after the completion, and that write may have failed.
        let was_ready = self.parent.ready_since().is_some() || self.slots.was_ready(self.key, self.parent.generation);
        // The write of a relapse is repeated even if the parent has recovered. Only a new version ends its reservation.
        let is_due = (has_failed && was_ready) || self.slots.is_troubled(self.key);
        let is_exempt = !self.rules.is_automatic || self.is_released() || self.parent.has_pending_edit();
        is_due && !is_exempt && self.cache.count(RolloutPhase::Waiting) > 0
    }

    /// The parent is at another revision, and this one has changed nothing that needs a slot.
    fn end_unchanged(&mut self, ending: &RolloutEnding) -> Decision {
        let phase = match ending {
            _ if self.phase_without_new_slot() == Some(RolloutPhase::Complete) => RolloutPhase::Complete,
            RolloutEnding::Waiting | RolloutEnding::Failed => return Decision::default(),
            _ if self.parent.is_held() => RolloutPhase::Held,
            RolloutEnding::Complete { has_skipped: false, .. } => RolloutPhase::Complete,
            RolloutEnding::Complete { has_skipped: true, .. } | RolloutEnding::Paused => RolloutPhase::Waiting,
        };
        self.hold(phase, false);
        if phase == RolloutPhase::Complete {
            return self.enter(phase, Notes::default());
        }
        self.enter(phase, self.waiting_notes(&RolloutEvent::Prune))
    }

    /// The parent was admitted, to this revision or an earlier one.
    fn end_changing(&mut self, ending: &RolloutEnding) -> Decision {
        let notes = self.notes();
        let (has_skipped, is_untouched) = match ending {
            RolloutEnding::Failed => return self.keep_slot(&notes, true),
            RolloutEnding::Waiting => return self.keep_slot(&notes, false),
            RolloutEnding::Paused => return self.end_paused(&notes),
            RolloutEnding::Complete { readiness, is_untouched: false, .. } if !readiness.is_ready() => {
                return self.keep_slot(&notes, readiness.is_failed());
            }
            RolloutEnding::Complete { has_skipped, is_untouched, .. } => (*has_skipped, *is_untouched),
        };
        // The cache may still have a workload that was just pruned.
        let has_pods = if has_skipped { self.parent.has_pods() } else { self.parent.has_applied_pods() };
        if self.has_stopped(&notes, has_pods) {
            let message = format!(
                "it has no Pods to show whether the revision works, so it keeps its slot; to release it: {}",
                self.release_command()
            );
            let obstacle = Some(Readiness::in_progress("RolloutStopped", message));
            return Decision { obstacle, ..self.keep_slot(&notes, false) };
        }
        if has_skipped {
            return self.give_up_slot(true);
        }
        if let Some(delay) = self.time_to_settle(&notes) {
            return Decision { recheck: Some(delay), ..self.keep_slot(&notes, false) };
        }
        if !is_untouched && self.parent.has_tried_revision() && self.changing() != Some(RolloutPhase::Released) {
            self.slots.succeed(self.key, self.parent.generation);
        }
        self.hold(RolloutPhase::Complete, false);
        self.enter(RolloutPhase::Complete, Notes::default())
    }

    fn end_paused(&mut self, notes: &Notes) -> Decision {
        let is_ready = self.parent.children.iter().all(|child| child.is_ready) && !self.parent.lacks_workload();
        if is_ready && !self.has_stopped(notes, self.parent.has_pods()) {
            self.give_up_slot(false)
        } else {
            self.keep_slot(notes, false)
        }
    }

    /// True if it was scaled to zero, or has lost its workload. It is then ready, but shows nothing about the revision.
    fn has_stopped(&self, notes: &Notes, has_pods: bool) -> bool {
        notes.was_running && !has_pods && !self.is_released()
    }

    fn keep_slot(&mut self, notes: &Notes, has_failed: bool) -> Decision {
        let Some(state) = &self.parent.state else { return Decision::default() };
        if self.is_released() {
            self.hold(RolloutPhase::Released, false);
            return self.enter(RolloutPhase::Released, Notes::default());
        }
        let is_progressing = state.phase == RolloutPhase::Progressing;
        if is_progressing && has_failed {
            self.slots.fail();
        }
        let left =
            Duration::from_secs(state.since).saturating_add(self.rules.repair_timeout()).saturating_sub(self.now);
        self.hold(state.phase, has_failed || notes.has_relapsed || left.is_zero());
        let narrows = is_progressing && self.rules.fixed_limit().is_none();
        Decision { recheck: Some(left).filter(|left| narrows && !left.is_zero()), ..Decision::default() }
    }

    /// Its children may be of any revision, so it has completed none.
    fn give_up_slot(&mut self, has_skipped: bool) -> Decision {
        let phase = if self.parent.is_held() { RolloutPhase::Held } else { RolloutPhase::Waiting };
        self.hold(phase, false);
        let notes =
            Notes { has_skipped, was_failing: false, has_relapsed: false, ..self.waiting_notes(&RolloutEvent::Prune) };
        let mut state = self.state_in(phase, notes);
        state.completed = UNKNOWN_REVISION.into();
        Decision { write: Some(state), ..Decision::default() }
    }

    /// How much longer a parent that has relapsed must stay ready.
    fn time_to_settle(&self, notes: &Notes) -> Option<Duration> {
        let state = self.parent.state.as_ref().filter(|_| notes.has_relapsed && !self.is_released())?;
        // `Ready` is older than the relapse if its write has failed.
        let since = self.parent.ready_since().map_or(self.now, |since| Duration::from_secs(since.max(state.since)));
        let left = RELAPSE_TIME.min(self.rules.repair_timeout()).saturating_sub(self.now.saturating_sub(since));
        Some(left).filter(|left| !left.is_zero())
    }
}
