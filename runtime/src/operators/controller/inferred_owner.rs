//! Maps a child to its owner when the owner's `Resource` has no kind because it was parsed from a string.
//!
//! Owner references are matched by kind, so the kind has to be inferred first.

use crate::base::sync::Arc;
use crate::informers::informer::AnyCache;
use informer_core::controller::{Keys, Mapper, OwnerOf, controller_of};
use informer_core::listener::Notification;
use informer_core::object::Meta;
use informer_core::{Key, Obj, Object, Resource, Uid};
use std::sync::OnceLock;

/// Learns the owner's kind, and whether it is namespaced, from the first controller reference whose UID is that of a
/// cached owner.
///
/// Until then nothing is enqueued. A reference may name another kind of the same group, and the reconciler would find no
/// such object and treat it as deleted. No event is lost: an owner is enqueued when it reaches the cache.
pub(super) struct InferredOwner {
    owners: Arc<dyn AnyCache>,
    inferred: OnceLock<OwnerOf>,
}

impl InferredOwner {
    pub(super) fn new(owners: Arc<dyn AnyCache>) -> Self {
        InferredOwner { owners, inferred: OnceLock::new() }
    }

    fn infer<U: Object>(&self, child: &Obj<U>) -> Option<OwnerOf> {
        let Resource { group, version, plural, .. } = &self.owners.scope().resource;
        let reference = child.metadata().owners().find(|owner| owner.controller && owner.group() == *group)?;
        // `controller_of` panics without a kind.
        if reference.kind.is_empty() {
            return None;
        }
        let is_cached_in = |namespace: &&str| {
            let key = Key::new(namespace, reference.name);
            // `has_object` is true for an undecodable object whatever its UID, so such an object proves nothing.
            self.owners.has_object(&key, Some(&Uid::new(reference.uid))) && self.owners.undecodable(&key).is_none()
        };
        // Try the child's namespace, then cluster scope.
        let namespace = [child.key().namespace(), ""].into_iter().find(is_cached_in)?;
        let resource = Resource::dynamic(group, version, plural, reference.kind, !namespace.is_empty());
        Some(controller_of(&resource))
    }
}

impl<U: Object> Mapper<U> for InferredOwner {
    fn map(&self, event: &Notification<U>, keys: &mut Keys) {
        let mapper = self.inferred.get().or_else(|| {
            let inferred = event.old().into_iter().chain([event.object()]).find_map(|child| self.infer(child))?;
            Some(self.inferred.get_or_init(|| inferred))
        });
        if let Some(mapper) = mapper {
            mapper.map(event, keys);
        }
    }
}
