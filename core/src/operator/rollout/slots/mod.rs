//! [`Slots`]: gives the free slots to the waiting parents, and wakes those that can take one.
//!
//! [`Capacity`] says what is free, and [`WaitQueue`] who is next. [`Reservations`] has the slots that the cache does
//! not show yet, and [`Expected`] the reconciles for which the others wait.

mod capacity;
mod expected;
mod queue;
mod reservations;

pub(super) use queue::Rank;

use super::census::{Census, Role};
use super::{Candidate, RolloutRules, RolloutState};
use crate::object::Key;
use crate::time::Duration;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use capacity::{Capacity, Vacancy};
use core::mem;
use expected::Expected;
use queue::WaitQueue;
use reservations::Reservations;

/// How many waiting parents name the holders of a rollback. Those change often, and each change costs this many writes.
const MAX_REPORTERS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    Regular,
    /// The one slot beyond the limit, in which a healthy parent shows whether the revision works.
    Spare,
}

/// The slots of one controller, in one term of its leader. A new leader's first reconciles fill the queue again.
#[derive(Default)]
pub struct Slots {
    reservations: Reservations,
    queue: WaitQueue,
    expected: Expected,
    /// The parents with a [crash](Self::report_crash) that is not stored as a relapse yet, and whether they were woken.
    crashed: BTreeMap<Key, bool>,
    /// The holders that the waiting parents were last woken to name in `Ready`.
    announced_blockers: BTreeSet<Key>,
    announced_delay: RollbackDelay,
    /// How many entries of the queue were looked at.
    #[cfg(test)]
    pub(super) visits: core::cell::Cell<usize>,
}

/// A rollback in which the parents that went back at once hold all slots. Both sets are empty at any other time.
#[derive(Default, PartialEq)]
pub(crate) struct RollbackDelay {
    pub(crate) holders: BTreeSet<Key>,
    /// The next waiting parents, which name the holders.
    pub(crate) reporters: BTreeSet<Key>,
}

impl Slots {
    /// Starts a term in which `parents` are going to be reconciled. A write of the last term may still be applied.
    pub fn begin_term(&mut self, now: Duration, parents: Vec<Key>) {
        let reservations = mem::take(&mut self.reservations);
        *self = Slots { reservations, expected: Expected::new(now, parents), ..Slots::default() };
    }

    /// A reconcile has ended. Unless it was refused a slot, its parent loses its place.
    pub fn reconciled(&mut self, now: Duration, key: &Key, is_waiting: bool) {
        self.expected.see(now, key);
        if is_waiting { self.expected.remove(key) } else { self.forget(key) }
    }

    /// Removes a parent that wants no slot, or is deleted.
    pub fn forget(&mut self, key: &Key) {
        self.expected.remove(key);
        self.queue.remove(key);
    }

    /// Reserves a slot, even beyond the limit, for the write of `state` to this version of `parent`.
    pub(crate) fn reserve(&mut self, rules: &RolloutRules, key: &Key, parent: &Candidate, state: &RolloutState) {
        self.forget(key);
        self.reservations.add(key, parent, rules.roles(state, parent.is_canary));
    }

    /// The server has rejected the write for which a slot was last reserved.
    pub(crate) fn cancel(&mut self, key: &Key) {
        self.reservations.cancel(key);
    }

    /// A container of this [sentinel](Role::Sentinel) has restarted since it completed the revision.
    pub(crate) fn report_crash(&mut self, key: Key) {
        self.crashed.entry(key).or_default();
    }

    /// Extends the wait for the expected parents that are in the work queue, or have left it since the last call. They
    /// will be reconciled, even behind many that hang. Call it when a reconcile begins, and before [`Self::wake`].
    pub fn wait_for_queued(&mut self, now: Duration, is_queued: impl Fn(&Key) -> bool) {
        self.expected.extend(now, &is_queued);
    }

    /// Returns the parents to reconcile. Call it after each change of the cache and each reconcile, and at the
    /// [interval](RolloutRules::recheck_interval).
    pub fn wake(&mut self, census: Census<'_>) -> Vec<Key> {
        for key in self.expected.expired_invitations(census.now) {
            self.forget(&key);
        }
        if self.queue.ranks().is_empty() {
            return Vec::new();
        }
        self.catch_up(census);

        // The parents that can take a slot.
        let offered = self.offers(census).into_iter().map(|(key, _)| key.clone()).collect();
        let mut keys = self.expected.invite(census.now, offered);
        // Those that have to store their relapse.
        for (key, is_woken) in self.crashed.iter_mut().filter(|(_, is_woken)| !**is_woken) {
            *is_woken = true;
            keys.push(key.clone());
        }
        // Those whose `Ready` has to name other holders than before.
        let blockers = self.blockers(census);
        if blockers != self.announced_blockers {
            self.announced_blockers = blockers;
            keys.extend(self.queue.ranks().keys().cloned());
        }
        let delay = self.rollback_delay(census);
        if delay != self.announced_delay {
            keys.extend(delay.reporters.union(&self.announced_delay.reporters).cloned());
            self.announced_delay = delay;
        }
        keys
    }

    /// The number of slots.
    pub fn limit(&self, census: Census<'_>) -> usize {
        self.capacity(census).limit()
    }

    /// The holders that have stopped the rollout, by keeping their slots beyond the repair timeout.
    pub(crate) fn blockers(&self, census: Census<'_>) -> BTreeSet<Key> {
        self.capacity(census).blockers()
    }

    pub(crate) fn rollback_delay(&self, census: Census<'_>) -> RollbackDelay {
        let holders = census.recent(Role::GoingBack);
        let hold_all_slots = holders > 0 && !self.expected.has_unseen() && (1..=holders).contains(&self.limit(census));
        if !hold_all_slots {
            return RollbackDelay::default();
        }
        let reporters = self.queue.in_order().take(MAX_REPORTERS).map(|(_, key)| key.clone()).collect();
        RollbackDelay { holders: census.recent_keys(Role::GoingBack), reporters }
    }

    /// Whether `key` is the next parent to get a slot; `None` if it wants none.
    pub(crate) fn is_first(&self, key: &Key) -> Option<bool> {
        let (_, first) = self.queue.in_order().next()?;
        self.queue.ranks().contains_key(key).then(|| first == key)
    }

    /// Queues `key`, and returns the slot that it could take now. Only a [witness](Role::Witness) gets the spare slot.
    pub(super) fn request(&mut self, census: Census<'_>, key: &Key, rank: Rank, is_witness: bool) -> Option<Slot> {
        self.queue.insert(key, rank, is_witness);
        self.expected.see(census.now, key);
        match self.reservations.roles(key) {
            Some(roles) if roles.contains(&Role::Spare) => Some(Slot::Spare),
            Some(_) => Some(Slot::Regular),
            None => self.offers(census).into_iter().find(|(next, _)| *next == key).map(|(_, slot)| slot),
        }
    }

    /// True if a parent may be waiting for a slot, and not only for the end of a pause.
    pub(super) fn is_wanted(&self) -> bool {
        !self.queue.ranks().is_empty() || self.expected.has_unseen()
    }

    /// True if the others wait for a write to this version of a complete parent, even if it has recovered.
    pub(super) fn awaits_relapse(&self, key: &Key, parent: &Candidate) -> bool {
        self.crashed.contains_key(key) || self.reservations.is_for_version(key, &parent.version)
    }

    /// Drops what the cache shows by now. Call it before counting, so that a slot does not fall between the two.
    pub(super) fn catch_up(&mut self, census: Census<'_>) {
        self.expected.expire_unseen(census.now);
        self.reservations.drop_settled(census.cache);
        self.crashed.retain(|key, _| census.keys(Role::Sentinel).contains(key));
    }

    /// The waiting parents that can take a slot now.
    fn offers<'a>(&'a self, census: Census<'_>) -> Vec<(&'a Key, Slot)> {
        if self.expected.has_unseen() || !self.crashed.is_empty() {
            return Vec::new();
        }
        let queue = self.queue.in_order();
        #[cfg(test)]
        let queue = queue.inspect(|_| self.visits.set(self.visits.get() + 1));
        let regular = |(_, key): &'a (Rank, Key)| (key, Slot::Regular);
        match self.capacity(census).vacancy() {
            Vacancy::ForCanaries(free) => queue.take(free).take_while(|it| it.0 == Rank::Canary).map(regular).collect(),
            Vacancy::ForAll(free) => queue.take(free).map(regular).collect(),
            Vacancy::Spare => Vec::from_iter(self.queue.first_witness().map(|key| (key, Slot::Spare))),
            Vacancy::None => Vec::new(),
        }
    }

    fn capacity<'a>(&'a self, census: Census<'a>) -> Capacity<'a> {
        let next_rank = self.queue.in_order().next().map(|(rank, _)| *rank);
        Capacity { census, reservations: &self.reservations, next_rank }
    }
}
