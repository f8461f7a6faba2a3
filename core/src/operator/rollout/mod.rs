//! [`Rollout`]: limits how many parents change at once when the operator's revision changes.
//!
//! ```text
//!                  ┌─ hold annotation ─► Held
//! Complete at  ────┼─ no free slot ────► Waiting          both are decided again in each reconcile
//! another revision ├─ slot, or own edit ─► Progressing ─┐  Repairing if it was not ready before
//!                  └─ release annotation ─► Released ───┴─ all children ready ─► Complete
//! ```
//!
//! The state is a condition on the parent, and is written before any child. [`Slots`] covers the time until the cache has it.

#[cfg(test)]
mod model;
mod setback;
mod slots;
mod state;
#[cfg(test)]
mod tests;

pub use setback::Setback;
pub use slots::{ParentCache, Slots};
pub use state::{Phase, RolloutState};

use super::field_mask::FieldMask;
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use serde_json::Value;
use state::UNKNOWN_REVISION;

/// With it, an administrator holds or releases one parent.
pub const ROLLOUT_ANNOTATION: &str = "informer-rollout";

/// What the rules read of a parent.
pub const ROLLOUT_FIELDS: FieldMask = FieldMask(&[
    ("metadata", FieldMask(&[("annotations", FieldMask(&[(ROLLOUT_ANNOTATION, FieldMask::ALL)]))])),
    ("status", FieldMask(&[("conditions", FieldMask::ALL)])),
]);

const MAX_REVISION_BYTES: usize = 128;

/// The operator's revision, and how many parents may change to it at once. Pass it to `Controller::rollout`.
///
/// ```
/// use informer_core::controller::Rollout;
///
/// let rollout = Rollout::new(env!("CARGO_PKG_VERSION")).max_parents(2);
/// # drop(rollout);
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to `Controller::rollout`"]
pub struct Rollout {
    revision: String,
    max_parents: usize,
    repair_timeout: Duration,
    condition_type: String,
}

impl Rollout {
    /// Creates a rollout to this revision of the operator.
    ///
    /// `revision` must change whenever the operator may produce other children for the same spec, for example with its version
    /// or its default image. It has 1 to 128 ASCII characters and no spaces, and is not `none`; otherwise `may_roll_out` fails.
    pub fn new(revision: impl Into<String>) -> Self {
        Rollout {
            revision: revision.into(),
            max_parents: 1,
            repair_timeout: Duration::from_secs(600),
            condition_type: "RolledOut".into(),
        }
    }

    /// Sets how many parents may change at once, in each shard. The default is 1. With 0, an administrator releases each one.
    #[doc(alias = "maxUnavailable", alias = "slots")]
    pub fn max_parents(mut self, count: usize) -> Self {
        self.max_parents = count;
        self
    }

    /// Sets how long a parent that was already not ready counts towards the limit. The default is 10 minutes.
    pub fn repair_timeout(mut self, timeout: Duration) -> Self {
        self.repair_timeout = timeout;
        self
    }

    /// Renames the condition `RolledOut`. Each controller of the same parents needs its own.
    pub fn condition_type(mut self, name: &str) -> Self {
        self.condition_type = name.into();
        self
    }
}

/// The inputs to the decision about one parent.
pub struct Candidate<'a> {
    /// From its status.
    pub state: Option<&'a RolloutState>,
    /// The value of [`ROLLOUT_ANNOTATION`].
    pub annotation: Option<&'a str>,
    /// The parent's `metadata.generation`.
    pub generation: Option<i64>,
    /// The parent has children that this reconcile has not applied yet, or they were restored and wait to be adopted.
    pub has_children: bool,
}

/// The decision about one parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admittance {
    /// The parent goes ahead without a new slot, in this phase.
    Pass(Phase),
    /// The parent waits for an administrator.
    Hold,
    /// The parent goes ahead if a slot is free.
    NeedsSlot,
    /// The parent takes a slot even beyond the limit, because its spec was edited, and only this revision can apply
    /// that.
    Edited,
}

/// The rules of a [`Rollout`].
#[derive(Clone, Debug)]
pub struct RolloutRules(Rollout);

impl RolloutRules {
    /// The rules for these settings.
    pub fn new(rollout: Rollout) -> Self {
        RolloutRules(rollout)
    }

    /// Validates the revision. Fails if it could not be stored.
    pub fn check(&self) -> Result<(), String> {
        let revision = self.revision();
        let is_valid = (1..=MAX_REVISION_BYTES).contains(&revision.len())
            && revision.bytes().all(|byte| byte.is_ascii_graphic())
            && revision != UNKNOWN_REVISION;
        let rule = "it needs 1 to 128 ASCII characters without spaces, and cannot be \"none\"";
        if is_valid { Ok(()) } else { Err(format!("the revision {revision:?} is invalid: {rule}")) }
    }

    /// The operator's revision.
    pub fn revision(&self) -> &str {
        &self.0.revision
    }

    /// The number of slots.
    pub fn max_parents(&self) -> usize {
        self.0.max_parents
    }

    /// The type of the condition.
    pub fn condition_type(&self) -> &str {
        &self.0.condition_type
    }

    /// The state in a parent's status.
    pub fn state(&self, parent: &Value) -> Option<RolloutState> {
        RolloutState::read(parent, self.condition_type())
    }

    /// Decides about a parent whose reconcile has reached the gate.
    pub fn admit(&self, parent: &Candidate<'_>) -> Admittance {
        let released_for = parent.annotation.and_then(|value| value.strip_prefix("release:"));
        let is_released = released_for == Some(self.revision());
        // A misspelt value must not let a parent through that was meant to wait.
        let is_held = parent.annotation.is_some_and(|value| !value.is_empty()) && released_for.is_none();
        let is_rollback = parent.state.is_some_and(|state| state.completed == self.revision());
        // A parent that is still changing has been admitted only to the revision that it was changing to.
        let is_admitted = is_rollback || parent.state.is_some_and(|state| state.target == self.revision());
        let changing = parent.state.map(|state| state.phase).filter(|phase| phase.is_changing());
        match changing {
            Some(_) if is_released => Admittance::Pass(Phase::Released),
            Some(phase) if is_admitted => Admittance::Pass(phase),
            _ if is_rollback => Admittance::Pass(Phase::Complete),
            _ if is_held => Admittance::Hold,
            Some(Phase::Progressing) => Admittance::Pass(Phase::Progressing),
            _ if parent.state.is_none() && !parent.has_children => Admittance::Pass(Phase::Complete),
            _ if is_released => Admittance::Pass(Phase::Released),
            _ if parent.has_pending_edit() => Admittance::Edited,
            _ => Admittance::NeedsSlot,
        }
    }

    /// The state of `parent` in `phase`, unless it has that state already.
    pub fn enter(&self, parent: &Candidate<'_>, phase: Phase) -> Option<RolloutState> {
        let is_waiting = matches!(phase, Phase::Waiting | Phase::Held);
        let completed = match parent.state {
            _ if phase == Phase::Complete => self.revision(),
            None => UNKNOWN_REVISION,
            // Its children are no longer those of the revision that it last completed.
            Some(state) if is_waiting && state.phase.is_changing() => &state.target,
            Some(state) => &state.completed,
        };
        // An edit stays pending until it has passed the gate. A generation beyond the parent's comes from a backup.
        let passed = parent.state.and_then(|state| state.generation).filter(|known| Some(*known) <= parent.generation);
        let state = RolloutState {
            phase,
            completed: completed.into(),
            target: self.revision().into(),
            generation: passed.filter(|_| is_waiting).or(parent.generation),
            since: parent.state.map_or(0, |state| state.since),
        };
        (parent.state != Some(&state)).then_some(state)
    }

    /// The state of a parent that was changing, once all of its children are ready.
    pub fn complete(&self, state: &RolloutState) -> RolloutState {
        RolloutState { phase: Phase::Complete, completed: self.revision().into(), ..state.clone() }
    }

    /// The phase in which a parent is counted. One that has not reached the gate yet counts as waiting.
    pub fn counted_phase(&self, state: Option<&RolloutState>) -> Phase {
        match state {
            Some(state) if state.phase.is_changing() => state.phase,
            Some(state) if state.completed == self.revision() => Phase::Complete,
            Some(state) if state.phase == Phase::Held => Phase::Held,
            Some(_) | None => Phase::Waiting,
        }
    }

    /// How much longer a parent holds its slot at most, at the Unix time `now`; `None` if it holds none.
    pub fn slot_time(&self, state: &RolloutState, now: Duration) -> Option<Duration> {
        match state.phase {
            Phase::Progressing => Some(Duration::MAX),
            Phase::Repairing => {
                let end = Duration::from_secs(state.since).saturating_add(self.0.repair_timeout);
                Some(end.saturating_sub(now)).filter(|left| !left.is_zero())
            }
            Phase::Complete | Phase::Waiting | Phase::Held | Phase::Released => None,
        }
    }

    /// How long a waiting parent may sleep. No event marks the end of a repair's timeout.
    pub fn recheck_interval(&self) -> Duration {
        (self.0.repair_timeout / 10).clamp(Duration::from_millis(100), Duration::from_secs(60))
    }
}

impl Candidate<'_> {
    /// True if its spec has changed since it last passed the gate.
    pub fn has_pending_edit(&self) -> bool {
        let generations = self.state.and_then(|state| state.generation).zip(self.generation);
        generations.is_some_and(|(applied, current)| applied < current)
    }
}
