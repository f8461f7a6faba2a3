//! [`KeyRecord`]: what a controller remembers about one key. Losing it costs requests, not correctness.
#![cfg_attr(not(feature = "http-server"), allow(dead_code))]

use super::kinds::{Cached, ChildKind};
use crate::controller::ControllerCore;
use crate::informer::AnyCache;
use crate::sync::atomic::Ordering;
use informer_core::__private::Verified;
use informer_core::controller::{Finished, Verdict};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Uid, Version};
use std::collections::VecDeque;

const MAX_RUNS: usize = 8;
const MAX_ERROR_CHARS: usize = 300;

/// A child is flagged after this many writes for one generation of its parent, each within the interval of the last.
const REWRITES: u32 = 5;
const REWRITE_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct KeyRecord {
    /// Sorted by kind and key.
    children: Vec<ChildRecord>,
    pub(super) status: Option<super::set_status::StatusRecord>,
    runs: VecDeque<RunRecord>,
}

pub(super) struct ChildRecord {
    kind: usize,
    key: Key,
    pub(super) last: Option<(Seen, Verified)>,
    /// The current reconcile has stated it.
    is_stated: bool,
    writes: Option<Writes>,
}

#[derive(Clone, Copy)]
struct Writes {
    in_a_row: u32,
    last: Time,
    parent_generation: Option<i64>,
}

struct RunRecord {
    at: Time,
    duration: Duration,
    trigger: u16,
    error: Option<Box<str>>,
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
        let index = self.children.binary_search_by(|child| (child.kind, &child.key).cmp(&(kind, key))).unwrap_or_else(
            |index| {
                self.children.reserve_exact(1);
                self.children
                    .insert(index, ChildRecord { kind, key: key.clone(), last: None, is_stated: true, writes: None });
                index
            },
        );
        self.children[index].is_stated = true;
        &mut self.children[index]
    }

    /// Call it after each reconcile.
    pub(super) fn drop_deleted_children(&mut self, kinds: &[Box<dyn ChildKind>]) {
        self.children.retain_mut(|child| {
            std::mem::take(&mut child.is_stated) || kinds[child.kind].cache().has_object(&child.key, None)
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
    /// Returns true if this write gets the child flagged.
    pub(super) fn count_write(&mut self, now: Time, parent_generation: Option<i64>) -> bool {
        let earlier = self.recent_writes(now).filter(|writes| writes.parent_generation == parent_generation);
        let in_a_row = earlier.map_or(1, |writes| writes.in_a_row.saturating_add(1));
        self.writes = Some(Writes { in_a_row, last: now, parent_generation });
        in_a_row == REWRITES
    }

    fn recent_writes(&self, now: Time) -> Option<Writes> {
        self.writes.filter(|writes| now.since(writes.last) < REWRITE_INTERVAL)
    }

    fn warning(&self, now: Time, kinds: &[Box<dyn ChildKind>]) -> Option<String> {
        let count = self.recent_writes(now).map(|writes| writes.in_a_row).filter(|count| *count >= REWRITES)?;
        Some(format!("keeps rewriting {} {}: {count} writes in a row", kinds[self.kind].resource().kind, self.key))
    }
}

/// The rows of one key's status page.
#[derive(Default)]
pub(crate) struct KeyDetails {
    /// Age, trigger, duration and result, newest first.
    pub(crate) runs: Vec<[String; 4]>,
    /// Informer and query.
    pub(crate) reads: Vec<[String; 2]>,
    /// Kind, key, last write and state.
    pub(crate) children: Vec<[String; 4]>,
}

impl ControllerCore {
    pub(crate) fn key_details(&self, key: &Key) -> KeyDetails {
        let (Some(state), now) = (self.scope.declarative.upgrade(), self.clock.now()) else {
            return KeyDetails::default();
        };
        let (mut details, ago) = (KeyDetails::default(), |at| format!("{:.1} s ago", now.since(at).as_secs_f64()));
        for source in &state.reads {
            let subject = &source.cache.status().subject;
            details
                .reads
                .extend(source.dependencies.lock().of(key).map(|query| [subject.to_string(), query.to_string()]));
        }
        if let Some(record) = state.records.lock().get(key) {
            details.runs.extend(record.runs.iter().map(|run| {
                let result = run.error.as_deref().unwrap_or("succeeded");
                [ago(run.at), self.trigger(run.trigger).into(), format!("{:.1?}", run.duration), result.into()]
            }));
            details.children.extend(record.children.iter().map(|child| {
                let applied = || if child.last.is_some() { "applied" } else { "not applied" }.into();
                [
                    state.kinds[child.kind].resource().kind.to_string(),
                    child.key.to_string(),
                    child.writes.map_or("not by this replica".into(), |writes| ago(writes.last)),
                    child.warning(now, &state.kinds).unwrap_or_else(applied),
                ]
            }));
        }
        details
    }

    /// Up to `limit` keys that keep rewriting a child, with a message.
    pub(crate) fn rewriting_keys(&self, limit: usize) -> Vec<(Key, String)> {
        let (Some(state), now) = (self.scope.declarative.upgrade(), self.clock.now()) else { return Vec::new() };
        let warning = |record: &KeyRecord| record.children.iter().find_map(|child| child.warning(now, &state.kinds));
        state
            .records
            .lock()
            .iter()
            .filter_map(|(key, record)| warning(record).map(|text| (key.clone(), text)))
            .take(limit)
            .collect()
    }
}
