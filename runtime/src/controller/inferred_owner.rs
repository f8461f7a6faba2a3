//! Maps objects to their owner when the owner's resource was parsed from a name, and so has no kind.

use crate::informer::AnyCache;
use crate::sync::Arc;
use informer_core::controller::{Keys, Mapper, OwnerOf, controller_of};
use informer_core::listener::Notification;
use informer_core::object::Meta;
use informer_core::{Key, Obj, Object, Resource, Uid};
use std::sync::OnceLock;

/// Learns the kind and scope from the first owner reference whose UID is that of a cached owner.
///
/// Until then nothing is enqueued: a reference may be to another kind in the same group, and a reconciler would take that
/// key for a deleted object. An owner that is cached later is enqueued by its own add.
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
        let is_cached_in = |namespace: &&str| {
            let key = Key::new(namespace, reference.name);
            self.owners.has_object(&key, Some(&Uid::new(reference.uid))) && self.owners.undecodable(&key).is_none()
        };
        let namespace = [child.key().namespace(), ""].into_iter().find(is_cached_in)?;
        let resource = Resource::dynamic(group, version, plural, reference.kind, !namespace.is_empty());
        (!resource.kind.is_empty()).then(|| controller_of(&resource))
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
