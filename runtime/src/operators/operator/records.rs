//! [`KeyRecord`]: what a controller remembers about one key. It is lost in a restart.
#![cfg_attr(not(feature = "http-server"), allow(dead_code))]

use super::kinds::{Cached, ChildKind};
use super::run::Run;
use crate::error::Error;
use crate::informer::AnyCache;
use crate::sync::atomic::Ordering;
use informer_core::__private::{
    ChildMemory, Churn, CreatedChildren, DroppedFields, ProgressDelay, Rewrites, StatedFields, StatusDigest,
    StatusFight, StatusReport, stored_version,
};
use informer_core::controller::{Finished, Verdict};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Uid, Version};
use serde_json::Value;
use std::collections::VecDeque;

const MAX_RUNS: usize = 8;
const MAX_ERROR_CHARS: usize = 300;

/// Bounds the deleted children that are kept for a parent whose reconciler does not prune.
const MAX_DELETED: usize = 32;

#[derive(Default)]
pub(crate) struct KeyRecord {
    /// Sorted by kind and key.
    pub(super) children: Vec<ChildRecord>,
    pub(super) created: CreatedChildren,
    pub(super) status: Option<StatusRecord>,
    pub(super) status_fight: StatusFight,
    pub(super) progress_delay: ProgressDelay,
    pub(super) runs: VecDeque<RunRecord>,
    /// A reconcile has asked the rollout about the parent.
    pub(super) is_in_rollout: bool,
    /// A reconcile of a controller with a rollout has failed.
    pub(super) has_failed: bool,
    /// The run whose user code is running.
    pub(super) run: Option<Box<Run>>,
    pub(super) unsaved: Option<Box<UnsavedReport>>,
    /// An Event says that the status cannot be written.
    pub(super) has_warned: bool,
    /// Status fields that the server has dropped at some time, until the cache shows them.
    pub(super) once_dropped: DroppedFields,
    /// The end of the first of the latest failed runs in a row.
    pub(super) failing_since: Option<Time>,
    /// When this process first ran the cleanup.
    pub(super) cleanup_since: Option<Time>,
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

/// What a controller remembers about the status of one object.
#[derive(Clone)]
pub(super) struct StatusRecord {
    /// The object when its status last matched an update, or before a write that may have failed.
    pub(super) seen: Seen,
    /// Of the update that it matched.
    pub(super) fingerprint: Option<u64>,
    /// Of the server's last response, unless a write of ours may have followed.
    pub(super) digest: Option<StatusDigest>,
    pub(super) fields: Option<StatedFields>,
    /// This process has migrated the object's `managedFields`, or was not allowed to.
    pub(super) has_migrated: bool,
}

pub(super) struct ChildRecord {
    pub(super) kind: usize,
    pub(super) key: Key,
    pub(super) memory: ChildMemory,
    pub(super) churn: Churn,
    /// The current reconcile has stated it.
    is_stated: bool,
    pub(super) spared: Option<Box<Spared>>,
    /// The last state of the object, from its deletion until the child is applied or pruned.
    pub(super) deleted: Option<Box<dyn Cached>>,
}

/// An object that the parent controls, but that pruning has found not to be a child.
pub(super) struct Spared {
    pub(super) uid: String,
    pub(super) is_copy: bool,
}

pub(super) struct RunRecord {
    pub(super) at: Time,
    pub(super) duration: Duration,
    pub(super) trigger: u16,
    pub(super) error: Option<Box<str>>,
}

/// One version of an object.
#[derive(Clone)]
pub(super) struct Seen {
    uid: Uid,
    version: Version,
    /// A restored server reuses versions, and makes the informer list again.
    lists: u64,
}

impl Seen {
    pub(super) fn new(uid: &str, version: &str, cache: &dyn AnyCache) -> Self {
        let version = Version::new(stored_version(version));
        Seen { uid: Uid::new(uid), version, lists: cache.status().lists.load(Ordering::Relaxed) }
    }

    pub(super) fn is(&self, object: &dyn Cached, cache: &dyn AnyCache) -> bool {
        let (uid, version) = object.identity();
        let version = stored_version(version.as_str());
        uid == self.uid && self.version == *version && cache.status().lists.load(Ordering::Relaxed) == self.lists
    }

    pub(super) fn is_after(&self, object: &dyn Cached) -> bool {
        object.identity().1.is_before(&self.version)
    }

    pub(super) fn has_uid(&self, uid: &str) -> bool {
        self.uid == *uid
    }
}

impl KeyRecord {
    pub(super) fn child(&mut self, kind: usize, key: &Key) -> &mut ChildRecord {
        let position = self.children.binary_search_by(|child| (child.kind, &child.key).cmp(&(kind, key)));
        let index = position.unwrap_or_else(|index| {
            self.children.reserve_exact(1);
            self.children.insert(index, ChildRecord::new(kind, key));
            index
        });
        self.children[index].is_stated = true;
        &mut self.children[index]
    }

    /// Forgets the success of the Jobs that are no longer wanted.
    pub(super) fn retain_successes(&mut self, is_wanted: impl Fn(usize, &Key) -> bool) {
        for child in self.children.iter_mut().filter(|child| !is_wanted(child.kind, &child.key)) {
            child.memory.forget_success();
        }
    }

    /// Keeps the last state of a deleted child, so that a new one gets its released values.
    pub(super) fn child_deleted(&mut self, kind: usize, key: &Key, object: Box<dyn Cached>) {
        if self.children.iter().filter(|child| child.deleted.is_some()).count() < MAX_DELETED {
            self.child(kind, key).deleted = Some(object);
        }
    }

    /// The kind, key and last state of each deleted child.
    pub(super) fn deleted_children(&self) -> Result<Vec<(usize, Key, Value)>, Error> {
        let deleted = self.children.iter().filter_map(|child| Some((child, child.deleted.as_ref()?)));
        deleted.map(|(child, object)| Ok((child.kind, child.key.clone(), object.to_json()?))).collect()
    }

    /// Call it after pruning: the reconciler does not want the deleted children that it has not applied or skipped.
    pub(super) fn retain_deleted(&mut self, is_wanted: impl Fn(usize, &Key) -> bool) {
        for child in self.children.iter_mut().filter(|child| !is_wanted(child.kind, &child.key)) {
            child.deleted = None;
        }
    }

    pub(super) fn skip_repair_delays(&mut self) {
        self.status_fight.skip_delay();
        self.progress_delay.skip();
        self.children.iter_mut().filter_map(|child| child.memory.writes.as_mut()).for_each(Rewrites::skip_delay);
    }

    /// Call it after each reconcile.
    pub(super) fn drop_deleted_children(&mut self, kinds: &[Box<dyn ChildKind>]) {
        self.children.retain_mut(|child| {
            std::mem::take(&mut child.is_stated)
                || child.memory.outlasts_object()
                || child.deleted.is_some()
                || kinds[child.kind].cache().has_object(&child.key, None)
        });
    }

    pub(super) fn add_run(&mut self, finished: &Finished, trigger: u16) {
        let has_failed = !matches!(finished.verdict, Verdict::Done | Verdict::RequeueAfter(_));
        let error = has_failed.then(|| finished.to_string().chars().take(MAX_ERROR_CHARS).collect());
        self.runs.truncate(MAX_RUNS - 1);
        self.runs.push_front(RunRecord { at: finished.at, duration: finished.duration, trigger, error });
    }
}

impl ChildRecord {
    fn new(kind: usize, key: &Key) -> Self {
        ChildRecord {
            kind,
            key: key.clone(),
            memory: ChildMemory::default(),
            churn: Churn::default(),
            is_stated: true,
            spared: None,
            deleted: None,
        }
    }
}
