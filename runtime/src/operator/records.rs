//! [`KeyRecord`]: what a controller remembers about one key. Losing it costs requests, not correctness.
#![cfg_attr(not(feature = "http-server"), allow(dead_code))]

use super::kinds::{Cached, ChildKind};
use crate::informer::AnyCache;
use crate::sync::atomic::Ordering;
use informer_core::__private::{Carried, Cause, Diagnosis, Note, Rewrites, StatedFields, StatusDigest, Verified};
use informer_core::controller::{Finished, Verdict};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Uid, Version};
use std::collections::VecDeque;

const MAX_RUNS: usize = 8;
const MAX_ERROR_CHARS: usize = 300;

#[derive(Default)]
pub(crate) struct KeyRecord {
    /// Sorted by kind and key.
    pub(super) children: Vec<ChildRecord>,
    pub(super) status: Option<StatusRecord>,
    pub(super) runs: VecDeque<RunRecord>,
    /// A reconcile has called `may_roll_out`.
    pub(super) has_reached_gate: bool,
    /// The most lasting children that the parent has had while it waits for a rollout.
    pub(super) children_while_waiting: usize,
}

/// What a controller remembers about the status of one object.
#[derive(Clone)]
pub(super) struct StatusRecord {
    /// The object when its status last matched an update, or before a write that may have failed.
    pub(super) seen: Seen,
    /// Of the update that it matched.
    pub(super) fingerprint: Option<u64>,
    /// Of that object, if it came from the server and no write may have followed.
    pub(super) digest: Option<StatusDigest>,
    pub(super) fields: Option<StatedFields>,
}

pub(super) struct ChildRecord {
    pub(super) kind: usize,
    pub(super) key: Key,
    /// The latest state that was up to date.
    pub(super) last: Option<UpToDate>,
    /// A write was sent since then, so the cache may still show that state wrongly.
    pub(super) is_unsettled: bool,
    /// The current reconcile has stated it.
    is_stated: bool,
    pub(super) writes: Option<Rewrites>,
    pub(super) rejection: Option<Box<Rejection>>,
    pub(super) success: Option<Box<Success>>,
    pub(super) spared: Option<Box<Spared>>,
    /// The values of its released fields when it was last seen.
    pub(super) carried: Option<Carried>,
}

#[derive(Clone)]
pub(super) struct UpToDate {
    pub(super) seen: Seen,
    pub(super) verified: Verified,
}

/// A rejected apply that could not be repaired.
#[derive(Clone)]
pub(super) struct Rejection {
    pub(super) circumstances: Circumstances,
    pub(super) diagnosis: Diagnosis,
    pub(super) at: Time,
}

/// What a diagnosis depends on.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Circumstances {
    pub(super) fingerprint: u64,
    pub(super) uid: String,
    /// The object's generation, or its version if it has none.
    pub(super) state: String,
    pub(super) causes: Vec<Cause>,
}

/// The note of a Job that runs once, and the state of the parent when that was last known to have it.
#[derive(Clone)]
pub(super) struct Success {
    pub(super) note: Note,
    pub(super) parent_uid: String,
    pub(super) parent_version: Version,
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
        Seen { uid: Uid::new(uid), version: Version::new(version), lists: cache.status().lists.load(Ordering::Relaxed) }
    }

    pub(super) fn is(&self, object: &dyn Cached, cache: &dyn AnyCache) -> bool {
        let (uid, version) = object.identity();
        uid == self.uid && version == self.version && cache.status().lists.load(Ordering::Relaxed) == self.lists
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
        for child in &mut self.children {
            child.success.take_if(|_| !is_wanted(child.kind, &child.key));
        }
    }

    pub(super) fn skip_repair_delays(&mut self) {
        self.children.iter_mut().filter_map(|child| child.writes.as_mut()).for_each(Rewrites::skip_delay);
    }

    /// Call it after each reconcile.
    pub(super) fn drop_deleted_children(&mut self, kinds: &[Box<dyn ChildKind>]) {
        self.children.retain_mut(|child| {
            std::mem::take(&mut child.is_stated)
                || child.success.is_some()
                || child.carried.is_some()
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
            last: None,
            is_unsettled: false,
            is_stated: true,
            writes: None,
            rejection: None,
            success: None,
            spared: None,
            carried: None,
        }
    }

    /// True if this process has applied the object with this uid.
    pub(super) fn was_applied(&self, uid: &str) -> bool {
        self.last.as_ref().is_some_and(|last| last.seen.has_uid(uid))
    }
}
