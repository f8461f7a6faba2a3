//! [`Census::decide`]: what one event of a reconcile means for its parent.
//!
//! `admission` decides about the calls that change something, `waiting` about a parent that is refused, and `ending` about the end
//! of a reconcile.

mod admission;
mod ending;
mod waiting;

pub(crate) use waiting::HELD;

use super::candidate::Candidate;
use super::census::{Census, Role};
use super::event::{Decision, RolloutEvent};
use super::notes::{Blame, Notes, Trial};
use super::settings::RolloutRules;
use super::slots::Slots;
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use crate::object::Key;
use crate::time::Duration;

/// One decision.
struct Case<'a> {
    rules: &'a RolloutRules,
    key: &'a Key,
    parent: &'a Candidate,
    slots: &'a mut Slots,
    census: Census<'a>,
}

impl Census<'_> {
    /// Decides about the parent `key`. Deciding again about the same event changes nothing.
    pub(crate) fn decide(self, key: &Key, parent: &Candidate, event: &RolloutEvent, slots: &mut Slots) -> Decision {
        slots.catch_up(self);
        let mut case = Case { rules: self.rules, key, parent, slots, census: self };
        let decision = match event {
            RolloutEvent::End(_) if parent.has_deleted_claim => case.end_without_slot(),
            RolloutEvent::End(ending) => case.end(ending),
            RolloutEvent::MayRollOut | RolloutEvent::Write(_) | RolloutEvent::Prune => case.request(event),
        };
        let may_write_later =
            self.rules.is_automatic && decision.write.as_ref().is_some_and(|state| case.stays_complete(state));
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
                    && !self.parent.is_condition_untrue
                    && *stored == RolloutState { generation: stored.generation, ..state.clone() }
            }
        };
        state.phase == RolloutPhase::Complete && is_implied
    }

    /// True if it begins to wait with an edit that the last revision has failed to apply. Only a further edit may go first.
    fn has_failed_edit(&self, notes: &Notes) -> bool {
        let is_complete = self.parent.state.as_ref().is_some_and(|state| state.phase == RolloutPhase::Complete);
        self.rules.is_automatic && is_complete && notes.was_failing && self.parent.is_generation_observed()
    }

    /// True if this is its previous revision. One that has none may be younger, and follows the others to an older version.
    fn is_rolled_back(&self) -> bool {
        match self.parent.state.as_ref().and_then(|state| state.notes.before.as_deref()) {
            Some(before) => before == self.rules.revision(),
            None if self.parent.completed().is_some_and(|completed| self.rules.is_newer_than(completed)) => false,
            None => self.census.count(Role::Returning) > 0,
        }
    }

    fn read_own_pods(&self) -> Decision {
        Decision { read_pods_of: [self.key.clone()].into(), ..Decision::default() }
    }

    fn is_released(&self) -> bool {
        self.parent.is_released_for(self.rules.revision())
    }

    /// The state that this revision has written.
    fn own_state(&self) -> Option<&RolloutState> {
        self.parent.state.as_ref().filter(|state| state.target == self.rules.revision())
    }

    /// The notes that this revision has written.
    fn notes(&self) -> Notes {
        self.own_state().map(|state| state.notes.clone()).unwrap_or_default()
    }

    /// The notes that any revision has written.
    fn stored_notes(&self) -> Notes {
        self.parent.state.as_ref().map(|state| state.notes.clone()).unwrap_or_default()
    }

    fn since(&self) -> u64 {
        self.parent.state.as_ref().map_or(0, |state| state.since)
    }

    /// What is left of a repair timeout that began at this Unix time.
    fn timeout_left(&self, start: u64) -> Option<Duration> {
        self.time_left(start, self.rules.repair_timeout())
    }

    fn time_left(&self, start: u64, duration: Duration) -> Option<Duration> {
        let left = Duration::from_secs(start).saturating_add(duration).saturating_sub(self.census.now);
        (!left.is_zero()).then_some(left)
    }

    fn enter(&self, phase: RolloutPhase, notes: Notes) -> Decision {
        self.store(self.state_in(phase, notes))
    }

    /// An edit stays pending, because the reconcile may not have applied it.
    fn enter_without_edit(&self, phase: RolloutPhase, trial: Trial) -> Decision {
        self.store(RolloutState { generation: self.admitted_generation(), ..self.state_in(phase, trial.into()) })
    }

    fn store(&self, state: RolloutState) -> Decision {
        let was_edited = state.phase == RolloutPhase::Complete && self.parent.is_condition_untrue;
        let is_stored = self.parent.state.as_ref() == Some(&state) && !was_edited;
        let holds = |state: &RolloutState| self.rules.roles(state, false).contains(&Role::Holder);
        let had_slot = self.parent.state.as_ref().is_some_and(|earlier| {
            holds(earlier) && (earlier.phase == RolloutPhase::Progressing || self.phase_without_new_slot().is_some())
        });
        Decision { takes_slot: holds(&state) && !had_slot, write: (!is_stored).then_some(state), ..Decision::default() }
    }

    /// A generation beyond the parent's comes from a backup.
    fn admitted_generation(&self) -> Option<i64> {
        let stored = self.parent.state.as_ref().and_then(|state| state.generation);
        stored.filter(|known| Some(*known) <= self.parent.generation).or(self.parent.generation)
    }

    fn state_in(&self, phase: RolloutPhase, mut notes: Notes) -> RolloutState {
        let revision = self.rules.revision();
        let is_waiting = matches!(phase, RolloutPhase::Waiting | RolloutPhase::Held);
        // The revision that its children are of, and the one that worked before.
        let (latest, before) = match &self.parent.state {
            None => (self.parent.completed().filter(|_| !self.parent.is_new()).unwrap_or(UNKNOWN_REVISION), None),
            Some(state) if state.phase.is_changing() => (&*state.target, Some(&*state.completed)),
            Some(state) => (&*state.completed, state.notes.before.as_deref()),
        };
        let is_latest_unproven = self.changing().is_some()
            || latest == UNKNOWN_REVISION
            || notes.trial.has_relapsed
            || notes.trial.blame == Blame::Withdrawn
            || self.stored_notes().failed_in_earlier_slot;
        let completed = match before {
            _ if phase == RolloutPhase::Complete => revision,
            Some(before) if phase.is_changing() && is_latest_unproven => before,
            Some(_) | None => latest,
        };
        let before = before.filter(|before| ![completed, UNKNOWN_REVISION].contains(before));
        let before = before.or_else(|| (is_waiting && self.is_rolled_back()).then_some(revision));
        notes.before = before.filter(|_| self.rules.is_automatic && !phase.is_changing()).map(Into::into);
        // An edit stays pending until it is admitted.
        let is_pending = is_waiting && !self.has_failed_edit(&notes);
        let generation = if is_pending { self.admitted_generation() } else { self.parent.generation };
        RolloutState {
            phase,
            completed: completed.into(),
            target: revision.into(),
            generation,
            since: self.since(),
            notes,
        }
    }
}
