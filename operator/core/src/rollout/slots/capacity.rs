//! [`Capacity`]: how many slots there are, and which waiting parents can take the free ones.
//!
//! A parent with a slot is a *holder*. One that keeps its slot beyond the repair timeout is *overdue*. The revision
//! *is proven* once a healthy parent has run it for that timeout.
//!
//! | The holder's [`Role`] | Its failure is blamed on | After the repair timeout, its slot is |
//! |---|---|---|
//! | `Blamed` | the revision | kept |
//! | `Disrupted`, `Doubtful` | a disruption, or nothing yet | kept, unless the revision is proven or the next parent is broken |
//! | any other | the parent, or a withdrawn revision | free |

use super::reservations::Reservations;
use super::{Census, Role, RolloutPhase};
use crate::rollout::trial::Slot;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use informer_core::Key;

/// The default limit is at most this part of the parents.
const LARGEST_SHARE: usize = 10;

/// The order in which waiting parents get a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::rollout) enum Rank {
    /// A canary that is ready, and has failed neither in its reconciles nor in an earlier slot.
    Canary,
    /// It has failed at an earlier revision, of which this one may be the correction.
    FailedEarlier,
    Edited,
    Ready,
    /// It has become unready recently, or its reconciles have failed, so its result says little about the revision.
    Unready,
    /// It has been unready for the repair timeout, so it has nothing to lose.
    Broken,
}

/// A place in the queue, which is sorted by these fields.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Waiter {
    pub(super) rank: Rank,
    pub(super) key: Key,
    pub(super) may_take_spare: bool,
}

pub(super) struct Capacity<'a> {
    pub(super) census: Census<'a>,
    pub(super) reservations: &'a Reservations,
    pub(super) next_rank: Option<Rank>,
}

impl Capacity<'_> {
    /// The number of slots. By default, each success adds one, and there is only one while a holder is in trouble.
    pub(super) fn limit(&self) -> usize {
        let census = self.census;
        census.rules.fixed_limit().unwrap_or_else(|| {
            let parents: usize = RolloutPhase::ALL.into_iter().map(|phase| census.cache.count(phase.name())).sum();
            let is_troubled = self.recent_or_reserved(Role::Failed) > 0 || self.overdue() > 0;
            if is_troubled { 1 } else { (1 + census.count(Role::Success)).min(parents / LARGEST_SHARE).max(1) }
        })
    }

    pub(super) fn offers<'q>(&self, mut queue: impl Iterator<Item = &'q Waiter>) -> Vec<(&'q Key, Slot)> {
        let limit = self.limit();
        if limit == 0 {
            return Vec::new();
        }
        let overdue = self.overdue();
        let occupied = self.recent_or_reserved(Role::Holder) + overdue;
        let free = limit.saturating_sub(occupied);
        let regular = |waiter: &'q Waiter| (&waiter.key, Slot::Regular);
        if free > 0 && self.next_rank == Some(Rank::Canary) {
            queue.take(free).take_while(|waiter| waiter.rank == Rank::Canary).map(regular).collect()
        } else if free > 0 && !self.awaits_canary(overdue) {
            queue.take(free).map(regular).collect()
        } else if self.are_all_in_doubt(occupied) && self.recent_or_reserved(Role::Spare) == 0 {
            Vec::from_iter(queue.find(|waiter| waiter.may_take_spare).map(|waiter| (&waiter.key, Slot::Spare)))
        } else {
            Vec::new()
        }
    }

    /// A canary in its turn stops the others: for the repair timeout, and after that while any holder is overdue.
    fn awaits_canary(&self, overdue: usize) -> bool {
        self.recent_or_reserved(Role::Canary) > 0 || (overdue > 0 && self.census.count(Role::Canary) > 0)
    }

    /// If each slot has an overdue holder that its user may have broken, nothing shows whether the revision works.
    fn are_all_in_doubt(&self, occupied: usize) -> bool {
        !self.census.is_proven() && self.census.old(Role::Doubtful) == occupied
    }

    /// The overdue holders, if they have stopped the rollout.
    pub(super) fn blockers(&self) -> BTreeSet<Key> {
        let overdue = self.overdue();
        let is_stopped = overdue > 0 && (overdue >= self.limit() || self.census.old(Role::Canary) > 0);
        let is_spare_in_use = self.census.recent(Role::Spare) > 0;
        if !is_stopped || is_spare_in_use {
            return BTreeSet::new();
        }
        self.lasting_roles().iter().flat_map(|role| self.census.old_keys(*role)).collect()
    }

    /// The roles with which a holder keeps its slot after the repair timeout.
    fn lasting_roles(&self) -> &'static [Role] {
        let has_nothing_to_lose = self.next_rank == Some(Rank::Broken);
        if has_nothing_to_lose || self.census.is_proven() {
            &[Role::Blamed]
        } else {
            &[Role::Blamed, Role::Disrupted, Role::Doubtful]
        }
    }

    fn overdue(&self) -> usize {
        self.lasting_roles().iter().map(|role| self.census.old(*role)).sum()
    }

    fn recent_or_reserved(&self, role: Role) -> usize {
        self.census.recent(role) + self.reservations.count(role)
    }
}
