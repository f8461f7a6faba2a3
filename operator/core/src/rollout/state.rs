//! [`RolloutState`]: the condition on a parent. It is a stored format; see `docs/stored-formats.md`.
//!
//! Its reason is the phase. Its message is `v1 -> v2`, or `v2` when complete. A second condition has the [`Notes`].

use super::notes::Notes;
use crate::json::items;
use crate::view::{ConditionView, conditions, metadata};
use alloc::format;
use alloc::string::String;
use informer_core::__private::wire::rfc3339;
use informer_core::object::Condition;
use serde_json::{Value, json};

/// The completed revision of a parent that has completed none, or has given up its slot.
pub(super) const UNKNOWN_REVISION: &str = "none";

const ARROW: &str = " -> ";

/// The reason of the condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutPhase {
    /// The parent's children are those of the completed revision.
    Complete,
    /// No slot is free.
    Waiting,
    /// An administrator holds it.
    Held,
    /// The parent was ready when it was admitted, has failed in an earlier slot, or has relapsed.
    Progressing,
    /// The parent was not ready when it was admitted, or its failure has proved to be its own.
    Repairing,
    /// An administrator has admitted it, and it holds no slot.
    Released,
}

impl RolloutPhase {
    /// In the order in which they are shown.
    pub const ALL: [RolloutPhase; 6] =
        [Self::Complete, Self::Progressing, Self::Repairing, Self::Released, Self::Waiting, Self::Held];

    /// The reason in the condition.
    pub fn name(self) -> &'static str {
        match self {
            RolloutPhase::Complete => "Complete",
            RolloutPhase::Waiting => "Waiting",
            RolloutPhase::Held => "Held",
            RolloutPhase::Progressing => "Progressing",
            RolloutPhase::Repairing => "Repairing",
            RolloutPhase::Released => "Released",
        }
    }

    /// True during the parent's turn, in which its children may be of any revision.
    pub fn is_changing(self) -> bool {
        matches!(self, RolloutPhase::Progressing | RolloutPhase::Repairing | RolloutPhase::Released)
    }

    pub(super) fn is_waiting(self) -> bool {
        matches!(self, RolloutPhase::Waiting | RolloutPhase::Held)
    }

    fn status(self) -> &'static str {
        match self {
            RolloutPhase::Complete => "True",
            RolloutPhase::Waiting | RolloutPhase::Held => "False",
            RolloutPhase::Progressing | RolloutPhase::Repairing | RolloutPhase::Released => "Unknown",
        }
    }
}

/// The rollout state of one parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutState {
    /// The condition's reason.
    pub phase: RolloutPhase,
    /// The last revision that it has completed.
    pub completed: String,
    /// The revision of the operator that wrote this.
    pub target: String,
    /// The generation that was last admitted.
    pub generation: Option<i64>,
    /// The Unix time of the last change of the condition's status.
    pub since: u64,
    /// From a second condition.
    pub notes: Notes,
}

impl RolloutState {
    pub(super) fn read(parent: &Value, condition_type: &str) -> Option<Self> {
        let condition = conditions(parent).find(condition_type)?;
        let known_phase = RolloutPhase::ALL.into_iter().find(|phase| condition.reason() == phase.name());
        // A reason from a later release may mean that the children have changed.
        let phase = known_phase.unwrap_or(RolloutPhase::Progressing);
        let (completed, target) = completed_and_target(condition);

        // An earlier release of the library may have changed the phase or applied an edit, and left the notes in place.
        let notes_condition = conditions(parent).find(&notes_type(condition_type));
        let notes_condition = notes_condition.filter(|it| it.reason() == phase.name()).unwrap_or(ConditionView::ABSENT);
        let mut notes = Notes::parse(notes_condition.message(), target);
        if notes_condition.observed_generation() != condition.observed_generation() {
            notes.trial.touch();
        }
        Some(RolloutState {
            notes,
            phase,
            completed: completed.into(),
            target: target.into(),
            generation: condition.observed_generation(),
            since: condition.last_transition().seconds().unwrap_or(0),
        })
    }

    /// The condition's message.
    pub fn message(&self) -> String {
        let RolloutState { phase, completed, target, .. } = self;
        if *phase == RolloutPhase::Complete { completed.clone() } else { format!("{completed}{ARROW}{target}") }
    }

    /// The condition of a complete parent, for a write that sets its generation and time.
    pub fn condition(&self, condition_type: &str) -> Condition {
        Condition::new(condition_type, self.phase == RolloutPhase::Complete, self.phase.name(), self.message())
    }

    /// The merge patch of the status that gives `parent` this state at the Unix time `now`, if its version is the same.
    pub fn patch(&self, parent: &Value, condition_type: &str, now: u64) -> Value {
        let stored = conditions(parent).find(condition_type);
        let time = stored.and_then(|stored| self.kept_time(stored)).map_or_else(|| rfc3339(now), String::from);
        let condition = |type_: &str, message: String| {
            json!({
                "type": type_, "status": self.phase.status(), "reason": self.phase.name(), "message": message,
                "observedGeneration": self.generation, "lastTransitionTime": time,
            })
        };

        let mut conditions = items(conditions(parent).0).to_vec();
        match conditions.iter_mut().find(|one| ConditionView(one).has_type(condition_type)) {
            Some(stored) => *stored = condition(condition_type, self.message()),
            None => conditions.push(condition(condition_type, self.message())),
        }
        let notes_type = notes_type(condition_type);
        conditions.retain(|one| !ConditionView(one).has_type(&notes_type));
        conditions.extend(self.notes.clone().message(&self.target).map(|message| condition(&notes_type, message)));
        json!({"metadata": {"resourceVersion": metadata(parent).resource_version()}, "status": {"conditions": conditions}})
    }

    /// The repair timeout runs from `lastTransitionTime`, so a turn for another revision gets a new one.
    fn kept_time<'a>(&self, stored: ConditionView<'a>) -> Option<&'a str> {
        let (_, stored_target) = completed_and_target(stored);
        let is_new_turn = self.phase.is_changing() && stored_target != self.target;
        stored.last_transition().text().filter(|_| stored.status() == self.phase.status() && !is_new_turn)
    }

    /// True if `stored` has all of this state, and a time. A CRD or a cached type may drop parts of a condition.
    pub fn is_kept_in(&self, stored: Option<&RolloutState>) -> bool {
        stored.is_some_and(|stored| stored.since > 0 && *stored == RolloutState { since: stored.since, ..self.clone() })
    }
}

fn completed_and_target(condition: ConditionView<'_>) -> (&str, &str) {
    condition.message().split_once(ARROW).unwrap_or((condition.message(), condition.message()))
}

fn notes_type(condition_type: &str) -> String {
    format!("{condition_type}Notes")
}
