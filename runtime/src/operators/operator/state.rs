//! [`OperatorState`]: what a controller keeps for its children, tracked reads and status.

use super::fleet::Fleet;
use super::former_parents::FormerParents;
use super::kinds::ChildKind;
use super::policy::Policy;
use super::progress::Progress;
use super::read_source::ReadSource;
use super::records::KeyRecord;
use crate::informer::AnyCache;
use crate::observe::trace::StatedChild;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Weak};
use informer_core::__private::{Dependencies, ReadinessRule, describe_failure};
use informer_core::controller::{Finished, Verdict};
use informer_core::{Key, Resource};
use std::any::Any;
use std::collections::HashMap;

/// Present in a controller that has a field manager, children or tracked reads, or is shown on a status page.
pub(crate) struct OperatorState {
    pub(crate) primary: Weak<dyn AnyCache>,
    pub(crate) field_manager: Option<Arc<str>>,
    /// An earlier controller of the same informer has the same field manager.
    pub(crate) is_duplicate: bool,
    /// `set_status` writes `status.observedGeneration`.
    pub(crate) writes_generation: bool,
    /// A rejected migration of a parent's `managedFields` was logged.
    pub(crate) has_reported_migration: AtomicBool,
    /// It was logged that the server drops status fields.
    pub(crate) has_reported_dropped_fields: AtomicBool,
    /// Set if the library ends the controller's reconciles.
    pub(crate) policy: Option<Policy>,
    /// The `reportingController` of its Events.
    pub(crate) event_source: Arc<str>,
    pub(crate) kinds: Vec<Box<dyn ChildKind>>,
    /// A later rule for a resource replaces an earlier one.
    pub(crate) rules: Vec<(Resource, ReadinessRule)>,
    pub(crate) fleet: Option<Fleet>,
    pub(crate) reads: Vec<Arc<ReadSource>>,
    pub(crate) records_runs: bool,
    pub(crate) records: Mutex<HashMap<Key, KeyRecord>>,
    pub(crate) former_parents: Mutex<FormerParents>,
}

impl OperatorState {
    /// Grows whenever a kind of children is installed or removed.
    pub(crate) fn install_changes(&self) -> u64 {
        self.kinds.iter().map(|kind| kind.cache().status().install_changes.load(Ordering::SeqCst)).sum()
    }

    /// Call it before the key can run again.
    pub(crate) fn finish_reads(&self, key: &Key, verdict: &Verdict) {
        let succeeded = matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_));
        self.remove_reads(key, |dependencies| dependencies.finish(key, succeeded));
    }

    /// Calls `remove` with the dependencies on each source, under their lock.
    fn remove_reads(&self, key: &Key, remove: impl Fn(&mut Dependencies)) {
        for source in &self.reads {
            source.remove_reads(key, &remove);
        }
        for kind in &self.kinds {
            remove(&mut kind.waiting().lock());
        }
    }

    /// Lets every delayed repair go ahead. For the test kit.
    pub(crate) fn skip_repair_delays(&self) {
        self.records.lock().values_mut().for_each(KeyRecord::skip_repair_delays);
    }

    /// The children of one reconcile. For the test kit.
    pub(crate) fn stated_children(&self, progress: &Progress) -> Vec<StatedChild> {
        let describe = |child @ (kind, key): &(usize, Key)| StatedChild {
            resource: self.kinds[*kind].resource().to_string(),
            key: key.clone(),
            keeps_values: progress.skipped.contains(child) || progress.keeping_values.contains(child),
        };
        progress.stated.keys().chain(&progress.skipped).map(describe).collect()
    }

    /// How many informers of `resource` were passed to `Controller::reads`. For the test kit.
    pub(crate) fn read_sources(&self, resource: &str) -> usize {
        self.reads.iter().filter(|source| source.cache.scope().resource.to_string() == resource).count()
    }

    pub(crate) fn finished(&self, finished: &Finished, trigger: u16) {
        if self.records_runs {
            self.record(&finished.key, |record| record.add_run(finished, trigger));
        }
        if let Some(record) = self.records.lock().get_mut(&finished.key) {
            record.drop_deleted_children(&self.kinds);
        }
        if self.fleet.is_some() && describe_failure(&finished.verdict).is_some() {
            self.record(&finished.key, |record| record.has_failed = true);
        }
        self.former_parents.lock().expire(finished.at);
        self.forget_if_deleted(&finished.key);
    }

    /// Keeps the last state of a deleted child of `parent`. `object` is an `Obj` from the informer of the kind `resource`.
    pub(crate) fn child_deleted(&self, parent: &Key, resource: &Resource, child: &Key, object: &dyn Any) {
        let kinds = self
            .kinds
            .iter()
            .enumerate()
            .filter(|(_, kind)| kind.resource() == resource && kind.cache().covers(child.namespace()));
        for (index, kind) in kinds {
            if let Some(object) = kind.as_cached(object) {
                self.record(parent, |record| record.child_deleted(index, child, object));
            }
        }
        self.forget_if_deleted(parent);
    }

    pub(crate) fn forget_if_deleted(&self, key: &Key) {
        let primary = self.primary.upgrade();
        let is_deleted = || primary.as_ref().is_none_or(|primary| !primary.has_object(key, None));
        if !is_deleted() {
            return;
        }
        self.records.lock().remove(key);
        self.remove_reads(key, |dependencies| {
            // Checked again under the lock, because a new object of this name may be registering its reads.
            if is_deleted() {
                dependencies.forget(key);
            }
        });
    }

    /// False for a parent that the predicates have never let through.
    pub(crate) fn is_in_rollout(&self, key: &Key) -> bool {
        self.records.lock().get(key).is_some_and(|record| record.is_in_rollout)
    }

    pub(super) fn record<R>(&self, key: &Key, access: impl FnOnce(&mut KeyRecord) -> R) -> R {
        access(self.records.lock().entry(key.clone()).or_default())
    }
}
