//! [`Reservations`]: the slots that were given out, and that the cache may not show yet.
//!
//! A slot is reserved before the write that records it. That write has the parent's version as a precondition, so any
//! later version shows whether it has happened. Until the cache has one, the reservation counts, even after a timeout.

use super::{Candidate, ParentCache, Role};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Version};

#[derive(Default)]
pub(super) struct Reservations(BTreeMap<Key, Reservation>);

pub(super) struct Reservation {
    uid: String,
    /// The precondition of the write.
    pub(super) version: Version,
    /// Writes with that precondition that may still be applied.
    writes: u32,
    pub(super) roles: Vec<Role>,
}

impl Reservations {
    pub(super) fn add(&mut self, key: &Key, parent: &Candidate, roles: Vec<Role>) {
        let version = Version::new(&parent.version);
        let earlier = self.0.get(key).filter(|it| it.uid == parent.uid && it.version == version);
        let writes = earlier.map_or(0, |earlier| earlier.writes).saturating_add(1);
        self.0.insert(key.clone(), Reservation { uid: parent.uid.clone(), version, writes, roles });
    }

    pub(super) fn cancel(&mut self, key: &Key) {
        let Some(reservation) = self.0.get_mut(key) else { return };
        reservation.writes -= 1;
        if reservation.writes == 0 {
            self.0.remove(key);
        }
    }

    /// Drops the reservations whose parent is gone, or is cached in a later version.
    pub(super) fn drop_settled(&mut self, cache: &dyn ParentCache) {
        self.0.retain(|key, reservation| {
            let cached = cache.version(key, &reservation.uid);
            cached.is_some_and(|cached| cached == reservation.version || cached.is_before(&reservation.version))
        });
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Reservation> {
        self.0.get(key)
    }

    pub(super) fn count(&self, role: Role) -> usize {
        self.0.values().filter(|reservation| reservation.roles.contains(&role)).count()
    }
}
