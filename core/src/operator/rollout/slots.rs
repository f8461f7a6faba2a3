//! [`Slots`]: which parents count towards the limit of a rollout, and in which order the others get a slot.

use super::settings::RolloutRules;
use super::state::RolloutPhase;
use crate::object::{Key, Version};
use crate::time::Duration;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

/// How long the others wait for a parent that is expected to be reconciled. It may be held, or its reconcile may hang.
const RECONCILE_WAIT: Duration = Duration::from_secs(30);

/// The default limit is at most this part of the parents.
const LARGEST_SHARE: usize = 10;

/// The cache of the parents. It contains every write of earlier leaders. Times are since the Unix epoch.
pub trait ParentCache {
    /// The version of the parent with this key and uid.
    fn version(&self, key: &Key, uid: &str) -> Option<Version>;
    /// How many parents are [counted](RolloutRules::counted_phase) in this phase.
    fn count(&self, phase: RolloutPhase) -> usize;
    /// How many of the `Repairing` ones were admitted less than the repair timeout before `now`.
    fn recent_repairs(&self, now: Duration) -> usize;
}

/// The order in which waiting parents get a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Canary,
    /// It has failed after an earlier revision, of which this one may be the correction.
    Relapsed,
    Edited,
    Ready,
    /// Its children are not ready, so its result says little about the revision.
    Broken,
    /// Its children are ready, but its reconciles failed before. It is likely to keep its slot.
    Failing,
}

/// What a parent that holds a slot means for the others.
#[derive(Clone, Copy, Default)]
pub(super) struct Holding {
    /// Only other canaries may start.
    pub(super) is_canary: bool,
    /// It has failed, or is overdue, so the default limit is one.
    pub(super) is_troubled: bool,
}

/// The slots of one controller, in one term of its leader.
///
/// A slot is reserved before the write that records it. That write has the parent's version as a precondition, so once the cache
/// has any later version, it shows whether the write has happened. Until then the reservation counts, even after a timeout.
#[derive(Default)]
pub struct Slots {
    reservations: BTreeMap<Key, Reservation>,
    /// The parents that have not been reconciled yet. One of them may rank first, or may have failed, so no slot is given out.
    unseen: BTreeSet<Key>,
    last_seen: Duration,
    queue: BTreeSet<(Rank, Key)>,
    ranks: BTreeMap<Key, Rank>,
    /// The waiting parents that were woken to take a slot, and when.
    invited: BTreeMap<Key, Duration>,
    canaries: BTreeSet<Key>,
    troubled: BTreeSet<Key>,
    /// The generation with which each holder was admitted in this term.
    admitted: BTreeMap<Key, Option<i64>>,
    /// The generation with which each holder has become ready in this term.
    ready: BTreeMap<Key, Option<i64>>,
    /// Since the last failure.
    successes: usize,
    has_succeeded: bool,
    /// How many entries of the queue were looked at.
    #[cfg(test)]
    pub(super) visits: core::cell::Cell<usize>,
}

/// A slot that is reserved for a parent while the write of its admission may still be applied.
struct Reservation {
    uid: String,
    /// The precondition of the write.
    version: Version,
    /// Writes with that precondition that may still be applied.
    writes: u32,
}

impl Slots {
    /// Starts a term in which `parents` are going to be reconciled. A write of the last term may still be applied.
    pub fn begin_term(&mut self, now: Duration, parents: Vec<Key>) {
        let reservations = core::mem::take(&mut self.reservations);
        let troubled = self.troubled.iter().filter(|key| reservations.contains_key(*key)).cloned().collect();
        let unseen = parents.into_iter().collect();
        *self = Slots { reservations, troubled, unseen, last_seen: now, ..Slots::default() };
    }

    /// A reconcile has ended. Unless it was refused a slot, its parent loses its place.
    pub fn reconciled(&mut self, now: Duration, key: &Key, is_waiting: bool) {
        self.see(now, key);
        self.invited.remove(key);
        if !is_waiting {
            self.dequeue(key);
        }
    }

    /// Removes a parent that is deleted, or is being deleted.
    pub fn forget(&mut self, key: &Key) {
        self.unseen.remove(key);
        self.ready.remove(key);
        self.dequeue(key);
        self.set_holding(key, None);
    }

    /// Reserves a slot, even beyond the limit, for a write that has `version` as its precondition.
    pub fn reserve(&mut self, key: &Key, uid: &str, version: Version) {
        let earlier = self.reservations.get(key).filter(|earlier| earlier.uid == uid && earlier.version == version);
        let writes = earlier.map_or(0, |earlier| earlier.writes).saturating_add(1);
        self.dequeue(key);
        self.reservations.insert(key.clone(), Reservation { uid: uid.into(), version, writes });
    }

    /// The server has rejected the write for which a slot was last reserved.
    pub fn cancel(&mut self, key: &Key) {
        let Some(reservation) = self.reservations.get_mut(key) else { return };
        reservation.writes -= 1;
        if reservation.writes == 0 {
            self.reservations.remove(key);
        }
    }

    /// Returns the waiting keys that can take a slot, and have not been woken for it. Call it after each change of the cache and
    /// each reconcile, and at the [interval](RolloutRules::recheck_interval).
    pub fn wake(&mut self, now: Duration, rules: &RolloutRules, cache: &dyn ParentCache) -> Vec<Key> {
        let absent = self.invited.iter().filter(|(_, since)| now.saturating_sub(**since) >= RECONCILE_WAIT);
        for key in absent.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.dequeue(&key);
        }
        if self.queue.is_empty() {
            return Vec::new();
        }
        let free = self.free(now, rules, cache);
        let keys: Vec<Key> = self.next(free).filter(|key| !self.invited.contains_key(*key)).cloned().collect();
        self.invited.extend(keys.iter().map(|key| (key.clone(), now)));
        keys
    }

    /// The number of slots.
    pub fn limit(&self, rules: &RolloutRules, cache: &dyn ParentCache) -> usize {
        rules.fixed_limit().unwrap_or_else(|| {
            let parents: usize = RolloutPhase::ALL.into_iter().map(|phase| cache.count(phase)).sum();
            if self.troubled.is_empty() { (1 + self.successes).min(parents / LARGEST_SHARE).max(1) } else { 1 }
        })
    }

    /// Queues `key`, and returns true if it could take a slot now.
    pub(super) fn request(
        &mut self,
        now: Duration,
        key: &Key,
        rank: Rank,
        rules: &RolloutRules,
        cache: &dyn ParentCache,
    ) -> bool {
        if let Some(earlier) = self.ranks.insert(key.clone(), rank) {
            self.queue.remove(&(earlier, key.clone()));
        }
        self.queue.insert((rank, key.clone()));
        self.see(now, key);
        // An earlier decision, whose write has not happened, may have made it a holder. It must not wait for itself.
        self.canaries.remove(key);
        let free = self.free(now, rules, cache);
        self.reservations.contains_key(key) || self.next(free).any(|next| next == key)
    }

    /// Records what `key` means for the others; `None` if it holds no slot.
    pub(super) fn set_holding(&mut self, key: &Key, holding: Option<Holding>) {
        if holding.is_none() {
            self.admitted.remove(key);
        }
        let Holding { is_canary, is_troubled } = holding.unwrap_or_default();
        for (keys, is_member) in [(&mut self.canaries, is_canary), (&mut self.troubled, is_troubled)] {
            if is_member {
                keys.insert(key.clone());
            } else {
                keys.remove(key);
            }
        }
    }

    pub(super) fn admit(&mut self, key: &Key, generation: Option<i64>) {
        self.admitted.insert(key.clone(), generation);
    }

    /// Counts a holder that has become ready, unless an edit may be the cause. Each admission counts once.
    pub(super) fn succeed(&mut self, key: &Key, generation: Option<i64>) {
        self.ready.insert(key.clone(), generation);
        if self.admitted.remove(key) == Some(generation) {
            self.successes += 1;
            self.has_succeeded = true;
        }
    }

    pub(super) fn fail(&mut self) {
        self.successes = 0;
        self.has_succeeded = false;
    }

    /// True if `key` has held a slot in this term, and has become ready with this generation.
    pub(super) fn was_ready(&self, key: &Key, generation: Option<i64>) -> bool {
        self.ready.get(key) == Some(&generation)
    }

    pub(super) fn is_troubled(&self, key: &Key) -> bool {
        self.troubled.contains(key)
    }

    pub(super) fn dequeue(&mut self, key: &Key) {
        self.invited.remove(key);
        if let Some(rank) = self.ranks.remove(key) {
            self.queue.remove(&(rank, key.clone()));
        }
    }

    fn see(&mut self, now: Duration, key: &Key) {
        if self.unseen.remove(key) {
            self.last_seen = now;
        }
    }

    /// The waiting parents that `free` slots go to.
    fn next(&self, free: usize) -> impl Iterator<Item = &Key> {
        let has_canary = !self.canaries.is_empty() || self.first_rank() == Some(Rank::Canary);
        let queue = self.queue.iter();
        #[cfg(test)]
        let queue = queue.inspect(|_| self.visits.set(self.visits.get() + 1));
        queue.take(free).take_while(move |(rank, _)| *rank == Rank::Canary || !has_canary).map(|(_, key)| key)
    }

    fn first_rank(&self) -> Option<Rank> {
        self.queue.first().map(|(rank, _)| *rank)
    }

    fn free(&mut self, now: Duration, rules: &RolloutRules, cache: &dyn ParentCache) -> usize {
        if now.saturating_sub(self.last_seen) >= RECONCILE_WAIT {
            self.unseen.clear();
        }
        if !self.unseen.is_empty() {
            return 0;
        }
        // In this order: the cache can advance in between, and a slot must not fall between the two.
        self.reservations.retain(|key, reservation| {
            let cached = cache.version(key, &reservation.uid);
            cached.is_some_and(|cached| cached == reservation.version || cached.is_before(&reservation.version))
        });
        let progressing = cache.count(RolloutPhase::Progressing);
        // A parent may have been unready only for a moment, as in a node drain. So until the revision has worked once, a repair
        // that takes long may be the revision's fault.
        let has_healthy = progressing > 0 || self.first_rank().is_some_and(|rank| rank < Rank::Broken);
        let repairs = if has_healthy && !self.has_succeeded {
            cache.count(RolloutPhase::Repairing)
        } else {
            cache.recent_repairs(now)
        };
        self.limit(rules, cache).saturating_sub(self.reservations.len() + progressing + repairs)
    }
}
