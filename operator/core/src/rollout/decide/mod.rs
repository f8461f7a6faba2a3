//! [`Census::decide`]: what one event of a reconcile means for its parent.
//! Start with `admission`, which has the table of who gets a slot. `ending` is for the end of a reconcile.

mod admission;
mod baseline;
mod ending;
mod next_state;
mod position;
mod relapse;
mod turn_end;
mod waiting;
mod waiting_notes;

use super::census::{Census, Role};
use super::notes::{NotedChild, Notes, RefusedWrite, can_store};
use super::settings::RolloutRules;
use super::slots::{Rank, Slots};
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use super::trial::Slot;
use super::trial::{Blame, Duty, Evidence, History, Pods, Setback, Trial};
use super::{Candidate, ChildWrite, Restarts, RolloutDecision, RolloutEnding, RolloutEvent, StoredChild};
use crate::releases;
use informer_core::object::Key;
use informer_core::time::Duration;
use position::Position;

/// How many of the first parents to succeed are [sentinels](Role::Sentinel).
const SENTINELS: usize = 3;

/// The inputs of one decision.
struct Case<'a> {
    rules: &'a RolloutRules,
    key: &'a Key,
    parent: &'a Candidate,
    /// The notes in the parent's status, whichever revision has written them.
    stored_notes: &'a Notes,
    position: Position,
    slots: &'a mut Slots,
    census: Census<'a>,
}

impl Census<'_> {
    /// Decides about the parent `key`. Deciding again about the same event changes nothing.
    pub(crate) fn decide(
        self,
        key: &Key,
        parent: &Candidate,
        event: &RolloutEvent,
        slots: &mut Slots,
    ) -> RolloutDecision {
        slots.catch_up(self);
        let no_notes = Notes::default();
        let stored_notes = parent.state.as_ref().map_or(&no_notes, |state| &state.notes);
        let position = Position::of(parent, self.rules);
        let mut case = Case { rules: self.rules, key, parent, stored_notes, position, slots, census: self };
        let decision = match event {
            RolloutEvent::End(_) if parent.has_deleted_claim => case.stop_for_deleted_pvc(),
            RolloutEvent::End(ending) => case.end(ending),
            RolloutEvent::MayRollOut
            | RolloutEvent::Write(_)
            | RolloutEvent::Prune
            | RolloutEvent::PruneConfiguration => case.call(event),
        };
        let may_write_later = decision.write.as_ref().is_some_and(|state| case.may_write_later(state));
        RolloutDecision { may_write_later, ..decision }
    }
}

impl Case<'_> {
    /// True if the operator has gone back to this revision. A parent that has no earlier revision may have been created
    /// since, so it follows the other parents, unless the version numbers show an upgrade.
    fn is_rollback(&self) -> bool {
        match &self.stored_notes.before {
            Some(before) => before == self.rules.revision(),
            None if self.parent.completed().is_some_and(|it| releases::is_older(it, self.rules.revision())) => false,
            None => self.census.count(Role::Returning) > 0,
        }
    }

    fn state_for_this_revision(&self) -> Option<&RolloutState> {
        self.parent.state.as_ref().filter(|state| state.target == self.rules.revision())
    }

    fn trial_of_this_revision(&self) -> Trial {
        self.state_for_this_revision().map(|state| state.notes.trial).unwrap_or_default()
    }

    /// What is left of a repair timeout that began at this Unix time.
    fn timeout_left(&self, start: u64) -> Option<Duration> {
        self.time_left(start, self.rules.repair_timeout())
    }

    fn time_left(&self, start: u64, duration: Duration) -> Option<Duration> {
        let left = Duration::from_secs(start).saturating_add(duration).saturating_sub(self.census.now);
        (!left.is_zero()).then_some(left)
    }
}
