//! [`CacheQueries`]: what controllers and the test kit ask a cache without knowing its object type.

use super::freshness::Round;
use super::namespaces::NamespaceSet;
use super::{AnyCache, Command, Inner};
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use informer_core::__private::decode::Filter;
use informer_core::__private::registry::Scope;
use informer_core::reflector::Phase;
use informer_core::selector::Shard;
use informer_core::store::{BadItem, Goal, UnknownCause};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Uid, Version};

/// Except for `keys`, these methods run no user code, so they can be called under a controller's lock.
pub(crate) trait CacheQueries {
    fn scope(&self) -> &Scope;
    fn shard(&self) -> Option<Shard>;
    fn filter(&self) -> Option<Filter>;
    fn is_optional(&self) -> bool;
    /// The namespaces of a multi-namespace informer, or of one that can fall back to several namespaces.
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
    /// True if the cached object is known to have a deletion timestamp.
    fn shows_termination(&self, key: &Key) -> bool;
    /// The version of the cached object.
    fn version_of(&self, key: &Key) -> Option<Version>;
    /// The version of each object, followed by those of the objects that do not decode.
    fn versions(&self) -> Vec<(String, String)>;
    /// Lists and decodes every object again.
    fn refresh(&self);
    /// Why the cache will never know whether the key has an object, if it will not.
    fn out_of_scope(&self, key: &Key) -> Option<UnknownCause>;
}

impl dyn AnyCache {
    /// True if the cache is meant to hold objects of this namespace.
    pub(crate) fn covers(&self, namespace: &str) -> bool {
        match self.namespaces() {
            Some(namespaces) => namespaces.contains(namespace),
            None => self.scope().namespace.as_ref().is_none_or(|own| own == namespace),
        }
    }

    /// The namespaces that it has to read from the API server, if it reads from there. An empty name means all of them. One
    /// that can fall back needs only those namespaces.
    pub(crate) fn needed_namespaces(&self) -> Option<Vec<String>> {
        if self.status().is_manual || self.status().has_custom_source.load(Ordering::Acquire) {
            return None;
        }
        Some(match self.namespaces() {
            Some(namespaces) => namespaces.wanted(),
            None => vec![self.scope().namespace.clone().unwrap_or_default()],
        })
    }

    /// Asks for the writes in one namespace. The other namespaces of a multi-namespace informer send no request.
    pub(crate) fn request_catch_up_in(&self, namespace: &str, round: Round) {
        match self.separate_namespaces() {
            Some(namespaces) => namespaces.request_catch_up(namespace, round),
            None => self.request_catch_up(round),
        }
    }

    pub(crate) fn has_caught_up_in(&self, namespace: &str, round: Round) -> bool {
        self.separate_namespaces().map_or_else(|| self.has_caught_up(round), |set| set.has_caught_up(namespace, round))
    }

    /// The namespaces, if each has its own watch.
    fn separate_namespaces(&self) -> Option<&Arc<NamespaceSet>> {
        self.namespaces().filter(|set| !set.is_cluster_wide())
    }

    /// Lets a manager or a key go on without this cache. The controllers that have it as a source wait until it has caught up.
    pub(crate) fn skip(&self, round: Round) {
        self.status().freshness.skip(round);
        self.request_catch_up(round);
    }

    /// True if it has never synced, and was refused or has been failing for `timeout`.
    pub(crate) fn fails_to_sync(&self, timeout: Duration) -> bool {
        let status = self.status();
        let has_failed_for_long = |since| self.shared().clock.now().since(since) >= timeout;
        status.cannot_sync()
            || (!status.lifecycle.has_synced() && status.disconnected_since().is_some_and(has_failed_for_long))
    }

    /// True if its requests have failed for `duration`. The time of a retry that is still running does not count.
    pub(crate) fn has_failed_for(&self, duration: Duration) -> bool {
        let status = self.status();
        let last_failure = Time::from_nanos(status.health.last_failure.load(Ordering::Relaxed));
        let until = if *status.phase.lock() == Phase::Backoff { self.shared().clock.now() } else { last_failure };
        status.disconnected_since().is_some_and(|since| until >= since + duration)
    }
}

impl<T: Send + Sync + 'static> CacheQueries for Inner<T> {
    fn scope(&self) -> &Scope {
        &self.scope
    }

    fn shard(&self) -> Option<Shard> {
        self.shard
    }

    fn filter(&self) -> Option<Filter> {
        self.filter.lock().clone()
    }

    fn is_optional(&self) -> bool {
        self.is_optional
    }

    fn namespaces(&self) -> Option<&Arc<NamespaceSet>> {
        self.namespaces.as_ref()
    }

    fn undecodable(&self, key: &Key) -> Option<BadItem> {
        self.store.quarantined(key)
    }

    fn all_undecodable(&self, limit: usize) -> Vec<BadItem> {
        self.store.inspect(|store| copy_bad_items(&mut store.quarantined(), limit))
    }

    fn keys(&self) -> Vec<Key> {
        let objects = self.store.snapshot();
        let undecodable = self.all_undecodable(usize::MAX);
        let mut keys = Vec::with_capacity(objects.len() + undecodable.len());
        let mut at = 0;
        while let Some(object) = objects.next(&mut at) {
            keys.push(object.key().to_key());
        }
        for bad in undecodable {
            keys.extend(bad.key);
        }
        keys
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

    fn shows_termination(&self, key: &Key) -> bool {
        self.store.inspect(|store| store.get(key.as_str()).is_some_and(|cached| (self.is_terminating)(cached.value())))
    }

    fn version_of(&self, key: &Key) -> Option<Version> {
        self.store.inspect(|store| Some(store.get(key.as_str())?.version().to_version()))
    }

    fn versions(&self) -> Vec<(String, String)> {
        self.store.inspect(|store| {
            let mut versions = Vec::new();
            let objects = store.snapshot();
            let mut at = 0;
            while let Some(object) = objects.next(&mut at) {
                versions.push((object.key().to_string(), object.version().to_string()));
            }
            for bad in store.quarantined() {
                if let Some(key) = &bad.key {
                    versions.push((key.to_string(), bad.version.to_string()));
                }
            }
            versions
        })
    }

    fn refresh(&self) {
        self.post(Command::Refresh);
    }

    fn out_of_scope(&self, key: &Key) -> Option<UnknownCause> {
        self.store.out_of_scope(key)
    }
}

fn copy_bad_items(items: &mut dyn Iterator<Item = &BadItem>, limit: usize) -> Vec<BadItem> {
    items.take(limit).cloned().collect()
}
