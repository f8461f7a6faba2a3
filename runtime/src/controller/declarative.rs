//! Children, tracked reads and status: the state that a controller keeps for them, and the requests that the core asks for.
//!
//! The request sequences are written once, as futures. On threads every request blocks, so they finish in their first poll.

mod applied;
mod apply;
mod details;
mod gate;
mod kinds;
mod once;
mod prune;
mod readiness;
mod reads;
mod records;
mod rehearse;
mod rejection;
mod rollout;
mod session;
mod set_status;

pub use applied::AppliedChild;
pub use apply::apply_child;
pub use gate::may_roll_out;
pub(super) use kinds::{ChildKind, child_kind};
pub use prune::{delete_children, prune_children};
pub(super) use reads::ReadSource;
#[cfg(feature = "metrics")]
pub(crate) use rollout::RolloutStatus;
pub(super) use rollout::Staging;
pub(super) use session::Progress;
pub use session::{Pending, SendRequest, finish_blocking};
pub use set_status::set_status;

use crate::informer::AnyCache;
use crate::observe::trace::StatedChild;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Mutex, Weak};
use informer_core::__private::{Dependencies, ReadinessRule};
use informer_core::controller::{Finished, Verdict};
use informer_core::{Key, Resource};
use records::KeyRecord;
use std::collections::HashMap;

/// Present in a controller that has a field manager, children or tracked reads, or is shown on a status page.
pub(super) struct Declarative {
    pub(super) primary: Weak<dyn AnyCache>,
    pub(super) field_manager: Option<Arc<str>>,
    /// An earlier controller of the same informer has the same field manager.
    pub(super) is_duplicate: bool,
    /// `set_status` writes `status.observedGeneration`.
    pub(super) writes_generation: bool,
    pub(super) kinds: Vec<Box<dyn ChildKind>>,
    /// A later rule for a resource replaces an earlier one.
    pub(super) rules: Vec<(Resource, ReadinessRule)>,
    pub(super) staging: Option<Staging>,
    pub(super) reads: Vec<Arc<ReadSource>>,
    pub(super) records_runs: bool,
    pub(super) records: Mutex<HashMap<Key, KeyRecord>>,
}

impl Declarative {
    /// Grows whenever a kind of children is installed or removed.
    pub(super) fn install_changes(&self) -> u64 {
        self.kinds.iter().map(|kind| kind.cache().status().install_changes.load(Ordering::SeqCst)).sum()
    }

    /// Call it before the key can run again.
    pub(super) fn finish_reads(&self, key: &Key, verdict: &Verdict) {
        let succeeded = matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_));
        for dependencies in self.dependencies() {
            dependencies.lock().finish(key, succeeded);
        }
    }

    fn dependencies(&self) -> impl Iterator<Item = &Mutex<Dependencies>> {
        let reads = self.reads.iter().map(|source| &source.dependencies);
        reads.chain(self.kinds.iter().map(|kind| &**kind.waiting()))
    }

    /// Lets every delayed repair go ahead. For the test kit.
    pub(super) fn skip_repair_delays(&self) {
        self.records.lock().values_mut().for_each(KeyRecord::skip_repair_delays);
    }

    /// The children of one reconcile. For the test kit.
    pub(super) fn stated_children(&self, progress: &Progress) -> Vec<StatedChild> {
        let describe = |child @ (kind, key): &(usize, Key)| StatedChild {
            resource: self.kinds[*kind].resource().to_string(),
            key: key.clone(),
            keeps_values: progress.skipped.contains(child) || progress.keeping_values.contains(child),
        };
        progress.stated.keys().chain(&progress.skipped).map(describe).collect()
    }

    /// How many informers of `resource` were passed to `Controller::reads`. For the test kit.
    pub(super) fn read_sources(&self, resource: &str) -> usize {
        self.reads.iter().filter(|source| source.cache.scope().resource.to_string() == resource).count()
    }

    pub(super) fn finished(&self, finished: &Finished, trigger: u16) {
        if self.records_runs {
            self.record(&finished.key, |record| record.add_run(finished, trigger));
        }
        if let Some(record) = self.records.lock().get_mut(&finished.key) {
            record.drop_deleted_children(&self.kinds);
        }
        self.forget_if_deleted(&finished.key);
    }

    pub(super) fn forget_if_deleted(&self, key: &Key) {
        let primary = self.primary.upgrade();
        let is_deleted = || primary.as_ref().is_none_or(|primary| !primary.has_object(key, None));
        if !is_deleted() {
            return;
        }
        self.records.lock().remove(key);
        for dependencies in self.dependencies() {
            // Checked again under the lock, because a new object of this name may be registering its reads.
            let mut dependencies = dependencies.lock();
            if is_deleted() {
                dependencies.forget(key);
            }
        }
    }

    fn record<R>(&self, key: &Key, access: impl FnOnce(&mut KeyRecord) -> R) -> R {
        access(self.records.lock().entry(key.clone()).or_default())
    }
}
