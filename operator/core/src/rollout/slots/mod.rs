//! [`Slots`]: queues the waiting parents, gives them the slots that [`Capacity`] finds free, and wakes them.

mod capacity;
mod reservations;

use super::trial::Slot;
pub(super) use capacity::Rank;

use super::census::{Census, ParentCache, Role};
use super::{Candidate, RolloutPhase, RolloutRules, RolloutState};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use capacity::{Capacity, Waiter};
use informer_core::object::Key;
use informer_core::time::Duration;
use reservations::Reservations;

/// How long the others wait for an unseen or invited parent, whose reconcile may hang. Time in the work queue is extra.
const RECONCILE_WAIT: Duration = Duration::from_secs(30);

/// How many waiting parents name the holders of a rollback. Those change often, and each change costs this many writes.
const MAX_REPORTERS: usize = 5;

/// The slots of one controller, in one term of its leader. A new leader's first reconciles fill the queue again.
#[derive(Default)]
pub struct Slots {
    reservations: Reservations,
    queue: BTreeSet<Waiter>,
    waiters: BTreeMap<Key, Waiter>,
    /// The parents that a new leader has not reconciled yet. No slot is given out while there are any, because one of
    /// them may rank first, or may have failed.
    unseen: BTreeSet<Key>,
    /// When an unseen parent was last reconciled, or found in the work queue.
    last_progress: Duration,
    /// An unseen parent that was in the work queue at the last check.
    queued_unseen: Option<Key>,
    /// The waiting parents that were woken to take a slot.
    invited: BTreeMap<Key, Invitation>,
    /// The parents with a [crash](Self::report_crash) that is not stored as a relapse yet, and whether they were woken.
    /// No slot is given out while there are any, because the census does not show their failure yet.
    crashed: BTreeMap<Key, bool>,
    /// The holders that the waiting parents were last woken to name in `Ready`.
    announced_blockers: BTreeSet<Key>,
    announced_delay: RollbackDelay,
    #[cfg(test)]
    pub(super) visits: core::cell::Cell<usize>,
}

struct Invitation {
    since: Duration,
    /// The parent was in the work queue at the last check.
    was_queued: bool,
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
        let reservations = core::mem::take(&mut self.reservations);
        *self = Slots { reservations, unseen: parents.into_iter().collect(), last_progress: now, ..Slots::default() };
    }

    /// A reconcile has ended. Unless it was refused a slot, its parent loses its place.
    pub fn reconciled(&mut self, now: Duration, key: &Key, is_waiting: bool) {
        self.see(now, key);
        self.invited.remove(key);
        if !is_waiting {
            self.forget(key);
        }
    }

    /// Removes a parent that wants no slot, or is deleted.
    pub fn forget(&mut self, key: &Key) {
        self.unseen.remove(key);
        self.invited.remove(key);
        if let Some(waiter) = self.waiters.remove(key) {
            self.queue.remove(&waiter);
        }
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

    /// A container of this [sentinel](Role::Sentinel) has restarted since the parent completed, or paused after its turn.
    pub(crate) fn report_crash(&mut self, key: Key) {
        self.crashed.entry(key).or_default();
    }

    /// Extends the wait for the unseen and invited parents that are in the work queue, or were at the last call. They
    /// will be reconciled, even behind many that hang. Call it when a reconcile begins, and before [`Self::wake`].
    pub fn wait_for_queued(&mut self, now: Duration, is_queued: impl Fn(&Key) -> bool) {
        let last_found = self.queued_unseen.take();
        if last_found.is_some() {
            self.last_progress = now;
        }
        // The unseen parents share one deadline, so one in the work queue is enough to keep waiting. The search starts
        // at the last one found and wraps around, so that it does not visit all held parents in each call.
        let from_last_found = last_found.into_iter().flat_map(|key| self.unseen.range(key..));
        self.queued_unseen = from_last_found.chain(&self.unseen).find(|key| is_queued(key)).cloned();

        for (key, invitation) in &mut self.invited {
            let is_queued = is_queued(key);
            if is_queued || invitation.was_queued {
                *invitation = Invitation { since: now, was_queued: is_queued };
            }
        }
    }

    /// Returns the parents to reconcile. Call it after each change of the cache and each reconcile, and at the
    /// [interval](RolloutRules::recheck_interval).
    pub fn wake(&mut self, census: Census<'_>) -> Vec<Key> {
        let absent = self.invited.iter().filter(|(_, it)| census.now.saturating_sub(it.since) >= RECONCILE_WAIT);
        for key in absent.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.forget(&key);
        }
        if self.queue.is_empty() {
            return Vec::new();
        }
        self.catch_up(census);
        // The parents that can take a slot.
        let offered = self.offers(census).into_iter().map(|(key, _)| key);
        let mut keys: Vec<Key> = offered.filter(|key| !self.invited.contains_key(*key)).cloned().collect();
        self.invited.extend(keys.iter().map(|key| (key.clone(), Invitation { since: census.now, was_queued: true })));
        // Those that have to store their relapse.
        for (key, is_woken) in self.crashed.iter_mut().filter(|(_, is_woken)| !**is_woken) {
            *is_woken = true;
            keys.push(key.clone());
        }
        // Those whose `Ready` has to name other holders than before.
        let blockers = self.blockers(census);
        if blockers != self.announced_blockers {
            self.announced_blockers = blockers;
            keys.extend(self.waiters.keys().cloned());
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

    pub(crate) fn blockers(&self, census: Census<'_>) -> BTreeSet<Key> {
        self.capacity(census).blockers()
    }

    pub(crate) fn rollback_delay(&self, census: Census<'_>) -> RollbackDelay {
        let holders = census.recent(Role::GoingBack);
        let hold_all = |limit: usize| limit > 0 && holders >= limit;
        if holders == 0 || !self.unseen.is_empty() || !hold_all(self.limit(census)) {
            return RollbackDelay::default();
        }
        let reporters = self.queue.iter().take(MAX_REPORTERS).map(|waiter| waiter.key.clone()).collect();
        RollbackDelay { holders: census.recent_keys(Role::GoingBack), reporters }
    }

    /// Whether `key` is the next parent to get a slot; `None` if it wants none.
    pub(crate) fn is_first(&self, key: &Key) -> Option<bool> {
        self.waiters.get(key).map(|waiter| self.queue.first() == Some(waiter))
    }

    /// Queues `key`, and returns the slot that it could take now.
    pub(super) fn request(&mut self, census: Census<'_>, key: &Key, rank: Rank, may_take_spare: bool) -> Option<Slot> {
        let waiter = Waiter { rank, key: key.clone(), may_take_spare };
        if let Some(earlier) = self.waiters.insert(key.clone(), waiter.clone()) {
            self.queue.remove(&earlier);
        }
        self.queue.insert(waiter);
        self.see(census.now, key);
        match self.reservations.get(key) {
            Some(reserved) if reserved.roles.contains(&Role::Spare) => Some(Slot::Spare),
            Some(_) => Some(Slot::Regular),
            None => self.offers(census).into_iter().find(|(next, _)| *next == key).map(|(_, slot)| slot),
        }
    }

    /// True if a parent may be waiting for a slot, and not only for the end of a pause.
    pub(super) fn is_wanted(&self) -> bool {
        !self.queue.is_empty() || !self.unseen.is_empty()
    }

    /// True if the others wait for a write to this version of a complete or paused parent, even if it has recovered.
    pub(super) fn awaits_relapse(&self, key: &Key, parent: &Candidate) -> bool {
        self.crashed.contains_key(key)
            || self.reservations.get(key).is_some_and(|it| it.version.as_str() == parent.version)
    }

    /// Drops what the cache shows by now. Call it before counting, so that a slot does not fall between the two.
    pub(super) fn catch_up(&mut self, census: Census<'_>) {
        if self.queued_unseen.is_none() && census.now.saturating_sub(self.last_progress) >= RECONCILE_WAIT {
            self.unseen.clear();
        }
        self.reservations.drop_settled(census.cache);
        self.crashed.retain(|key, _| census.keys(Role::Sentinel).contains(key));
    }

    fn see(&mut self, now: Duration, key: &Key) {
        if self.unseen.remove(key) {
            self.last_progress = now;
        }
    }

    fn offers(&self, census: Census<'_>) -> Vec<(&Key, Slot)> {
        if !self.unseen.is_empty() || !self.crashed.is_empty() {
            return Vec::new();
        }
        let queue = self.queue.iter();
        #[cfg(test)]
        let queue = queue.inspect(|_| self.visits.set(self.visits.get() + 1));
        self.capacity(census).offers(queue)
    }

    fn capacity<'a>(&'a self, census: Census<'a>) -> Capacity<'a> {
        Capacity { census, reservations: &self.reservations, next_rank: self.queue.first().map(|waiter| waiter.rank) }
    }
}
