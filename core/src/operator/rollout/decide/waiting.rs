//! What a parent reports while it waits. It is not ready if the wait withholds a change, or the repair of a fault.

use super::Case;
use crate::operator::readiness::Readiness;
use crate::operator::rollout::notes::{Notes, UNKNOWN_HASH};
use crate::operator::rollout::{Decision, RolloutEvent, RolloutPhase, StoredChild};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reasons of `Ready` for an edit that is held, and for a change and a fault that wait for the parent's turn.
pub(crate) const HELD: &str = "Held";
const AWAITING_ROLLOUT: &str = "AwaitingRollout";
const AWAITING_REPAIR: &str = "AwaitingRepair";

impl Case<'_> {
    pub(super) fn wait(&self, notes: Notes, event: &RolloutEvent) -> Decision {
        let missing: Vec<String> = notes.missing_children(self.parent).map(String::from).collect();
        let obstacle = self.obstacle(&notes, event);
        let recheck = notes.unready_since.and_then(|since| self.timeout_left(since));
        Decision { obstacle, missing, recheck, ..self.enter(self.waiting_phase(), notes) }
    }

    pub(super) fn waiting_phase(&self) -> RolloutPhase {
        if self.parent.is_held() { RolloutPhase::Held } else { RolloutPhase::Waiting }
    }

    /// Why the parent is not ready, whatever its children say. It names the first thing that is withheld.
    fn obstacle(&self, notes: &Notes, event: &RolloutEvent) -> Option<Readiness> {
        if self.parent.has_pending_edit() && self.parent.is_held() {
            return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
        }
        let (obstacle_reason, problem) = if self.has_new_edit(notes) {
            (AWAITING_ROLLOUT, "the latest spec is not applied".into())
        } else if let Some(child) = notes.missing_children(self.parent).next() {
            (AWAITING_REPAIR, format!("{child} is missing, and is not created"))
        } else if self.parent.lacks_workload() {
            (AWAITING_REPAIR, "it has no workload, and gets none".into())
        } else if notes.has_stopped_workload(self.parent) {
            (AWAITING_REPAIR, "a workload was scaled to zero, and is not started".into())
        } else if notes.was_failing {
            (AWAITING_REPAIR, "its last reconcile was not complete, and is not repeated".into())
        } else if let Some(input) = self.withheld_input(notes, event) {
            (AWAITING_ROLLOUT, format!("{input} has changed, and is not applied"))
        } else {
            (AWAITING_REPAIR, format!("{} was edited, and is not repaired", notes.edited_child(self.parent)?))
        };
        let mut message = format!("{problem} until its turn in the rollout");
        if obstacle_reason == AWAITING_ROLLOUT && notes.unready_since.is_some() && !self.parent.is_held() {
            message += &format!(", or until a child has been unready for {:?}", self.rules.repair_timeout());
        }
        let command = self.rules.release_command(&self.parent.kubectl_name);
        message += &format!("; the reconciler's later steps have not run; to release it now: {command}");
        Some(Readiness::in_progress(obstacle_reason, message))
    }

    /// True if its spec has an edit that is not admitted, and that has not [failed](Self::has_failed_edit) already.
    pub(super) fn has_new_edit(&self, notes: &Notes) -> bool {
        self.parent.has_pending_edit() && !self.has_failed_edit(notes)
    }

    /// True if it begins to wait with a spec that the last revision has tried, and has failed to apply.
    pub(super) fn has_failed_edit(&self, notes: &Notes) -> bool {
        let is_complete = self.parent.phase() == Some(RolloutPhase::Complete);
        self.rules.is_automatic && is_complete && notes.was_failing && self.parent.is_generation_observed()
    }

    /// Names an input that has changed, and that may be meant for a child which has to wait.
    ///
    /// For example, a Secret is rotated while a StatefulSet waits. If the reconciler now wants another StatefulSet than
    /// at the first refusal, the Secret is withheld. It may also be if it is meant for a step that has not run.
    pub(super) fn withheld_input(&self, notes: &Notes, event: &RolloutEvent) -> Option<String> {
        // Pruning begins when every wanted child has been applied.
        if matches!(event, RolloutEvent::Prune) {
            return None;
        }
        let refused = event.write();
        if let (Some(write), Some((_, first_hash))) = (refused, &notes.blocked) {
            if write.hash != *first_hash {
                return Some(match self.parent.changed_inputs.first() {
                    Some(input) if *first_hash == UNKNOWN_HASH => format!("the input {}", input.id),
                    Some(_) | None => format!("an input of {}", write.id),
                });
            }
        }
        let is_refused = |child: &StoredChild| refused.is_some_and(|write| write.id == child.id);
        let is_later = |child: &StoredChild| child.takes_inputs && !child.is_applied && !is_refused(child);
        let has_later_child = self.parent.children.iter().any(is_later);
        let input = self.parent.changed_inputs.iter().find(|input| has_later_child || !input.was_read)?;
        Some(format!("the input {}", input.id))
    }
}
