//! [`SourceCaches`]: the state of a controller's caches, as the core's admission machine reads it.

use super::own_writes::ExpectedWrite;
use crate::base::sync::{Arc, Signal};
use crate::informers::informer::namespaces::{NamespaceGuard, NamespaceSet};
use crate::informers::informer::{AnyCache, ChangeListener};
use informer_core::Key;
use informer_core::store::UnknownCause;
use informer_operator::__private::controller::{Admission, Caches, HoldReason};
use std::cell::RefCell;
use std::collections::BTreeSet;

/// The caches of a controller's sources, and the namespaces that they watch.
pub(super) struct SourceCaches {
    /// The primary cache comes first. Empty once the controller has stopped.
    pub(super) all: Vec<Arc<dyn AnyCache>>,
    /// The namespaces of each source that watches several.
    namespaces: Vec<Arc<NamespaceSet>>,
    /// The sum of their generations at the last check.
    generation: u64,
    /// Keeps the namespace of the last admitted key in the caches.
    pub(super) guards: Vec<NamespaceGuard>,
    /// The namespaces that were reported as missing from a source.
    reported: BTreeSet<String>,
    reconcile_undecodable: bool,
    /// Wakes the workers when a cache changes for which a key or the controller waits.
    pub(super) listener: Arc<ChangeListener>,
    /// The members' caches that were marked as behind, and are not reported yet.
    pub(super) newly_behind: RefCell<Vec<Arc<dyn AnyCache>>>,
}

impl SourceCaches {
    /// Tracks the caches `all`. `workers` is notified when a held key may have become ready.
    pub(super) fn new(all: Vec<Arc<dyn AnyCache>>, reconcile_undecodable: bool, workers: &Arc<Signal>) -> Self {
        let namespaces: Vec<_> = all.iter().filter_map(|cache| cache.namespaces().cloned()).collect();
        for set in &namespaces {
            set.subscribe(workers);
        }
        SourceCaches {
            all,
            namespaces,
            generation: 0,
            guards: Vec::new(),
            reported: BTreeSet::new(),
            reconcile_undecodable,
            listener: ChangeListener::new(Arc::clone(workers)),
            newly_behind: RefCell::default(),
        }
    }

    /// Reports to `admission` the changes since the last call. Returns true if namespaces have changed.
    pub(super) fn report_changes(&mut self, admission: &mut Admission<ExpectedWrite>) -> bool {
        if self.listener.take_change() {
            admission.cache_changed();
        }
        let generation = self.namespaces.iter().map(|set| set.generation()).sum();
        let changed = std::mem::replace(&mut self.generation, generation) != generation;
        if changed {
            admission.recheck(HoldReason::Namespace);
            // A namespace that is complete again is reported anew if a source loses it.
            let mut reported = std::mem::take(&mut self.reported);
            reported.retain(|namespace| self.source_without(namespace).is_some());
            self.reported = reported;
        }
        changed
    }

    /// True if the manager went on without a source, and that has not caught up since. The workers are notified when it has.
    pub(super) fn has_skipped_source(&self) -> bool {
        self.all.iter().map(|cache| &cache.status().freshness).any(|freshness| {
            freshness.is_skipped() && {
                // It may catch up before the listener is in place, so it is checked again.
                freshness.listen(&self.listener);
                freshness.is_skipped()
            }
        })
    }

    /// The name of a source that lacks the key's namespace, unless that was returned before.
    pub(super) fn newly_unwatched(&mut self, key: &Key) -> Option<String> {
        let namespace = key.namespace();
        if namespace.is_empty() || self.reported.contains(namespace) {
            return None;
        }
        let source = self.source_without(namespace)?.subject().to_string();
        self.reported.insert(namespace.into());
        Some(source)
    }

    /// The namespaces of the first source that lacks `namespace`, although the parents are wanted there.
    fn source_without(&self, namespace: &str) -> Option<&Arc<NamespaceSet>> {
        let source = self.namespaces.iter().find(|set| !set.contains(namespace))?;
        // A source that follows the primary can complete a removal first.
        let is_wanted = self.primary_namespaces().is_none_or(|set| set.wants(namespace));
        is_wanted.then_some(source)
    }

    fn primary_namespaces(&self) -> Option<&Arc<NamespaceSet>> {
        self.all.first()?.namespaces()
    }

    /// Why the primary cache will never know of the key's object. A reconcile would take that object for deleted.
    pub(super) fn out_of_scope(&self, key: &Key) -> Option<UnknownCause> {
        self.all.first()?.out_of_scope(key)
    }

    /// The cache whose undecodable objects are not reconciled.
    pub(super) fn blocking_cache(&self) -> Option<&Arc<dyn AnyCache>> {
        self.all.first().filter(|_| !self.reconcile_undecodable)
    }
}

impl Caches for SourceCaches {
    type Write = ExpectedWrite;

    fn is_outside_shard(&self, key: &Key) -> bool {
        let Some(primary) = self.all.first() else { return false };
        let Some(shard) = primary.shard() else { return false };
        match shard.contains(key.namespace(), key.name(), None) {
            Some(is_inside) => !is_inside,
            // With shards by UID, only a cached object proves that the key is ours.
            None => !primary.has_object(key, None),
        }
    }

    /// Also takes the [`guards`](SourceCaches::guards) of the namespace, which the key's run keeps.
    ///
    /// A cluster-scoped key may depend on objects anywhere, so it needs all namespaces.
    fn is_namespace_ready(&mut self, key: &Key) -> bool {
        self.guards.clear();
        if self.out_of_scope(key).is_some() {
            return false;
        }
        self.guards.extend(self.namespaces.iter().map_while(|set| set.guard(key.namespace())));
        self.guards.len() == self.namespaces.len()
    }

    fn is_namespace_watched(&self, key: &Key) -> bool {
        self.out_of_scope(key).is_none() && self.primary_namespaces().is_none_or(|set| set.contains(key.namespace()))
    }

    fn is_undecodable(&self, key: &Key) -> bool {
        self.blocking_cache().is_some_and(|primary| primary.undecodable(key).is_some())
    }

    fn contains(&self, write: &ExpectedWrite) -> bool {
        write.is_settled(&self.listener)
    }

    fn catch_up(&self, write: &mut ExpectedWrite) {
        write.catch_up();
    }

    fn may_fall_behind(&self, write: &ExpectedWrite) -> bool {
        write.is_to_member()
    }

    fn mark_behind(&self, write: &ExpectedWrite) {
        self.newly_behind.borrow_mut().extend(write.mark_behind());
    }
}
