//! [`Reservations`]: the slots that were given out, and that the cache may not show yet.
//!
//! A slot is reserved before the write that records it. That write has the parent's version as a precondition, so any
//! later version shows whether it has happened. Until the cache has one, the reservation counts, even after a timeout.

use crate::object::{Key, Version};
use crate::operator::rollout::Candidate;
use crate::operator::rollout::census::{ParentCache, Role};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

#[derive(Default)]
pub(super) struct Reservations(BTreeMap<Key, Reservation>);

struct Reservation {
    uid: String,
    /// The precondition of the write.
    version: Version,
    /// Writes with that precondition that may still be applied.
    writes: u32,
    /// The roles that the write gives the parent.
    roles: Vec<Role>,
}

impl Reservations {
    pub(super) fn add(&mut self, key: &Key, parent: &Candidate, roles: Vec<Role>) {
        let version = Version::new(&parent.version);
        let earlier = self.0.get(key).filter(|it| it.uid == parent.uid && it.version == version);
        let writes = earlier.map_or(0, |earlier| earlier.writes).saturating_add(1);
        self.0.insert(key.clone(), Reservation { uid: parent.uid.clone(), version, writes, roles });
    }

    /// The server has rejected one write.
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

    pub(super) fn roles(&self, key: &Key) -> Option<&[Role]> {
        self.0.get(key).map(|reservation| &*reservation.roles)
    }

    pub(super) fn is_for_version(&self, key: &Key, version: &str) -> bool {
        self.0.get(key).is_some_and(|reservation| reservation.version.as_str() == version)
    }

    pub(super) fn count(&self, role: Role) -> usize {
        self.0.values().filter(|reservation| reservation.roles.contains(&role)).count()
    }
}
