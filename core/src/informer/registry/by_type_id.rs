//! Access to a [`Registry`] for callers that are not generic in the object type.

use super::{Conflict, Entry, Fingerprint, Registry, Scope};
use alloc::collections::btree_map;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::any::TypeId;

/// The methods of [`Registry`], with the object type as a value.
pub trait ByTypeId<V> {
    /// As [`Registry::get_or_insert`].
    fn get_or_insert_by_id(
        &mut self,
        id: TypeId,
        scope: Scope,
        options: Fingerprint,
        make: impl FnOnce() -> V,
    ) -> Result<&mut V, Conflict>;
    /// As [`Registry::get_mut`].
    fn get_by_id(&mut self, id: TypeId, scope: &Scope) -> Option<&mut V>;
    /// The informers whose scopes differ from `scope` at most in their instance, each with that number, in its order.
    fn instances_by_id(&self, id: TypeId, scope: &Scope) -> Vec<(usize, &V)>;
    /// As [`Registry::remove`].
    fn remove_by_id(&mut self, id: TypeId, scope: &Scope) -> Option<V>;
}

impl<V> ByTypeId<V> for Registry<V> {
    fn get_or_insert_by_id(
        &mut self,
        id: TypeId,
        scope: Scope,
        options: Fingerprint,
        make: impl FnOnce() -> V,
    ) -> Result<&mut V, Conflict> {
        match self.0.entry((scope, id)) {
            btree_map::Entry::Vacant(vacant) => Ok(&mut vacant.insert(Entry { options, handle: make() }).handle),
            btree_map::Entry::Occupied(occupied) => match occupied.get().options.difference(&options) {
                None => Ok(&mut occupied.into_mut().handle),
                Some((option, has, asked)) => {
                    let informer = occupied.key().0.to_string();
                    Err(Conflict { informer, option, has, asked })
                }
            },
        }
    }

    fn get_by_id(&mut self, id: TypeId, scope: &Scope) -> Option<&mut V> {
        self.0.get_mut(&(scope.clone(), id)).map(|entry| &mut entry.handle)
    }

    fn instances_by_id(&self, id: TypeId, scope: &Scope) -> Vec<(usize, &V)> {
        let key = |instance| (Scope { instance, ..scope.clone() }, id);
        self.0
            .range(key(0)..=key(usize::MAX))
            // The shard and the type sort after the instance, so the range includes other ones.
            .filter(|((other, other_id), _)| other.shard == scope.shard && *other_id == id)
            .map(|((other, _), entry)| (other.instance, &entry.handle))
            .collect()
    }

    fn remove_by_id(&mut self, id: TypeId, scope: &Scope) -> Option<V> {
        self.0.remove(&(scope.clone(), id)).map(|entry| entry.handle)
    }
}
