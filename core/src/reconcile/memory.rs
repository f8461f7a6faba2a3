//! [`ParentMemory`]: what a controller remembers about one parent between reconciles. It is lost in a restart.

use super::caches::{Cached, ChildRef};
use super::warnings::Warnings;
use crate::controller::Verdict;
use crate::controller::outcome::describe_failure;
use crate::object::{KeyRef, Uid, Version};
use crate::operator::children::{ChildMemory, Churn, CreatedChildren};
use crate::operator::pods::Inquiry;
use crate::operator::status::{DroppedFields, ProgressDelay, StatedFields, StatusDigest, StatusFight, StatusReport};
use crate::time::{Duration, Time};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Bounds the deleted children that are kept for a parent whose reconciler does not prune.
const MAX_DELETED: usize = 32;

/// What earlier reconciles of one key have found out.
#[derive(Default)]
pub struct ParentMemory {
    /// Sorted by kind and key.
    pub(super) children: Vec<ChildRecord>,
    pub(super) created: CreatedChildren,
    pub(super) status: Option<StatusRecord>,
    /// The conditions on the server, if they hold records and the cached type does not show them.
    pub(super) hidden_conditions: Option<Box<Value>>,
    pub(super) status_fight: StatusFight,
    pub(super) progress_delay: ProgressDelay,
    pub(super) unsaved: Option<Box<UnsavedReport>>,
    /// Status fields that the server has dropped at some time, until the cache shows them.
    pub(super) once_dropped: DroppedFields,
    pub(super) warnings: Warnings,
    pub(super) ready: ReadyOwner,
    pub(super) late_call: Option<Box<LateCall>>,
    retry: Retry,
    /// A reconcile has asked the rollout about the parent.
    pub(super) is_in_rollout: bool,
    /// A reconcile in this process has failed.
    pub(super) has_failed: bool,
    /// One has ended without a failure.
    pub(super) has_succeeded: bool,
    /// The end of the first of the latest failed runs in a row.
    pub(super) failing_since: Option<Time>,
    /// The uid of a member that has had the finalizer. `kubectl replace` can remove that together with the membership.
    pub(super) owes_cleanup: Option<Uid>,
    /// When this process first ran the cleanup.
    pub(super) cleanup_since: Option<Time>,
}

/// Whose `Ready` a parent has, if its kind may be another operator's.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum ReadyOwner {
    #[default]
    Unknown,
    /// With a hash of what it says.
    Ours(u64),
    /// Another manager has written it, with the generation `observed`. It may be a copy of ours.
    Unclear {
        observed: Option<i64>,
        outdated_since: Option<Time>,
    },
    Foreign,
}

/// A call of `apply_child` that came after its reconciler had returned.
pub(super) struct LateCall {
    pub(super) child: ChildRef,
    pub(super) parent_uid: String,
    pub(super) generation: Option<i64>,
}

/// The next retry of a failing parent.
#[derive(Default)]
struct Retry {
    /// How many delays have passed since it began to fail.
    earlier: u32,
    due: Time,
}

/// Status fields that a run has reported, but could not write.
pub(super) struct UnsavedReport {
    pub(super) parent_uid: String,
    /// The parent's generation in that run.
    pub(super) generation: Option<i64>,
    pub(super) report: StatusReport,
    /// The server has refused these fields, and accepted a status without them.
    pub(super) was_refused: bool,
}

/// The parent when its status last matched an update, or before a write that may have failed.
pub(super) struct StatusRecord {
    pub(super) uid: Uid,
    pub(super) version: Version,
    /// How often the parents had been listed.
    pub(super) lists: u64,
    /// Of the update that it matched.
    pub(super) fingerprint: Option<u64>,
    /// Of the server's last response, unless a write of ours may have followed.
    pub(super) digest: Option<StatusDigest>,
    pub(super) fields: Option<StatedFields>,
    /// This process has migrated the object's `managedFields`, or was not allowed to.
    pub(super) has_migrated: bool,
}

/// What is remembered about one child.
pub struct ChildRecord {
    /// Which child it is.
    pub id: ChildRef,
    /// What its applies have found out.
    pub memory: ChildMemory,
    pub(super) churn: Churn,
    /// It was last applied as a StatefulSet whose volumes may be lost.
    pub(super) is_disposable: bool,
    /// It may have shared fields to withdraw, which the cache need not show yet.
    pub(super) is_shared: bool,
    /// The current reconcile has used the record.
    is_used: bool,
    pub(super) spared: Option<Box<Spared>>,
    /// The last state of the object, from its deletion until the child is applied or pruned.
    pub(super) deleted: Option<Box<dyn Cached>>,
    /// The object was last known to exist outside the cache.
    pub(super) is_left_out: bool,
    /// Set once a workload has been unready.
    pub(super) inquiry: Option<Box<Inquiry>>,
    /// A hash of the workloads' versions at which one of their Pods needed this unwanted child.
    pub(super) needed_at: Option<u64>,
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
        &self.status_fight
    }

    /// False for a parent that the predicates have never let through.
    pub fn is_in_rollout(&self) -> bool {
        self.is_in_rollout
    }

    /// Keeps the last state of a deleted child, so that a new one gets its released values.
    pub fn child_deleted(&mut self, id: &ChildRef, object: Box<dyn Cached>) {
        if self.children.iter().filter(|child| child.deleted.is_some()).count() < MAX_DELETED {
            self.child(id).deleted = Some(object);
        }
    }

    /// Records that a child no longer passes the filter of its cache.
    pub fn child_left_out(&mut self, id: &ChildRef) {
        self.child(id).is_left_out = true;
    }

    /// Records the end of a reconcile, and forgets the children that are gone.
    pub fn finished(&mut self, verdict: &Verdict, is_cached: impl Fn(&ChildRef) -> bool) {
        self.has_failed |= describe_failure(verdict).is_some();
        self.has_succeeded |= describe_failure(verdict).is_none();
        self.children.retain_mut(|child| {
            core::mem::take(&mut child.is_used)
                || child.memory.outlasts_object()
                || child.deleted.is_some()
                || child.is_shared
                || is_cached(&child.id)
        });
    }

    /// The delay after a failed run, which `failures` have preceded in a row. `backoff` receives the number of earlier retries.
    ///
    /// A run that an event has brought forward is no retry, so the delay follows the time for which the parent has been failing.
    pub fn retry_delay(
        &mut self,
        now: Time,
        failures: u32,
        backoff: impl FnOnce(u32) -> Option<Duration>,
    ) -> Option<Duration> {
        if failures == 0 || self.retry.due <= now {
            let earlier = failures.min(self.retry.earlier.saturating_add(1));
            self.retry = Retry { earlier, due: now + backoff(earlier)? };
        }
        Some(self.retry.due.since(now))
    }

    /// Lets every delayed write go ahead. For the test kit.
    pub fn skip_delays(&mut self) {
        self.retry.due = Time::ZERO;
        self.status_fight.skip_delay();
        self.progress_delay.skip();
        for writes in self.children.iter_mut().filter_map(|child| child.memory.writes.as_mut()) {
            writes.skip_delay();
        }
    }

    /// True if a child of any kind has this key.
    pub(super) fn has_child(&self, key: KeyRef<'_>) -> bool {
        let find = |kind| self.children.binary_search_by(|it| (it.id.kind, it.id.key.borrowed()).cmp(&(kind, key)));
        self.children.last().is_some_and(|last| (0..=last.id.kind).any(|kind| find(kind).is_ok()))
    }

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
        let memory = ChildMemory::default();
        ChildRecord {
            id,
            memory,
            churn: Churn::default(),
            is_disposable: false,
            is_shared: false,
            is_used: true,
            spared: None,
            deleted: None,
            is_left_out: false,
            inquiry: None,
            needed_at: None,
        }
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
