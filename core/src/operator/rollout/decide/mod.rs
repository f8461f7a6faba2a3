//! [`RolloutRules::decide`]: what one event of a reconcile means for its parent.
//!
//! `admission` decides about the calls that change something, `waiting` about a parent that is refused, and `ending` about the end
//! of a reconcile.

mod admission;
mod ending;
mod waiting;

pub(crate) use waiting::HELD;

use super::candidate::Candidate;
use super::event::{Decision, RolloutEvent};
use super::notes::Notes;
use super::settings::RolloutRules;
use super::slots::{Holding, ParentCache, Slots};
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use crate::object::Key;
use crate::time::Duration;

/// One decision.
struct Case<'a> {
    rules: &'a RolloutRules,
    key: &'a Key,
    parent: &'a Candidate,
    slots: &'a mut Slots,
    cache: &'a dyn ParentCache,
    now: Duration,
}

impl RolloutRules {
    /// Decides about the parent `key` at the Unix time `now`. Deciding again about the same event changes nothing.
    pub fn decide(
        &self,
        now: Duration,
        key: &Key,
        parent: &Candidate,
        event: &RolloutEvent,
        slots: &mut Slots,
        cache: &dyn ParentCache,
    ) -> Decision {
        let mut case = Case { rules: self, key, parent, slots, cache, now };
        let decision = match event {
            RolloutEvent::End(_) if parent.has_deleted_claim => case.end_without_slot(),
            RolloutEvent::End(ending) => case.end(ending),
            RolloutEvent::MayRollOut | RolloutEvent::Write(_) | RolloutEvent::Prune => case.request(event),
        };
        let may_write_later =
            self.is_automatic && decision.write.as_ref().is_some_and(|state| case.stays_complete(state));
        Decision { may_write_later, ..decision }
    }
}

/// What is known about the parent, and its next state.
impl Case<'_> {
    fn changing(&self) -> Option<RolloutPhase> {
        self.parent.state.as_ref().map(|state| state.phase).filter(|phase| phase.is_changing())
    }

    /// True if `state` only repeats the creation note, or gives a complete parent its new generation.
    fn stays_complete(&self, state: &RolloutState) -> bool {
        let is_implied = match &self.parent.state {
            None => self.parent.completed() == Some(self.rules.revision()),
            // A CRD that drops the generation is reported by a write of the state alone. Only such a write lowers a generation
            // that comes from a backup.
            Some(stored) => {
                stored.generation.is_some()
                    && stored.generation <= self.parent.generation
                    && !self.parent.is_condition_false
                    && *stored == RolloutState { generation: stored.generation, ..state.clone() }
            }
        };
        state.phase == RolloutPhase::Complete && is_implied
    }

    fn is_released(&self) -> bool {
        self.parent.is_released_for(self.rules.revision())
    }

    /// The notes that this revision has written.
    fn notes(&self) -> Notes {
        let state = self.parent.state.as_ref().filter(|state| state.target == self.rules.revision());
        state.map(|state| state.notes.clone()).unwrap_or_default()
    }

    /// Whether the children were ready before this revision. An error of the reconciler says nothing about that.
    fn is_ready(&self, notes: &Notes) -> bool {
        // A certificate that is being renewed before `may_roll_out` does not make the parent a broken one.
        let mut counted = self
            .parent
            .children
            .iter()
            .filter(|child| !child.is_applied || (child.is_workload && self.rules.is_automatic));
        counted.all(|child| child.is_ready)
            && !self.parent.lacks_workload()
            && notes.missing(self.parent).next().is_none()
    }

    /// Tells the slots in which phase the parent is going to be.
    fn hold(&mut self, phase: RolloutPhase, is_troubled: bool) {
        let holding = match phase {
            RolloutPhase::Progressing => Some(Holding { is_canary: self.parent.is_canary, is_troubled }),
            RolloutPhase::Repairing => Some(Holding::default()),
            RolloutPhase::Complete | RolloutPhase::Waiting | RolloutPhase::Held | RolloutPhase::Released => None,
        };
        self.slots.set_holding(self.key, holding);
    }

    fn enter(&self, phase: RolloutPhase, notes: Notes) -> Decision {
        let state = self.state_in(phase, notes);
        let was_edited = phase == RolloutPhase::Complete && self.parent.is_condition_false;
        let is_stored = self.parent.state.as_ref() == Some(&state) && !was_edited;
        Decision { write: (!is_stored).then_some(state), ..Decision::default() }
    }

    fn state_in(&self, phase: RolloutPhase, notes: Notes) -> RolloutState {
        let earlier = self.parent.state.as_ref();
        let is_waiting = matches!(phase, RolloutPhase::Waiting | RolloutPhase::Held);
        let completed = match earlier {
            _ if phase == RolloutPhase::Complete => self.rules.revision(),
            None => self.parent.completed().filter(|_| !self.parent.is_new()).unwrap_or(UNKNOWN_REVISION),
            // Its children are no longer those of the revision that it last completed.
            Some(state) if is_waiting && state.phase.is_changing() => &state.target,
            Some(state) => &state.completed,
        };
        // An edit stays pending until it is admitted. A generation beyond the parent's comes from a backup.
        let passed = earlier.and_then(|state| state.generation).filter(|known| Some(*known) <= self.parent.generation);
        RolloutState {
            phase,
            completed: completed.into(),
            target: self.rules.revision().into(),
            generation: passed.filter(|_| is_waiting).or(self.parent.generation),
            since: earlier.map_or(0, |state| state.since),
            notes,
        }
    }
}
