//! [`OperatorState`]: what a controller keeps for its children, tracked reads and status.

use super::fleet::Fleet;
use super::former_parent_cache::FormerParents;
use super::host::Host;
use super::key_record::{KeyRecord, RunRecord};
use super::kinds::ChildKind;
use super::pace::DiagnosisPace;
use super::read_source::ReadSource;
use super::tracker::Owner;
use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicU64, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Weak};
use crate::informers::informer::AnyCache;
use informer_core::controller::{Finished, Verdict};
use informer_core::object::Meta;
use informer_core::{Key, Resource};
use informer_operator::__private::children::{DistantChild, distant_index_value};
use informer_operator::__private::controller::{Dependencies, Query};
use informer_operator::__private::needs::Permission;
use informer_operator::__private::readiness::ReadinessRule;
use informer_operator::__private::reconcile::{
    Caches, ChildCache, ChildRef, ClaimCache, FleetCache, Limitation, ParentMemory, Rules, SharedPace,
};
use std::any::Any;
use std::collections::{BTreeSet, HashMap};

/// Present in a controller that has a field manager, children or tracked reads, or is shown on a status page.
pub(crate) struct OperatorState {
    pub(crate) rules: Rules,
    /// The controller, which is built after this state.
    pub(crate) host: OnceLock<Weak<dyn Host>>,
    /// The cache of the parents.
    pub(crate) primary: Weak<dyn AnyCache>,
    pub(crate) field_manager: Option<Arc<str>>,
    /// The `reportingController` of its Events.
    pub(crate) event_source: Arc<str>,
    /// The client's default namespace, for an Event that the parent's no longer accepts.
    pub(crate) own_namespace: String,
    pub(crate) kinds: Vec<ChildKind>,
    /// Present with a rollout.
    pub(crate) fleet: Option<Fleet>,
    pub(crate) reads: Vec<Arc<ReadSource>>,
    /// The rate limit of the diagnoses of Pods.
    pub(crate) pace: DiagnosisPace,
    /// The latest runs of each key are kept for a status page.
    pub(crate) records_runs: bool,
    /// No other lock is taken under this one.
    pub(crate) records: Mutex<HashMap<Key, KeyRecord>>,
    pub(crate) former_parents: Mutex<FormerParents>,
    /// The limitations that were reported.
    pub(crate) limitations: Mutex<BTreeSet<Limitation>>,
    pub(crate) abandoned_cleanups: AtomicU64,
    /// Present if the controller writes `Ready`.
    #[cfg(feature = "metrics")]
    pub(crate) parent_health: Option<super::parent_health::ParentHealth>,
}

impl OperatorState {
    /// Connects the state to its controller, before the first reconcile. A later rule for a resource replaces an
    /// earlier one.
    pub(crate) fn attach(&self, host: Weak<dyn Host>, rules: &[(Resource, ReadinessRule)]) {
        for ChildKind { resource, tracker, .. } in &self.kinds {
            let rule = rules.iter().rfind(|(of, _)| of.group == resource.group && of.plural == resource.plural);
            let rule = rule.map(|(_, rule)| rule.clone());
            let parents = self.rules.parents.clone();
            _ = tracker.owner.set(Owner { host: host.clone(), manager: self.field_manager.clone(), parents, rule });
        }
        _ = self.host.set(host);
    }

    pub(super) fn host(&self) -> Result<Arc<dyn Host>, Error> {
        self.host.get().and_then(Weak::upgrade).ok_or(Error::Stopped)
    }

    pub(crate) fn manager(&self) -> &str {
        self.field_manager.as_deref().unwrap_or_default()
    }

    /// The memory of a parent, which is created if there is none.
    pub(crate) fn memory(&self, key: &Key) -> Arc<Mutex<ParentMemory>> {
        self.records.lock().entry(key.clone()).or_default().memory()
    }

    /// `None` for a key about which the machine has taken no step.
    pub(crate) fn known_memory(&self, key: &Key) -> Option<Arc<Mutex<ParentMemory>>> {
        self.records.lock().get(key)?.known_memory()
    }

    pub(super) fn memories(&self) -> Vec<(Key, Arc<Mutex<ParentMemory>>)> {
        self.records.lock().iter().filter_map(|(key, record)| Some((key.clone(), record.known_memory()?))).collect()
    }

    /// Records that a request in the reconcile of `key` has got a 401 or 403.
    pub(crate) fn request_refused(&self, key: &Key, mut request: Permission) {
        request.access.name.clear();
        self.records.lock().entry(key.clone()).or_default().refused.get_or_insert_default().current.insert(request);
    }

    /// Replaces the reads and refused requests of the previous run. Call it before the key can run again.
    pub(crate) fn finish_requests(&self, key: &Key, verdict: &Verdict) {
        if let Some(refused) = self.records.lock().get_mut(key).and_then(|record| record.refused.as_mut()) {
            refused.last = std::mem::take(&mut refused.current);
        }
        let succeeded = matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_));
        self.remove_reads(key, |dependencies| dependencies.finish(key, succeeded));
    }

    /// Lets `remove` drop what `key` has read or watched. It is called for each informer, under that one's lock.
    fn remove_reads(&self, key: &Key, remove: impl Fn(&mut Dependencies)) {
        for source in &self.reads {
            source.remove_reads(key, &remove);
        }
        for kind in &self.kinds {
            remove(&mut kind.waiting.lock());
            if let Some(claims) = &kind.claims {
                claims.reads.remove_reads(key, &remove);
            }
        }
    }

    /// Lets every delayed drift correction go ahead, and every child count as settled. For the test kit.
    pub(crate) fn skip_delays(&self) {
        for (_, memory) in self.memories() {
            memory.lock().skip_delays();
        }
        for kind in &self.kinds {
            kind.tracker.memory.lock().skip_delays();
        }
    }

    /// How many informers of `resource` were passed to `Controller::reads`. For the test kit.
    pub(crate) fn read_sources(&self, resource: &str) -> usize {
        self.reads.iter().filter(|source| source.cache.scope().resource.to_string() == resource).count()
    }

    /// Records the end of a run, and frees what is no longer needed. `is_reconcile` is false for a follow-up.
    pub(crate) fn finished(&self, finished: &Finished, trigger: u16, is_reconcile: bool) {
        if self.records_runs {
            let run = RunRecord::of(finished, trigger);
            self.records.lock().entry(finished.key.clone()).or_default().add_run(run);
        }
        if self.field_manager.is_some() && is_reconcile {
            let is_cached = |child: &ChildRef| self.kinds[child.kind].cache.has_object(&child.key, None);
            self.memory(&finished.key).lock().finished(&finished.verdict, is_cached);
        }
        self.former_parents.lock().expire(finished.at);
        self.forget_if_deleted(&finished.key);
    }

    /// Keeps the last state of a deleted child of `parent`. `object` is an `Obj` of `resource`.
    ///
    /// An informer also reports a deletion if an object stops passing its filter. `may_exist` is true if the event
    /// could be one of those. The child's next apply then reads it from the server.
    pub(crate) fn child_deleted(
        &self,
        parent: &Key,
        resource: &Resource,
        child: &Key,
        object: &dyn Any,
        may_exist: bool,
    ) {
        for (index, kind) in self.kinds.iter().enumerate().filter(|(_, kind)| kind.resource == *resource) {
            if let Some(object) = kind.objects.as_cached(object).filter(|_| kind.covers(child.namespace())) {
                let id = ChildRef { kind: index, key: child.clone() };
                if may_exist && kind.is_filtered() {
                    self.memory(parent).lock().child_left_out(&id);
                } else {
                    self.memory(parent).lock().child_deleted(&id, object);
                }
            }
        }
        // `memory` creates a record, which would stay for good if the parent is gone.
        self.forget_if_deleted(parent);
    }

    /// True if the parents are namespaced, and may have children elsewhere.
    pub(crate) fn allows_distant(&self) -> bool {
        self.kinds.iter().any(|kind| kind.allows_distant)
    }

    /// The parent that `child` names, if it is a distant child of this controller.
    pub(crate) fn distant_parent(&self, child: &impl Meta) -> Option<Key> {
        let child = self.allows_distant().then(|| DistantChild::of(child))??;
        child.parent(&self.rules.parents, self.manager()).filter(|parent| self.watches_namespace_of(parent))
    }

    /// False for a parent that is left to another installation, and that this one may not be allowed to read.
    pub(crate) fn watches_namespace_of(&self, parent: &Key) -> bool {
        self.primary.upgrade().is_some_and(|primary| primary.covers(parent.namespace()))
    }

    /// True if a distant child names `parent`, which then has work to do even if it is gone. It is safe to call under a
    /// lock.
    pub(crate) fn has_distant_children(&self, parent: &Key) -> bool {
        let value = || distant_index_value(&self.rules.parents, parent, self.manager());
        self.kinds.iter().any(|kind| kind.allows_distant && kind.objects.has_distant(&value()))
    }

    /// True if the primary cache has an object with this key, even one that does not decode.
    pub(crate) fn is_cached(&self, key: &Key) -> bool {
        self.primary.upgrade().is_some_and(|primary| primary.has_object(key, None))
    }

    /// Drops the record and the reads of `key`, unless the primary cache has its object.
    pub(crate) fn forget_if_deleted(&self, key: &Key) {
        let primary = self.primary.upgrade();
        let is_deleted = || primary.as_ref().is_none_or(|primary| !primary.has_object(key, None));
        if !is_deleted() {
            return;
        }
        self.records.lock().remove(key);
        self.remove_reads(key, |dependencies| {
            // Checked again under the lock, because a new object of this name may have registered reads since the first
            // check. Without those, a change of its inputs would not run it.
            if is_deleted() {
                dependencies.forget(key);
            }
        });
    }
}

impl Caches for OperatorState {
    fn rules(&self) -> &Rules {
        &self.rules
    }

    fn kind(&self, index: usize) -> &dyn ChildCache {
        &self.kinds[index]
    }

    fn kind_count(&self) -> usize {
        self.kinds.len()
    }

    fn fleet(&self) -> Option<&dyn FleetCache> {
        Some(self.fleet.as_ref()?)
    }

    fn watch_input(&self, parent: &Key, resource: &str, key: &Key) -> Option<String> {
        let mut sources = self.reads.iter().filter(|source| source.cache.scope().resource.to_string() == resource);
        let source = sources.find(|source| source.cache.covers(key.namespace()))?;
        source.dependencies.lock().register(parent, Query::Key(key.clone()));
        (source.input_version)(key)
    }

    fn claims(&self, kind: usize) -> Option<&dyn ClaimCache> {
        Some(self.kinds[kind].claims.as_ref()?)
    }

    /// `None` in the test kit's explorer, where a timer would run the parent and so hide a missing watch.
    fn pace(&self) -> Option<&dyn SharedPace> {
        if self.kinds.iter().any(|kind| (kind.tracker.is_explored)()) { None } else { Some(&self.pace) }
    }

    fn install_changes(&self) -> u64 {
        self.kinds.iter().map(|kind| kind.cache.status().install_changes.load(Ordering::SeqCst)).sum()
    }

    fn parent_lists(&self) -> u64 {
        self.primary.upgrade().map_or(0, |primary| primary.status().lists.load(Ordering::Relaxed))
    }

    fn are_parents_absent(&self) -> bool {
        self.primary.upgrade().is_some_and(|primary| primary.status().is_absent())
    }
}
