//! What a parent reports while it waits for a slot. It is not ready if the wait withholds a change or a repair.
//! Its `notes` describe it as it was when it began to wait.

use super::{Case, ChildWrite, Notes, RolloutDecision, RolloutEvent, RolloutPhase};
use crate::children::Alteration;
use crate::readiness::Readiness;
use alloc::format;
use alloc::string::String;
use core::num::NonZeroU64;

/// The reasons of `Ready` for an edit that is held, and for a change and a fault that wait for the parent's turn.
const HELD: &str = "Held";
const AWAITING_ROLLOUT: &str = "AwaitingRollout";
const AWAITING_REPAIR: &str = "AwaitingRepair";

impl Case<'_> {
    pub(super) fn wait(&self, notes: Notes, event: &RolloutEvent) -> RolloutDecision {
        let missing = self.parent.missing_children(&notes).map(String::from).collect();
        let obstacle = self.obstacle(&notes, event);
        let recheck = notes.unready_since.and_then(|since| self.timeout_left(since));
        RolloutDecision { obstacle, missing, recheck, ..self.enter(self.parent.waiting_phase(), notes) }
    }

    /// Why the parent is not ready, whatever its children say. It names the first thing that is withheld.
    fn obstacle(&self, notes: &Notes, event: &RolloutEvent) -> Option<Readiness> {
        if self.parent.has_pending_edit() && self.parent.is_held() {
            return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
        }
        let (obstacle_reason, problem) = if self.has_untried_edit(notes) {
            (AWAITING_ROLLOUT, "the latest spec is not applied".into())
        } else if let Some(child) = self.parent.missing_children(notes).next() {
            (AWAITING_REPAIR, format!("{child} is missing, and is not created"))
        } else if let Some(count) = self.parent.former_child_count(notes) {
            (AWAITING_REPAIR, format!("one of its {count} children is missing, and is not created"))
        } else if let Some(count) = self.parent.former_workload_count() {
            (AWAITING_REPAIR, format!("one of its {count} workloads is missing, and is not created"))
        } else if self.parent.lacks_workload() {
            (AWAITING_REPAIR, "it has no workload, and gets none".into())
        } else if self.parent.may_lack_workload() {
            (AWAITING_REPAIR, "it may have been restored without its workload, and is not checked".into())
        } else if self.parent.has_stopped_workload(notes) {
            (AWAITING_REPAIR, "a workload was scaled to zero, and is not started".into())
        } else if notes.was_failing {
            (AWAITING_REPAIR, "its last reconcile was not complete, and is not repeated".into())
        } else if let Some(input) = self.withheld_input(notes, event) {
            (AWAITING_ROLLOUT, format!("{input} has changed, and is not applied"))
        } else {
            (AWAITING_REPAIR, format!("{} was edited, and is not repaired", self.parent.edited_child(notes)?))
        };
        let mut message = format!("{problem} until its turn in the rollout");
        if obstacle_reason == AWAITING_ROLLOUT && notes.unready_since.is_some() && !self.parent.is_held() {
            message += &format!(", or until a child has been unready for {:?}", self.rules.repair_timeout());
        }
        let command = self.rules.release_command(&self.parent.kubectl_name);
        message += &format!("; the reconciler's later steps have not run; to release it now: {command}");
        Some(Readiness::in_progress(obstacle_reason, message))
    }

    /// True if its spec is edited, unless the last revision has tried that spec and failed before the wait began.
    pub(super) fn has_untried_edit(&self, notes: &Notes) -> bool {
        // In the first refused reconcile, the stored phase is still `Complete`, and `Ready` is the last revision's.
        let begins_to_wait = self.parent.phase() == Some(RolloutPhase::Complete);
        let has_spec_failed = notes.was_failing && self.parent.is_generation_observed();
        let was_tried = begins_to_wait && has_spec_failed;
        self.parent.has_pending_edit() && !was_tried
    }

    /// Names a changed input, such as a rotated Secret, that may be meant for a child which has to wait.
    pub(super) fn withheld_input(&self, notes: &Notes, event: &RolloutEvent) -> Option<String> {
        match event {
            // Pruning begins when every wanted child has been applied.
            RolloutEvent::Prune | RolloutEvent::PruneConfiguration => None,
            RolloutEvent::Write(write) => self.input_of(write, notes).or_else(|| self.input_of_later_step(Some(write))),
            RolloutEvent::MayRollOut | RolloutEvent::End(_) => self.input_of_later_step(None),
        }
    }

    /// If the reconciler wants other contents than when it was first refused, an input of that child has changed.
    /// If an input had changed even before that refusal, no hash was noted, and that counts as other contents too.
    fn input_of(&self, refused: &ChildWrite, notes: &Notes) -> Option<String> {
        let first = notes.first_refused.as_ref().filter(|first| first.hash != NonZeroU64::new(refused.hash))?;
        // The write may only bring back a child that the notes had no room for.
        if refused.alteration == Alteration::Create && self.parent.former_child_count(notes).is_some() {
            return None;
        }
        Some(match self.parent.changed_inputs.first() {
            Some(input) if first.hash.is_none() => format!("the input {}", input.id),
            Some(_) | None => format!("an input of {}", refused.id),
        })
    }

    /// A changed input that the reconciler has not read yet, or that it may copy into a child that it has not reached.
    fn input_of_later_step(&self, refused: Option<&ChildWrite>) -> Option<String> {
        let mut unapplied = self.parent.children.iter().filter(|child| !child.is_applied);
        let may_be_copied = unapplied.any(|child| child.takes_inputs && refused.is_none_or(|it| it.id != child.id));
        let input = self.parent.changed_inputs.iter().find(|input| may_be_copied || !input.was_read)?;
        Some(format!("the input {}", input.id))
    }
}
