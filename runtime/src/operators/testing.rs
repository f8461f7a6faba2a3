//! What `informer-testkit` needs from a factory.

use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::factory::supervisor::{ManagerStatus, is_sharded};
use crate::informers::informer::AnyCache;
pub use crate::informers::informer::probe::Progress;
use crate::informers::informer::probe::Reply;
use informer_core::__private::registry::Scope;
use informer_core::time::Time;
use informer_core::{Key, Version};
use std::collections::BTreeMap;

/// True if a manager starts this factory.
pub fn is_managed(factory: &FactoryCore) -> bool {
    factory.operator.supervisor.get().is_some()
}

/// True if the factory has no informer, controller or sharded controller.
pub fn is_empty(factory: &FactoryCore) -> bool {
    !is_sharded(factory) && factory.registry().statuses().is_empty() && factory.controllers().is_empty()
}

/// Why the factory's manager does not run all of this replica's controllers yet. `since` is when the wait began.
pub fn manager_pending(factory: &FactoryCore, since: Time) -> Option<String> {
    supervisor(factory)?.blocked_reason(since)
}

/// The permissions that the requests of the factory's manager have taken since the last call, and that it has not declared.
pub fn take_undeclared_requests(factory: &FactoryCore) -> Vec<String> {
    supervisor(factory).map(|manager| manager.take_undeclared_requests()).unwrap_or_default()
}

/// Joins what `read` returns for the factory and for the running shards of its manager.
pub fn with_shards<T>(factory: &FactoryCore, read: impl Fn(&FactoryCore) -> Vec<T>) -> Vec<T> {
    let mut all = read(factory);
    if let Some(manager) = supervisor(factory) {
        manager.for_each_shard(&mut |shard| all.extend(read(shard)));
    }
    all
}

fn supervisor(factory: &FactoryCore) -> Option<Arc<dyn ManagerStatus>> {
    factory.operator.supervisor.get()?.upgrade()
}

/// A pending question to one informer's driver, and a view of its cache.
pub struct Probe {
    cache: Arc<dyn AnyCache>,
    reply: Reply,
}

/// Asks every informer for its progress.
pub fn probe_informers(factory: &FactoryCore) -> Vec<Probe> {
    let caches = factory.registry().own_caches();
    let probes = caches.into_iter().map(|cache| Probe { reply: cache.status().probes.request(), cache }).collect();
    factory.wake_drivers();
    probes
}

impl Probe {
    /// The informer's name in logs.
    pub fn subject(&self) -> &str {
        &self.cache.status().subject
    }

    /// The reply, once the driver has given it or has stopped.
    pub fn result(&self) -> Option<Progress> {
        if self.cache.status().lifecycle.has_stopped() {
            return Some(Progress { resource: None, version: String::new(), delivered: false, installed: None });
        }
        // An auxiliary informer is awaited only until it has listed or was refused.
        let status = self.cache.status();
        if status.is_auxiliary && (status.is_refused() || !status.lifecycle.has_synced()) {
            let delivered = status.is_refused();
            return Some(Progress { resource: None, version: String::new(), delivered, installed: None });
        }
        self.reply.get().cloned()
    }

    /// What the informer lists and watches: one scope, or one for each namespace of a multi-namespace informer.
    pub fn scopes(&self) -> Vec<Scope> {
        let scope = self.cache.scope();
        let Some(namespaces) = self.cache.namespaces() else { return vec![scope.clone()] };
        let in_namespace = |name| {
            let mut scope = scope.clone();
            scope.namespace = name;
            scope
        };
        // Until it has listed, it may still fall back to the namespaces.
        if namespaces.is_ready("") && namespaces.is_cluster_wide() {
            return vec![in_namespace(None)];
        }
        namespaces.wanted().into_iter().map(Some).map(in_namespace).collect()
    }

    /// Whether the object belongs to this cache's shard. True for a cache without shards.
    pub fn is_in_shard(&self, key: &Key, uid: &str) -> bool {
        self.cache.shard().and_then(|shard| shard.contains(key.namespace(), key.name(), Some(uid))) != Some(false)
    }

    /// False if the informer's filter rejects the object that `json` returns.
    pub fn keeps(&self, json: impl FnOnce() -> String) -> bool {
        self.cache
            .filter()
            .is_none_or(|it| crate::base::guard::call(|| it.keeps_json(json().as_bytes())).unwrap_or(true))
    }

    /// The newest version that the cache has received of each key.
    pub fn versions(&self) -> BTreeMap<String, String> {
        let mut versions = BTreeMap::new();
        versions.extend(self.cache.versions());
        versions
    }

    /// True if the cache has received every change to the object up to `version`.
    pub fn has_version(&self, key: &Key, version: &str) -> bool {
        self.cache.has_version(key, &Version::new(version))
    }
}
