//! What a controller asks of its sources' caches, whatever their object types.

use crate::api::Written;
use crate::informer::InformerHandle;
use crate::informer::namespaces::NamespaceSet;
use crate::sync::Arc;
use informer_core::store::{BadItem, Goal};
use informer_core::{Key, Resource};

/// These methods run no user code, so they can be called under the controller's lock.
pub(super) trait SourceCache: Send + Sync {
    /// Why the newest version of the object does not decode, if it does not.
    fn undecodable(&self, key: &Key) -> Option<BadItem>;
    /// Up to `limit` objects that do not decode.
    fn all_undecodable(&self, limit: usize) -> Vec<BadItem>;
    /// True if this is a cache of `resource`, in any API version.
    fn stores(&self, resource: &Resource) -> bool;
    /// True if the write is in this cache's resource and namespace, and has not arrived.
    fn lacks(&self, write: &Written) -> bool;
    /// True if this is a shard's cache and the key may belong to another shard.
    fn is_outside_shard(&self, key: &Key) -> bool;
    /// The namespaces of a multi-namespace informer.
    fn namespaces(&self) -> Option<Arc<NamespaceSet>>;
}

impl<T: Send + Sync + 'static> SourceCache for InformerHandle<T> {
    fn undecodable(&self, key: &Key) -> Option<BadItem> {
        self.0.store.quarantined(key)
    }

    fn all_undecodable(&self, limit: usize) -> Vec<BadItem> {
        self.0.store.inspect(|store| store.quarantined().take(limit).cloned().collect())
    }

    fn stores(&self, resource: &Resource) -> bool {
        (&self.resource().group, &self.resource().plural) == (&resource.group, &resource.plural)
    }

    fn namespaces(&self) -> Option<Arc<NamespaceSet>> {
        self.0.namespaces.clone()
    }

    fn is_outside_shard(&self, key: &Key) -> bool {
        // With shards by UID, only a cached object proves that the key is ours.
        let is_cached = || {
            self.0
                .store
                .inspect(|store| store.get(key.as_str()).is_some() || store.quarantined_key(key.as_str()).is_some())
        };
        self.0.shard.is_some_and(|shard| !shard.contains(key.namespace(), key.name(), None).unwrap_or_else(is_cached))
    }

    fn lacks(&self, write: &Written) -> bool {
        let uid = || write.uid.as_ref().map(ToString::to_string);
        let in_scope = match &self.0.namespaces {
            Some(namespaces) => namespaces.contains(write.key.namespace()),
            None => self.0.scope.namespace.as_ref().is_none_or(|namespace| namespace == write.key.namespace()),
        };
        in_scope
            && self.0.shard.and_then(|shard| shard.contains(write.key.namespace(), write.key.name(), uid().as_deref()))
                != Some(false)
            && self.stores(&write.resource)
            && self.0.store.inspect(|store| {
                if write.is_gone {
                    // The response to a delete may carry the version from before it.
                    let cached = store.get(write.key.as_str());
                    return cached.is_some_and(|cached| write.uid.as_ref().is_none_or(|uid| cached.uid() == *uid));
                }
                write
                    .version
                    .as_ref()
                    .is_some_and(|version| matches!(Goal::new(version.clone()).seen(store, &write.key), Ok(None)))
            })
    }
}
