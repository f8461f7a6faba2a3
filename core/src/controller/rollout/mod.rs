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
mod slots;
mod state;
#[cfg(test)]
mod tests;

pub use slots::{ParentCache, Slots};
pub use state::{Phase, RolloutState};

use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use serde_json::Value;
use state::UNKNOWN_REVISION;

/// With it, an administrator holds or releases one parent.
pub const ROLLOUT_ANNOTATION: &str = "informer-rollout";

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

/// What decides about one parent.
pub struct Candidate<'a> {
    /// From its status.
    pub state: Option<&'a RolloutState>,
    /// The value of [`ROLLOUT_ANNOTATION`].
    pub annotation: Option<&'a str>,
    /// Its `metadata.generation`.
    pub generation: Option<i64>,
    /// It has children that this reconcile has not applied yet.
    pub has_children: bool,
}

/// The decision about one parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admittance {
    /// It goes ahead without a new slot, in this phase.
    Pass(Phase),
    /// It waits for an administrator.
    Hold,
    /// It goes ahead if a slot is free.
    NeedsSlot,
    /// It takes a slot even beyond the limit, because its spec was edited, and only this revision can apply that.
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

    /// Fails if the revision could not be stored.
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
        match parent.state {
            Some(state) if state.phase.is_changing() => {
                Admittance::Pass(if is_released { Phase::Released } else { state.phase })
            }
            Some(state) if state.completed == self.revision() => Admittance::Pass(Phase::Complete),
            _ if is_held => Admittance::Hold,
            None if !parent.has_children => Admittance::Pass(Phase::Complete),
            _ if is_released => Admittance::Pass(Phase::Released),
            _ if parent.has_pending_edit() => Admittance::Edited,
            _ => Admittance::NeedsSlot,
        }
    }

    /// The state of `parent` in `phase`, unless it has that state already.
    pub fn enter(&self, parent: &Candidate<'_>, phase: Phase) -> Option<RolloutState> {
        let earlier = parent.state.map_or(UNKNOWN_REVISION, |state| &state.completed);
        // An edit is recorded only once it has been applied. A generation beyond the parent's comes from a backup.
        let applied = parent.state.and_then(|state| state.generation).filter(|known| Some(*known) <= parent.generation);
        let state = RolloutState {
            phase,
            completed: if phase == Phase::Complete { self.revision() } else { earlier }.into(),
            target: self.revision().into(),
            generation: applied.or(parent.generation),
            since: parent.state.map_or(0, |state| state.since),
        };
        (parent.state != Some(&state)).then_some(state)
    }

    /// The state after a reconcile that has passed the gate and applied all children, unless it is unchanged.
    pub fn finish<E>(
        &self,
        state: &RolloutState,
        generation: Option<i64>,
        is_ready: impl FnOnce() -> Result<bool, E>,
    ) -> Result<Option<RolloutState>, E> {
        let is_done = if state.phase.is_changing() { is_ready()? } else { state.generation != generation };
        let revision = || self.revision().into();
        let complete =
            || RolloutState { phase: Phase::Complete, completed: revision(), target: revision(), generation, since: 0 };
        Ok(is_done.then(complete))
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
    /// True if its spec has changed since a reconcile last applied all children.
    pub fn has_pending_edit(&self) -> bool {
        let generations = self.state.and_then(|state| state.generation).zip(self.generation);
        generations.is_some_and(|(applied, current)| applied < current)
    }
}
