//! Access to a [`Registry`] for callers that are not generic in the object type.

use super::{Conflict, Entry, Fingerprint, Registry, Scope};
use alloc::collections::btree_map;
use alloc::string::ToString;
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

    fn remove_by_id(&mut self, id: TypeId, scope: &Scope) -> Option<V> {
        self.0.remove(&(scope.clone(), id)).map(|entry| entry.handle)
    }
}
