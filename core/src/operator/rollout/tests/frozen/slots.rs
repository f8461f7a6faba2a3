//! [`Slots`]: how many slots are free, and which waiting parents get them.

use super::census::{Census, Role};
use crate::object::{Key, Version};
use crate::operator::rollout::candidate::Candidate;
use crate::operator::rollout::settings::RolloutRules;
use crate::operator::rollout::state::{RolloutPhase, RolloutState};
use crate::operator::rollout::tests::frozen::hit;
use crate::time::Duration;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

/// How long the others wait for a parent that is expected to be reconciled. It may be held, or its reconcile may hang.
/// Its time in the work queue [does not count](Slots::wait_for_queued).
const RECONCILE_WAIT: Duration = Duration::from_secs(30);

/// The default limit is at most this part of the parents.
const LARGEST_SHARE: usize = 10;

/// How many waiting parents name the holders of a rollback. Those change often, and each change costs this many writes.
const MAX_REPORTERS: usize = 5;

/// The order in which waiting parents get a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Canary,
    /// It has failed at an earlier revision, of which this one may be the correction.
    FailedEarlier,
    Edited,
    Ready,
    /// It has become unready recently, or its reconciles have failed, so its result says little about the revision.
    Unready,
    /// It has nothing to lose.
    Broken,
    /// In the older form, its children are ready but its reconciles have failed. It is likely to keep its slot for ever.
    Failing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    Regular,
    Spare,
}

/// The waiting parents of one controller, in one term of its leader. A new leader's first reconciles fill it again.
///
/// A slot is reserved before the write that records it. That write has the parent's version as a precondition, so once the cache
/// has any later version, it shows whether the write has happened. Until then the reservation counts, even after a timeout.
#[derive(Default)]
pub(crate) struct Slots {
    reservations: BTreeMap<Key, Reservation>,
    /// The parents that have not been reconciled yet. One of them may rank first, or may have failed, so no slot is given out.
    unseen: BTreeSet<Key>,
    last_seen: Duration,
    /// An unseen parent that was in the work queue at the last check.
    queued_unseen: Option<Key>,
    /// The value is true for a parent that would be a witness.
    queue: BTreeMap<(Rank, Key), bool>,
    ranks: BTreeMap<Key, Rank>,
    /// The waiting parents that were woken to take a slot.
    invited: BTreeMap<Key, Invitation>,
    /// The sentinels whose containers have restarted, and whether they were woken. No slot is given out until they have relapsed.
    crashed: BTreeMap<Key, bool>,
    /// The holders that the waiting parents were last woken to name.
    announced: BTreeSet<Key>,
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

/// The wait for a parent that was woken to take a slot.
struct Invitation {
    since: Duration,
    /// The parent was in the work queue at the last check.
    was_queued: bool,
}

/// A slot that is reserved for a parent while the write of its admission may still be applied.
struct Reservation {
    uid: String,
    /// The precondition of the write.
    version: Version,
    /// Writes with that precondition that may still be applied.
    writes: u32,
    roles: Vec<Role>,
}

impl Slots {
    /// Starts a term in which `parents` are going to be reconciled. A write of the last term may still be applied.
    pub(crate) fn begin_term(&mut self, now: Duration, parents: Vec<Key>) {
        let reservations = mem::take(&mut self.reservations);
        *self = Slots { reservations, unseen: parents.into_iter().collect(), last_seen: now, ..Slots::default() };
    }

    /// A reconcile has ended. Unless it was refused a slot, its parent loses its place.
    pub(crate) fn reconciled(&mut self, now: Duration, key: &Key, is_waiting: bool) {
        self.see(now, key);
        self.invited.remove(key);
        if !is_waiting {
            hit(32);
            self.forget(key);
        }
    }

    /// Removes a parent that wants no slot, or is deleted.
    pub(crate) fn forget(&mut self, key: &Key) {
        self.unseen.remove(key);
        self.invited.remove(key);
        if let Some(rank) = self.ranks.remove(key) {
            hit(33);
            self.queue.remove(&(rank, key.clone()));
        }
    }

    /// Reserves a slot, even beyond the limit, for the write of `state` to this version of `parent`.
    pub(crate) fn reserve(&mut self, rules: &RolloutRules, key: &Key, parent: &Candidate, state: &RolloutState) {
        let version = Version::new(&parent.version);
        let earlier = self.reservations.get(key).filter(|it| it.uid == parent.uid && hit(34) && it.version == version);
        let writes = earlier.map_or(0, |earlier| earlier.writes).saturating_add(1);
        let roles = rules.old_roles(state, parent.is_canary);
        self.forget(key);
        self.reservations.insert(key.clone(), Reservation { uid: parent.uid.clone(), version, writes, roles });
    }

    /// The server has rejected the write for which a slot was last reserved.
    pub(crate) fn cancel(&mut self, key: &Key) {
        let Some(reservation) = self.reservations.get_mut(key) else {
            hit(35);
            return;
        };
        reservation.writes -= 1;
        if reservation.writes == 0 {
            hit(36);
            self.reservations.remove(key);
        }
    }

    /// A container of this sentinel has restarted since it completed the revision.
    pub(crate) fn report_crash(&mut self, key: Key) {
        self.crashed.entry(key).or_default();
    }

    /// Extends the wait for the expected parents that are in the work queue, or have left it since the last call. They will be
    /// reconciled, even behind many that hang. Call it when a reconcile begins, and before [`wake`](Self::wake).
    pub(crate) fn wait_for_queued(&mut self, now: Duration, is_queued: impl Fn(&Key) -> bool) {
        let earlier = self.queued_unseen.take();
        if earlier.is_some() {
            hit(37);
            self.last_seen = now;
        }
        // The search goes on from the last result, so that it does not visit all held parents in each call.
        let later = earlier.into_iter().flat_map(|key| self.unseen.range(key..));
        self.queued_unseen = later.chain(&self.unseen).find(|key| is_queued(key)).cloned();

        for (key, invitation) in &mut self.invited {
            hit(38);
            let is_queued = is_queued(key);
            if is_queued || !hit(39) || invitation.was_queued {
                hit(40);
                *invitation = Invitation { since: now, was_queued: is_queued };
            }
        }
    }

    /// Returns the parents to reconcile. Call it after each change of the cache and each reconcile, and at the
    /// [interval](RolloutRules::recheck_interval).
    pub(crate) fn wake(&mut self, census: Census<'_>) -> Vec<Key> {
        let absent = self.invited.iter().filter(|(_, it)| census.now.saturating_sub(it.since) >= RECONCILE_WAIT);
        for key in absent.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            hit(41);
            self.forget(&key);
        }
        if self.queue.is_empty() {
            hit(42);
            return Vec::new();
        }
        self.catch_up(census);
        let next = self.next(census).into_iter().map(|(key, _)| key);
        let mut keys: Vec<Key> = next.filter(|key| !self.invited.contains_key(*key)).cloned().collect();
        self.invited.extend(keys.iter().map(|key| (key.clone(), Invitation { since: census.now, was_queued: true })));
        for (key, is_woken) in self.crashed.iter_mut().filter(|(_, is_woken)| !**is_woken) {
            hit(43);
            *is_woken = true;
            keys.push(key.clone());
        }
        let blockers = self.blockers(census);
        if blockers != self.announced {
            hit(44);
            self.announced = blockers;
            keys.extend(self.ranks.keys().cloned());
        }
        let delay = self.rollback_delay(census);
        if delay != self.announced_delay {
            hit(45);
            keys.extend(delay.reporters.union(&self.announced_delay.reporters).cloned());
            self.announced_delay = delay;
        }
        keys
    }

    /// The number of slots.
    pub(crate) fn limit(&self, census: Census<'_>) -> usize {
        census.rules.fixed_limit().unwrap_or_else(|| {
            let parents: usize = RolloutPhase::ALL.into_iter().map(|phase| census.cache.count(phase.name())).sum();
            let is_troubled = self.recent(census, Role::Failed) > 0 || !hit(46) || self.overdue(census) > 0;
            if is_troubled {
                hit(47);
                1
            } else {
                hit(48);
                (1 + census.count(Role::Success)).min(parents / LARGEST_SHARE).max(1)
            }
        })
    }

    /// The overdue holders, if they have stopped the rollout.
    pub(crate) fn blockers(&self, census: Census<'_>) -> BTreeSet<Key> {
        let overdue = self.overdue(census);
        let is_stopped =
            overdue > 0 && hit(49) && (overdue >= self.limit(census) || !hit(50) || census.old(Role::Canary) > 0);
        let is_trying = census.recent(Role::Spare) > 0;
        let roles = if is_stopped && hit(51) && !is_trying && hit(52) && census.rules.is_automatic {
            hit(53);
            self.lasting_roles(census)
        } else {
            hit(54);
            &[]
        };
        roles.iter().flat_map(|role| census.old_keys(*role)).collect()
    }

    pub(crate) fn rollback_delay(&self, census: Census<'_>) -> RollbackDelay {
        let holders = census.recent(Role::GoingBack);
        if holders == 0
            || !hit(55)
            || !self.unseen.is_empty()
            || !hit(56)
            || !(1..=holders).contains(&self.limit(census))
        {
            hit(57);
            return RollbackDelay::default();
        }
        let reporters = self.queue.keys().take(MAX_REPORTERS).map(|(_, key)| key.clone()).collect();
        RollbackDelay { holders: census.recent_keys(Role::GoingBack), reporters }
    }

    /// Whether `key` is the next parent to get a slot; `None` if it wants none.
    pub(crate) fn is_first(&self, key: &Key) -> Option<bool> {
        self.ranks.get(key).and(self.queue.keys().next()).map(|(_, first)| first == key)
    }

    /// Queues `key`, and returns the slot that it could take now.
    pub(super) fn request(&mut self, census: Census<'_>, key: &Key, rank: Rank, is_witness: bool) -> Option<Slot> {
        if let Some(earlier) = self.ranks.insert(key.clone(), rank) {
            hit(58);
            self.queue.remove(&(earlier, key.clone()));
        }
        self.queue.insert((rank, key.clone()), is_witness);
        self.see(census.now, key);
        match self.reservations.get(key) {
            Some(reservation) if reservation.roles.contains(&Role::Spare) => {
                hit(59);
                Some(Slot::Spare)
            }
            Some(_) => {
                hit(60);
                Some(Slot::Regular)
            }
            None => {
                hit(61);
                self.next(census).into_iter().find(|(next, _)| *next == key).map(|(_, slot)| slot)
            }
        }
    }

    /// True if a parent may be waiting for a slot, and not only for the end of a pause.
    pub(super) fn is_wanted(&self) -> bool {
        !self.queue.is_empty() || !hit(62) || !self.unseen.is_empty()
    }

    /// True if the others wait for a write to this version of a complete parent, even if it has recovered.
    pub(super) fn awaits_relapse(&self, key: &Key, parent: &Candidate) -> bool {
        self.crashed.contains_key(key)
            || !hit(63)
            || self.reservations.get(key).is_some_and(|reservation| reservation.version.as_str() == parent.version)
    }

    /// Drops what the cache shows by now. Call it before counting, so that a slot does not fall between the two.
    pub(super) fn catch_up(&mut self, census: Census<'_>) {
        if self.queued_unseen.is_none() && hit(64) && census.now.saturating_sub(self.last_seen) >= RECONCILE_WAIT {
            hit(65);
            self.unseen.clear();
        }
        self.reservations.retain(|key, reservation| {
            let cached = census.cache.version(key, &reservation.uid);
            cached.is_some_and(|cached| {
                cached == reservation.version || !hit(66) || cached.is_before(&reservation.version)
            })
        });
        self.crashed.retain(|key, _| census.keys(Role::Sentinel).contains(key));
    }

    fn see(&mut self, now: Duration, key: &Key) {
        if self.unseen.remove(key) {
            hit(67);
            self.last_seen = now;
        }
    }

    /// The waiting parents that can take a slot now.
    fn next(&self, census: Census<'_>) -> Vec<(&Key, Slot)> {
        let limit = self.limit(census);
        if limit == 0 || !hit(68) || !self.unseen.is_empty() || !hit(69) || !self.crashed.is_empty() {
            hit(70);
            return Vec::new();
        }
        let overdue = self.overdue(census);
        let holders = self.recent(census, Role::Holder) + overdue;
        let has_canary = self.first_rank() == Some(Rank::Canary)
            || !hit(71)
            || self.recent(census, Role::Canary) > 0
            || !hit(72)
            || (overdue > 0 && hit(73) && census.count(Role::Canary) > 0);
        let queue = self.queue.keys().take(limit.saturating_sub(holders));
        #[cfg(test)]
        let queue = queue.inspect(|_| self.visits.set(self.visits.get() + 1));
        let regular = queue.take_while(|(rank, _)| *rank == Rank::Canary || !hit(74) || !has_canary);
        let mut next = Vec::from_iter(regular.map(|(_, key)| (key, Slot::Regular)));
        let are_all_doubtful = !census.is_proven() && hit(75) && census.old(Role::Doubtful) == holders;
        if next.is_empty() && hit(76) && are_all_doubtful && hit(77) && self.recent(census, Role::Spare) == 0 {
            hit(78);
            next.extend(self.queue.iter().find(|(_, is_witness)| **is_witness).map(|((_, key), _)| (key, Slot::Spare)));
        }
        next
    }

    /// The roles with which a holder keeps its slot after the repair timeout.
    fn lasting_roles(&self, census: Census<'_>) -> &'static [Role] {
        let risks_nothing = self.first_rank() >= Some(Rank::Broken);
        if risks_nothing || !hit(79) || census.is_proven() {
            hit(80);
            &[Role::Blamed]
        } else {
            hit(81);
            &[Role::Blamed, Role::Disrupted, Role::Doubtful]
        }
    }

    fn overdue(&self, census: Census<'_>) -> usize {
        self.lasting_roles(census).iter().map(|role| census.old(*role)).sum()
    }

    fn recent(&self, census: Census<'_>, role: Role) -> usize {
        census.recent(role) + self.reservations.values().filter(|it| it.roles.contains(&role)).count()
    }

    fn first_rank(&self) -> Option<Rank> {
        self.queue.keys().next().map(|(rank, _)| *rank)
    }
}
