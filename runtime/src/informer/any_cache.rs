//! [`AnyCache`]: an informer without its object type.

use super::freshness::Round;
use super::namespaces::NamespaceSet;
use super::{Inner, Shared, Status};
use crate::error::Lagging;
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::informer::registry::Scope;
use informer_core::selector::Shard;
use informer_core::store::{BadItem, Goal};
use informer_core::{Key, Uid, Version};

/// Except for `keys`, these methods run no user code, so they can be called under a controller's lock.
pub(crate) trait AnyCache: Send + Sync {
    fn status(&self) -> &Status;
    fn shared(&self) -> &Shared;
    fn scope(&self) -> &Scope;
    fn shard(&self) -> Option<Shard>;
    /// The namespaces of a multi-namespace informer.
    fn namespaces(&self) -> Option<&Arc<NamespaceSet>>;
    /// Why the newest version of the object does not decode, if it does not.
    fn undecodable(&self, key: &Key) -> Option<BadItem>;
    /// Up to `limit` objects that do not decode.
    fn all_undecodable(&self, limit: usize) -> Vec<BadItem>;
    /// The keys of all objects, including those that do not decode.
    fn keys(&self) -> Vec<Key>;
    /// True if the key has an undecodable object, or one that has `uid` if that is given.
    fn has_object(&self, key: &Key, uid: Option<&Uid>) -> bool;
    /// True if the cache is known to have every change to the object up to `version`.
    fn has_version(&self, key: &Key, version: &Version) -> bool;
}

impl dyn AnyCache {
    /// True if the cache is meant to hold objects of this namespace.
    pub(crate) fn covers(&self, namespace: &str) -> bool {
        match self.namespaces() {
            Some(namespaces) => namespaces.contains(namespace),
            None => self.scope().namespace.as_ref().is_none_or(|own| own == namespace),
        }
    }

    pub(crate) fn request_catch_up(&self, round: Round) {
        if !self.status().fed && self.status().freshness.request(round) {
            self.shared().wake.notify();
        }
    }

    /// A manually populated cache has no server to compare with, so it always counts as current.
    pub(crate) fn has_caught_up(&self, round: Round) -> bool {
        self.status().fed || self.status().freshness.has_reached(round)
    }

    /// Asks the cache to catch up, and returns why it has not yet.
    pub(crate) fn poll_catch_up(&self, round: Round) -> Option<Lagging> {
        self.request_catch_up(round);
        (!self.has_caught_up(round)).then(|| self.status().describe_lag(self.status().stopped.load(Ordering::Acquire)))
    }
}

impl<T: Send + Sync + 'static> AnyCache for Inner<T> {
    fn status(&self) -> &Status {
        &self.status
    }

    fn shared(&self) -> &Shared {
        &self.shared
    }

    fn scope(&self) -> &Scope {
        &self.scope
    }

    fn shard(&self) -> Option<Shard> {
        self.shard
    }

    fn namespaces(&self) -> Option<&Arc<NamespaceSet>> {
        self.namespaces.as_ref()
    }

    fn undecodable(&self, key: &Key) -> Option<BadItem> {
        self.store.quarantined(key)
    }

    fn all_undecodable(&self, limit: usize) -> Vec<BadItem> {
        self.store.inspect(|store| store.quarantined().take(limit).cloned().collect())
    }

    fn keys(&self) -> Vec<Key> {
        let (objects, undecodable) = (self.store.snapshot(), self.store.undecodable());
        objects
            .iter()
            .map(|object| object.key().to_key())
            .chain(undecodable.iter().map(|bad| bad.key().clone()))
            .collect()
    }

    fn has_object(&self, key: &Key, uid: Option<&Uid>) -> bool {
        self.store.inspect(|store| {
            store.get(key.as_str()).is_some_and(|cached| uid.is_none_or(|uid| cached.uid() == *uid))
                || store.quarantined_key(key.as_str()).is_some()
        })
    }

    fn has_version(&self, key: &Key, version: &Version) -> bool {
        self.store.inspect(|store| matches!(Goal::new(version.clone()).seen(store, key), Ok(Some(_))))
    }
}
