//! [`ParentMemory`]: what a controller remembers about one parent between reconciles. It is lost in a restart.

use super::caches::{Cached, ChildRef};
use super::cleanup_time::CleanupTime;
use super::home::Home;
use super::status_memory::StatusMemory;
use super::warnings::Warnings;
use crate::children::{ChildMemory, Churn, CreatedChildren, Parent};
use crate::installation::RecordWrites;
use crate::pods::Inquiry;
use crate::status::{ProgressDelay, StatusFight};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::controller::describe_failure;
use informer_core::controller::Verdict;
use informer_core::object::{KeyRef, Uid};
use informer_core::time::{Duration, Time};

/// How many deleted children are kept beyond the most that one reconcile has used. It bounds the memory of a standby,
/// and of a parent whose reconciler does not prune.
const SPARE_DELETED: usize = 32;

/// What earlier reconciles of one key have found out.
#[derive(Default)]
pub struct ParentMemory {
    /// Sorted by kind and key.
    children: Vec<ChildRecord>,
    /// The most children that one reconcile has used. All of them can be deleted before the next.
    most_used: usize,
    /// The children with data that the parent has had, in case an edit removes the annotations that record them.
    pub(super) created: CreatedChildren,
    pub(super) home: Home,
    pub(super) status: StatusMemory,
    /// Delays a write of `Ready` that only shows a child's progress.
    pub(super) progress: ProgressDelay,
    /// The recent warning Events, which are not repeated.
    pub(super) warnings: Warnings,
    /// Set once the parent has lacked the record of this installation.
    pub(super) record_writes: Option<Box<RecordWrites>>,
    late_call: Option<Box<LateCall>>,
    retry: Retry,
    is_in_rollout: bool,
    has_succeeded: bool,
    /// The end of the first of the latest failed runs in a row.
    failing_since: Option<Time>,
    /// The uid of a parent that has had the finalizer. One `kubectl replace` can deselect it and remove the finalizer.
    owes_cleanup: Option<Uid>,
    /// Set once a cleanup is due.
    cleanup: Option<Box<CleanupTime>>,
}

/// A call of `apply_child` that came after its reconciler had returned.
struct LateCall {
    child: ChildRef,
    parent_uid: String,
    generation: Option<i64>,
}

/// The next retry of a failing parent.
#[derive(Default)]
struct Retry {
    /// How many delays have passed since it began to fail.
    earlier: u32,
    due: Time,
}

/// What is remembered about one child.
pub struct ChildRecord {
    /// Which child it is.
    pub id: ChildRef,
    /// What its applies have found out.
    pub memory: ChildMemory,
    /// Detects contents that differ in each run.
    pub(super) churn: Churn,
    /// It was last applied as a StatefulSet whose volumes may be lost.
    pub(super) is_disposable: bool,
    /// It is a Secret that a stated StatefulSet with retained claims has named, so it is going to outlive the parent.
    pub(super) opens_claims: bool,
    /// It may have shared fields to remove, which the cache need not show yet.
    pub(super) is_shared: bool,
    /// The current reconcile has used the record.
    is_used: bool,
    /// Set if pruning has found that the object is not a child, so that it is not read again.
    pub(super) spared: Option<Box<Spared>>,
    /// The last state of the object, from its deletion until the child is applied or pruned.
    pub(super) deleted: Option<Box<dyn Cached>>,
    /// The object was last known to exist, although the filter of its cache hides it.
    pub(super) is_left_out: bool,
    /// The diagnosis of its Pods. Set once a workload has been unready.
    pub(super) inquiry: Option<Box<Inquiry>>,
    /// A hash of the workloads' versions at which one of their Pods needed this unwanted child.
    pub(super) used_by_pod_at: Option<u64>,
}

/// An object that the parent controls, but that pruning has found not to be a child.
pub(super) struct Spared {
    pub(super) uid: String,
    pub(super) is_copy: bool,
}

impl ParentMemory {
    /// The children, sorted by kind and key.
    pub fn children(&self) -> &[ChildRecord] {
        &self.children
    }

    /// How often the status had to be repaired.
    pub fn status_fight(&self) -> &StatusFight {
        &self.status.fight
    }

    /// False for a parent that the predicates have never let through.
    pub fn is_in_rollout(&self) -> bool {
        self.is_in_rollout
    }

    /// Keeps the last state of a deleted child, so that a new one gets its released values.
    pub fn child_deleted(&mut self, id: &ChildRef, object: Box<dyn Cached>) {
        self.home.doubt();
        self.count_used();
        if self.children.iter().filter(|child| child.deleted.is_some()).count() < self.most_used + SPARE_DELETED {
            self.child(id).deleted = Some(object);
        }
    }

    /// A deletion marks its record as used too, and must not raise its own bound.
    fn count_used(&mut self) {
        let used = self.children.iter().filter(|child| child.is_used && child.deleted.is_none());
        self.most_used = self.most_used.max(used.count());
    }

    /// Records that a child no longer passes the filter of its cache.
    pub fn child_left_out(&mut self, id: &ChildRef) {
        self.child(id).is_left_out = true;
    }

    /// Records the end of a reconcile, and forgets the children that are gone.
    pub fn finished(&mut self, verdict: &Verdict, is_cached: impl Fn(&ChildRef) -> bool) {
        self.has_succeeded |= describe_failure(verdict).is_none();
        self.count_used();
        self.children.retain_mut(|child| {
            let was_used = core::mem::take(&mut child.is_used);
            was_used || child.outlasts_object() || is_cached(&child.id)
        });
    }

    /// The delay after a failed run, which `failures` have preceded in a row. `backoff` receives the number of earlier
    /// retries.
    ///
    /// A run that an event has brought forward is no retry. If a retry is due in 8 s, and such a run fails after 3 s,
    /// the delay is the remaining 5 s. So the backoff follows the time for which the parent has been failing.
    pub fn retry_delay(
        &mut self,
        now: Time,
        failures: u32,
        backoff: impl FnOnce(u32) -> Option<Duration>,
    ) -> Option<Duration> {
        let is_brought_forward = failures > 0 && now < self.retry.due;
        if !is_brought_forward {
            let earlier = failures.min(self.retry.earlier.saturating_add(1));
            self.retry = Retry { earlier, due: now + backoff(earlier)? };
        }
        Some(self.retry.due.since(now))
    }

    /// Lets every delayed write go ahead. For the test kit.
    pub fn skip_delays(&mut self) {
        self.retry.due = Time::ZERO;
        self.status.fight.skip_delay();
        self.progress.skip();
        for writes in self.children.iter_mut().filter_map(|child| child.memory.writes.as_mut()) {
            writes.skip_delay();
        }
    }
}

/// What the procedures see and do.
impl ParentMemory {
    /// Records that a reconcile asks the rollout about the parent.
    pub(super) fn join_rollout(&mut self) {
        self.is_in_rollout = true;
    }

    /// True if a reconcile in this process has ended without a failure.
    pub(super) fn has_succeeded(&self) -> bool {
        self.has_succeeded
    }

    /// Records whether the reconcile that is about to write its status has failed.
    pub(super) fn concluded(&mut self, now: Time, has_failed: bool) {
        self.failing_since = has_failed.then(|| self.failing_since.unwrap_or(now));
    }

    /// How long ago the first of the latest failures in a row was.
    pub(super) fn failing_for(&self, now: Time) -> Duration {
        now.since(self.failing_since.unwrap_or(now))
    }

    /// Records that the reconciler is about to run, so that a parent with the finalizer owes a cleanup.
    pub(super) fn reconciling(&mut self, parent: &Parent, has_finalizer: bool) {
        self.owes_cleanup = has_finalizer.then(|| Uid::new(&parent.reference.uid));
    }

    /// True if this parent was reconciled under the finalizer, and has had no cleanup since.
    pub(super) fn owes_cleanup(&self, parent: &Parent) -> bool {
        self.owes_cleanup.as_ref().is_some_and(|uid| *uid == *parent.reference.uid)
    }

    /// From now on, only the finalizer says whether a cleanup is due.
    pub(super) fn rely_on_finalizer(&mut self) {
        self.owes_cleanup = None;
    }

    /// The clock of the parent's cleanup.
    pub(super) fn cleanup_time(&mut self) -> &mut CleanupTime {
        self.cleanup.get_or_insert_default()
    }

    /// Stops the clock of the cleanup, because the parent is not leaving, or no longer.
    pub(super) fn cancel_cleanup(&mut self) {
        self.cleanup = None;
    }

    /// Records a call of `apply_child` after the reconciler has returned. Returns false if one is recorded already.
    pub(super) fn add_late_call(&mut self, parent: &Parent, child: &ChildRef) -> bool {
        let is_first = self.late_call.is_none();
        let call =
            LateCall { child: child.clone(), parent_uid: parent.reference.uid.clone(), generation: parent.generation };
        self.late_call.get_or_insert(call.into());
        is_first
    }

    /// The child of a late call, which would come late again. The call is forgotten once its child is wanted in time,
    /// or the spec is edited.
    pub(super) fn late_child(&mut self, parent: &Parent, is_wanted: impl Fn(&ChildRef) -> bool) -> Option<ChildRef> {
        self.late_call.take_if(|call| {
            call.generation != parent.generation || call.parent_uid != parent.reference.uid || is_wanted(&call.child)
        });
        self.late_call.as_ref().map(|call| call.child.clone())
    }

    pub(super) fn children_mut(&mut self) -> &mut [ChildRecord] {
        &mut self.children
    }

    /// True if a child of any kind has this key.
    pub(super) fn has_child(&self, key: KeyRef<'_>) -> bool {
        // The records are sorted by kind first, so each kind needs its own search.
        let find = |kind| self.children.binary_search_by(|it| (it.id.kind, it.id.key.borrowed()).cmp(&(kind, key)));
        self.children.last().is_some_and(|last| (0..=last.id.kind).any(|kind| find(kind).is_ok()))
    }

    pub(super) fn record(&self, id: &ChildRef) -> Option<&ChildRecord> {
        self.children.binary_search_by(|child| child.id.cmp(id)).ok().map(|index| &self.children[index])
    }

    /// The record of a child, which is added if there is none. The end of this reconcile does not forget it.
    pub(super) fn child(&mut self, id: &ChildRef) -> &mut ChildRecord {
        let index = self.children.binary_search_by(|child| child.id.cmp(id)).unwrap_or_else(|index| {
            self.children.reserve_exact(1);
            self.children.insert(index, ChildRecord::new(id.clone()));
            index
        });
        self.children[index].is_used = true;
        &mut self.children[index]
    }
}

impl ChildRecord {
    fn new(id: ChildRef) -> Self {
        ChildRecord {
            id,
            memory: ChildMemory::default(),
            churn: Churn::default(),
            is_disposable: false,
            opens_claims: false,
            is_shared: false,
            is_used: true,
            spared: None,
            deleted: None,
            is_left_out: false,
            inquiry: None,
            used_by_pod_at: None,
        }
    }

    /// True if the record is needed even when the cache has no such object.
    fn outlasts_object(&self) -> bool {
        self.memory.outlasts_object() || self.deleted.is_some() || self.is_shared
    }

    /// The child's state in words.
    pub fn state(&self) -> &'static str {
        match &self.spared {
            Some(spared) if spared.is_copy => "a copy of a child, which is not pruned",
            Some(_) => "not a child",
            None if self.memory.has_run() => "has run",
            None if self.memory.is_up_to_date() => "applied",
            None => "not applied",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use informer_core::object::{DynamicObject, Key, Obj, Object, Resource};

    fn job(number: usize) -> ChildRef {
        ChildRef { kind: 0, key: Key::new("shop", &format!("job-{number}")) }
    }

    fn delete(memory: &mut ParentMemory, number: usize) {
        let jobs = Resource::namespaced("batch", "v1", "jobs", "Job");
        let json = br#"{"metadata": {"name": "job", "uid": "u", "resourceVersion": "1"}}"#;
        let object = DynamicObject::decode(json, &jobs).unwrap();
        memory.child_deleted(&job(number), Box::new(Obj::of(object).unwrap()));
    }

    fn last_states(memory: &ParentMemory) -> usize {
        memory.children().iter().filter(|child| child.deleted.is_some()).count()
    }

    #[test]
    fn last_state_of_every_used_child_is_kept() {
        for finished_reconciles in 0..3 {
            let mut memory = ParentMemory::default();
            for number in 0..100 {
                memory.child(&job(number));
            }
            for _ in 0..finished_reconciles {
                memory.finished(&Verdict::Done, |_| true);
            }
            for number in 0..100 {
                delete(&mut memory, number);
            }
            assert_eq!(last_states(&memory), 100);
        }
    }

    #[test]
    fn last_states_stay_bounded_if_nothing_is_pruned() {
        let mut standby = ParentMemory::default();
        let mut leader = ParentMemory::default();
        for number in 0..100 {
            delete(&mut standby, number);
            leader.child(&job(number));
            leader.finished(&Verdict::Done, |_| true);
            delete(&mut leader, number);
        }
        assert_eq!([&standby, &leader].map(last_states), [32, 33]);
    }
}
