//! [`Census::decide`]: what one event of a reconcile means for its parent.
//! `admission` has the table of who gets a slot, and `ending` that for the end of a reconcile. Start with those.

mod admission;
mod baseline;
mod ending;
mod next_state;
mod position;
mod turn_end;
mod waiting;

pub(crate) use waiting::HELD;

use super::census::{Census, Role};
use super::notes::{Blame, Noted, Notes, Trial, UNKNOWN_HASH, can_store};
use super::slots::{Rank, Slot, Slots};
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use super::{Candidate, ChildWrite, Decision, Restarts, RolloutEnding, RolloutEvent, RolloutRules, StoredChild};
use crate::object::Key;
use crate::time::Duration;
use position::Position;

/// How many of the first parents to succeed are [sentinels](Role::Sentinel).
const SENTINELS: usize = 3;

/// The inputs of one decision.
struct Case<'a> {
    rules: &'a RolloutRules,
    key: &'a Key,
    parent: &'a Candidate,
    position: Position,
    slots: &'a mut Slots,
    census: Census<'a>,
}

impl Census<'_> {
    /// Decides about the parent `key`. Deciding again about the same event changes nothing.
    pub(crate) fn decide(self, key: &Key, parent: &Candidate, event: &RolloutEvent, slots: &mut Slots) -> Decision {
        slots.catch_up(self);
        let position = Position::of(parent, self.rules);
        let mut case = Case { rules: self.rules, key, parent, position, slots, census: self };
        let decision = match event {
            RolloutEvent::End(_) if parent.has_deleted_claim => case.stop_for_deleted_pvc(),
            RolloutEvent::End(ending) => case.end(ending),
            RolloutEvent::MayRollOut | RolloutEvent::Write(_) | RolloutEvent::Prune => case.call(event),
        };
        let may_write_later =
            self.rules.is_automatic && decision.write.as_ref().is_some_and(|state| case.stays_complete(state));
        Decision { may_write_later, ..decision }
    }
}

impl Case<'_> {
    /// True if the operator has gone back to this revision. A parent that has no earlier revision may have been created
    /// since, so it follows the other parents, unless the version numbers show an upgrade.
    fn is_rollback(&self) -> bool {
        match self.parent.notes().and_then(|notes| notes.before.as_deref()) {
            Some(before) => before == self.rules.revision(),
            None if self.parent.completed().is_some_and(|completed| self.rules.is_newer_than(completed)) => false,
            None => self.census.count(Role::Returning) > 0,
        }
    }

    /// The stored state, if this revision has written it.
    fn own_state(&self) -> Option<&RolloutState> {
        self.parent.state.as_ref().filter(|state| state.target == self.rules.revision())
    }

    fn own_notes(&self) -> Option<&Notes> {
        self.own_state().map(|state| &state.notes)
    }

    fn own_trial(&self) -> Trial {
        self.own_notes().map(|notes| notes.trial).unwrap_or_default()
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
