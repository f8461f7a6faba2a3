//! [`NamespaceHolds`]: runs a key only while every multi-namespace source has a usable cache of its namespace.
//!
//! A cluster-scoped key may depend on objects anywhere, so it needs all namespaces.

use super::caches::SourceCache;
use super::holds::Report;
use crate::informer::namespaces::{NamespaceGuard, NamespaceSet};
use crate::sync::{Arc, Signal};
use informer_core::Key;
use std::collections::{BTreeMap, HashMap};

#[derive(Default)]
pub(super) struct NamespaceHolds {
    primary: Option<Arc<NamespaceSet>>,
    /// Includes the primary.
    sources: Vec<Arc<NamespaceSet>>,
    held: BTreeMap<String, Held>,
    /// The sum of the sources' generations when `held` was last checked.
    checked: u64,
    running: HashMap<Key, Vec<NamespaceGuard>>,
    /// Keys that will not run, because the primary does not watch their namespace. Adding it enqueues its objects.
    pub(super) dropped: Vec<Key>,
    pub(super) reports: Vec<Report>,
}

#[derive(Default)]
struct Held {
    /// With their triggers.
    keys: BTreeMap<Key, u16>,
    reported: bool,
}

impl NamespaceHolds {
    /// The primary cache comes first. `workers` is notified when a namespace changes.
    pub(super) fn new(caches: &[Box<dyn SourceCache>], workers: &Arc<Signal>) -> Self {
        let sources: Vec<_> = caches.iter().filter_map(|cache| cache.namespaces()).collect();
        sources.iter().for_each(|source| source.subscribe(workers));
        NamespaceHolds { primary: caches.first().and_then(|cache| cache.namespaces()), sources, ..Self::default() }
    }

    /// Returns true if the key's namespace is ready and `admit_otherwise` agrees. The namespace then stays in the caches until
    /// [`finished`](Self::finished).
    pub(super) fn admit(&mut self, key: &Key, trigger: u16, admit_otherwise: impl FnOnce() -> bool) -> bool {
        if self.sources.is_empty() {
            return admit_otherwise();
        }
        let Some(guards) = self.sources.iter().map(|source| source.guard(key.namespace())).collect() else {
            let (namespace, mut held) = self
                .held
                .remove_entry(key.namespace())
                .unwrap_or_else(|| (key.namespace().to_string(), Held::default()));
            held.keys.entry(key.clone()).or_insert(trigger);
            self.hold_or_drop(namespace, held);
            return false;
        };
        let admitted = admit_otherwise();
        if admitted {
            self.running.insert(key.clone(), guards);
        }
        admitted
    }

    fn hold_or_drop(&mut self, namespace: String, mut held: Held) {
        if self.primary.as_ref().is_some_and(|primary| !primary.contains(&namespace)) {
            self.dropped.extend(held.keys.into_keys());
            return;
        }
        if !held.reported
            && !namespace.is_empty()
            && let Some(source) = self.sources.iter().find(|source| !source.contains(&namespace))
        {
            held.reported = true;
            self.reports.push(Report::Unwatched { source: source.subject().to_string(), namespace: namespace.clone() });
        }
        self.held.insert(namespace, held);
    }

    pub(super) fn finished(&mut self, key: &Key) {
        if !self.running.is_empty() {
            self.running.remove(key);
        }
    }

    /// Passes the keys whose namespace has become ready to `enqueue`.
    pub(super) fn take_ready(&mut self, mut enqueue: impl FnMut(Key, u16)) {
        let generation = self.sources.iter().map(|source| source.generation()).sum();
        if std::mem::replace(&mut self.checked, generation) == generation {
            return;
        }
        for (namespace, held) in std::mem::take(&mut self.held) {
            if self.sources.iter().all(|source| source.is_ready(&namespace)) {
                held.keys.into_iter().for_each(|(key, trigger)| enqueue(key, trigger));
            } else {
                self.hold_or_drop(namespace, held);
            }
        }
    }

    /// The held keys, with their triggers.
    pub(super) fn held(&self) -> impl Iterator<Item = (&Key, u16)> {
        self.held.values().flat_map(|held| &held.keys).map(|(key, trigger)| (key, *trigger))
    }
}
