//! What is noted about a parent that waits, and why it may not be ready.

use super::Case;
use crate::escape::ShellWord;
use crate::operator::readiness::Readiness;
use crate::operator::rollout::ROLLOUT_ANNOTATION;
use crate::operator::rollout::candidate::{AWAITING_REPAIR, Candidate};
use crate::operator::rollout::event::{Decision, RolloutEvent};
use crate::operator::rollout::notes::{Noted, Notes, can_store};
use crate::operator::rollout::state::RolloutPhase;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The reason of `Ready` for an edit that an administrator holds back.
pub(crate) const HELD: &str = "Held";

impl Case<'_> {
    pub(super) fn wait(&mut self, phase: RolloutPhase, notes: Notes, event: &RolloutEvent) -> Decision {
        if phase == RolloutPhase::Held {
            self.slots.dequeue(self.key);
        }
        self.hold(phase, false);
        let missing: Vec<String> = notes.missing(self.parent).map(String::from).collect();
        let obstacle = self.obstacle(&notes, missing.first(), event);
        Decision { obstacle, missing, ..self.enter(phase, notes) }
    }

    fn obstacle(&self, notes: &Notes, missing: Option<&String>, event: &RolloutEvent) -> Option<Readiness> {
        let changed = match (event, &notes.blocked) {
            (RolloutEvent::Write(write), Some((id, hash))) if *id != write.id || *hash != write.hash => Some(&write.id),
            _ => None,
        };
        let (obstacle_reason, problem) = match (missing, changed) {
            _ if self.parent.has_pending_edit() && self.parent.is_held() => {
                return Some(Readiness::in_progress(HELD, "the latest spec is not applied while it is held"));
            }
            _ if self.parent.has_pending_edit() => ("AwaitingRollout", "the latest spec is not applied".into()),
            (Some(child), _) => (AWAITING_REPAIR, format!("{child} is missing, and is not created")),
            _ if self.parent.lacks_workload() => (AWAITING_REPAIR, "it has no workload, and gets none".into()),
            _ if notes.was_failing => {
                (AWAITING_REPAIR, "its last reconcile was not complete, and is not repeated".into())
            }
            (None, Some(child)) => ("AwaitingRollout", format!("an input of {child} has changed, and is not applied")),
            (None, None) => return None,
        };
        let command = self.release_command();
        Some(Readiness::in_progress(
            obstacle_reason,
            format!("{problem} until its turn in the rollout; to release it now: {command}"),
        ))
    }

    pub(super) fn release_command(&self) -> String {
        let annotation = ShellWord(format!("{ROLLOUT_ANNOTATION}=release:{}", self.rules.revision()));
        format!("kubectl annotate --overwrite {} {annotation}", self.parent.kubectl_name)
    }

    /// True if its last reconcile may have applied only a part of its spec, which its stored children do not show.
    fn was_unfinished(&self) -> bool {
        self.parent.was_failing() || (self.rules.is_automatic && self.parent.was_waiting())
    }

    /// The notes of a parent that waits. Its children are noted once for each revision, and stay noted when they disappear.
    pub(super) fn waiting_notes(&self, event: &RolloutEvent) -> Notes {
        let waiting = self
            .parent
            .state
            .as_ref()
            .filter(|state| matches!(state.phase, RolloutPhase::Waiting | RolloutPhase::Held));
        let earlier = waiting.map(|state| state.notes.clone()).unwrap_or_default();
        let mut notes = if waiting.is_some() { self.notes() } else { Notes::default() };
        let blocked = match event {
            RolloutEvent::Write(write) if can_store(&write.id) => Some((write.id.clone(), write.hash)),
            RolloutEvent::Write(_) | RolloutEvent::MayRollOut | RolloutEvent::Prune | RolloutEvent::End(_) => None,
        };
        let is_first_refusal = notes.blocked.is_none() && blocked.is_some();
        if notes != Notes::default() && !is_first_refusal {
            return notes;
        }
        notes.blocked = blocked;
        notes.has_relapsed = self.parent.state.as_ref().is_some_and(|state| state.notes.has_relapsed);
        notes.was_failing = if waiting.is_some() { earlier.was_failing } else { self.was_unfinished() };
        for id in earlier.missing(self.parent) {
            notes.add(id, earlier.children[id]);
        }
        let (workloads, others): (Vec<_>, Vec<_>) = self.parent.children.iter().partition(|child| child.is_workload);
        for child in workloads.into_iter().chain(others).filter(|child| !child.is_orphan) {
            match child.hash {
                Some(_) if child.is_applied => notes.add(&child.id, Noted::Unchanged),
                Some(hash) if !notes.children.contains_key(&child.id) => notes.add(&child.id, Noted::Stored(hash)),
                Some(_) | None => {}
            }
        }
        notes
    }
}

impl Notes {
    /// The children that were stored when `parent` began to wait, and that it no longer has.
    pub(super) fn missing(&self, parent: &Candidate) -> impl Iterator<Item = &str> {
        let stored = self.children.iter().filter(|(_, noted)| matches!(noted, Noted::Stored(_)));
        stored.map(|(id, _)| id.as_str()).filter(|id| parent.children.iter().all(|child| child.id != *id))
    }
}
