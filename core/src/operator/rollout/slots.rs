//! [`Slots`]: which parents count towards the limit of a rollout, and which wait for one to finish.

use crate::object::{Key, Version};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

/// The cache of the parents. It contains every write of earlier leaders.
pub trait ParentCache {
    /// The version of the parent with this key and uid.
    fn version(&self, key: &Key, uid: &str) -> Option<Version>;
    /// The parents whose cached state holds a slot.
    fn holders(&self) -> Vec<Key>;
}

/// The slots of one controller.
///
/// A slot is reserved before the write that records it. That write has the parent's version as a precondition, so once the cache
/// has any later version, it shows whether the write has happened. Until then the reservation counts, even after a timeout.
pub struct Slots {
    limit: usize,
    reservations: BTreeMap<Key, Reservation>,
    waiting: BTreeSet<Key>,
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
    /// Creates `limit` free slots.
    pub fn new(limit: usize) -> Self {
        Slots { limit, reservations: BTreeMap::new(), waiting: BTreeSet::new() }
    }

    /// True if `key` could take a slot now. Otherwise [`wake`](Self::wake) returns it later.
    pub fn is_free_for(&mut self, key: &Key, cache: &impl ParentCache) -> bool {
        let taken = self.taken(cache);
        let is_free = taken.contains(key) || taken.len() < self.limit;
        if is_free {
            self.waiting.remove(key);
        } else {
            self.waiting.insert(key.clone());
        }
        is_free
    }

    /// Reserves a slot, even beyond the limit, for a write that has `version` as its precondition.
    pub fn reserve(&mut self, key: &Key, uid: &str, version: Version) {
        let earlier = self.reservations.get(key).filter(|earlier| earlier.uid == uid && earlier.version == version);
        let writes = earlier.map_or(0, |earlier| earlier.writes).saturating_add(1);
        self.waiting.remove(key);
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

    /// Returns one waiting key for each free slot. Call it after each change of the cache and each reconcile, because a key that
    /// it returns may not take its slot.
    pub fn wake(&mut self, cache: &impl ParentCache) -> Vec<Key> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let free = self.limit.saturating_sub(self.taken(cache).len());
        core::iter::from_fn(|| self.waiting.pop_first()).take(free).collect()
    }

    /// Removes a deleted parent.
    pub fn forget(&mut self, key: &Key) {
        self.waiting.remove(key);
    }

    fn taken(&mut self, cache: &impl ParentCache) -> BTreeSet<Key> {
        // In this order: the cache can advance in between, and a slot must not fall between the two.
        self.reservations.retain(|key, reservation| {
            let cached = cache.version(key, &reservation.uid);
            cached.is_some_and(|cached| cached == reservation.version || cached.is_before(&reservation.version))
        });
        self.reservations.keys().cloned().chain(cache.holders()).collect()
    }
}
