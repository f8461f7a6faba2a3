//! [`RecentWrites`]: the writes of a key's last two runs to their parent, and which updates they have caused.
//!
//! For example, a run replaces version 1 with 2, and then 2 with 3. An update from 1 to 3 is its echo, because the
//! writes' preconditions lead back from 3 to 1. Had it only replaced 2 with 3, that update would include the change of
//! another client.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use informer_core::object::Version;
use serde::Deserialize;
use xxhash_rust::xxh64::xxh64;

/// How many writes are recorded for one run. The echo of any further one enqueues the key.
const MAX_WRITES: usize = 16;

/// A watch event that replaces one version of a parent with another. It can stand for several writes.
#[derive(Clone)]
pub struct ParentUpdate {
    /// The version that the controller has received before.
    pub old: Version,
    /// The version in the event.
    pub new: Version,
    /// `metadata.generation` differs between them.
    pub changes_generation: bool,
    /// The trigger with which it enqueues the key. It is the number of the source that has received it.
    pub source: u16,
}

/// A successful write of a reconcile to its parent.
pub struct ParentWrite {
    precondition: Option<Version>,
    body_hash: u64,
    result: Version,
    /// Whether it has created `result`. A write without effect returns the current version, which may be another
    /// client's.
    attribution: Attribution,
}

/// How certain it is that a version of the parent is the reconciler's own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attribution {
    /// Nothing shows that it is.
    Unknown,
    /// The write had no precondition, but differs from what the failed run before it has written.
    Likely,
    /// The write's precondition shows which version it has replaced.
    Proven,
}

impl ParentWrite {
    /// Describes the write that has sent `body`, and received the version `result`.
    pub fn new(body: &[u8], result: Version) -> Self {
        let precondition = precondition(body).filter(|version| !version.is_empty()).map(|text| Version::new(&text));
        ParentWrite { precondition, body_hash: xxh64(body, 0), result, attribution: Attribution::Unknown }
    }
}

/// The writes of one key whose echoes may still arrive.
#[derive(Default)]
pub(super) struct RecentWrites {
    /// Of the current or last run.
    latest: Vec<ParentWrite>,
    /// Of the run before it. A retry can start before their echoes arrive.
    earlier: Vec<ParentWrite>,
}

impl RecentWrites {
    pub(super) fn run_started(&mut self) {
        self.earlier = mem::take(&mut self.latest);
    }

    /// Records a write of the current run. `is_retry` says that the run before it has failed.
    pub(super) fn record(&mut self, mut write: ParentWrite, is_retry: bool) {
        if self.latest.len() >= MAX_WRITES {
            return;
        }
        let differs_from_earlier =
            !self.earlier.is_empty() && self.earlier.iter().all(|earlier| earlier.body_hash != write.body_hash);
        write.attribution = match &write.precondition {
            Some(replaced) if *replaced != write.result => Attribution::Proven,
            None if is_retry && differs_from_earlier => Attribution::Likely,
            Some(_) | None => Attribution::Unknown,
        };
        self.latest.push(write);
    }

    /// True if the current or last run has changed the parent, certainly or likely.
    pub(super) fn has_changed_parent(&self) -> bool {
        self.latest.iter().any(|write| write.attribution != Attribution::Unknown)
    }

    /// Whether these writes account for all of `update`. It follows them back from the update's new version.
    pub(super) fn attribute(&self, update: &ParentUpdate) -> Attribution {
        let mut version = &update.new;
        for write in self.earlier.iter().chain(&self.latest).rev() {
            if write.result != *version {
                continue;
            }
            match (write.attribution, &write.precondition) {
                (Attribution::Proven, Some(replaced)) if *replaced == update.old => return Attribution::Proven,
                (Attribution::Proven, Some(replaced)) => version = replaced,
                (Attribution::Likely, _) if !update.changes_generation => return Attribution::Likely,
                (Attribution::Proven | Attribution::Likely | Attribution::Unknown, _) => {}
            }
        }
        Attribution::Unknown
    }

    pub(super) fn forget_earlier_run(&mut self) {
        self.earlier.clear();
    }

    pub(super) fn clear(&mut self) {
        self.latest.clear();
        self.earlier.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.latest.is_empty() && self.earlier.is_empty()
    }
}

/// The `resourceVersion` that an object, a merge patch or a JSON Patch requires.
fn precondition(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Object {
        metadata: Metadata,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata {
        resource_version: String,
    }

    if !body.trim_ascii_start().starts_with(b"[") {
        return serde_json::from_slice::<Object>(body).ok().map(|object| object.metadata.resource_version);
    }
    let operations: Vec<serde_json::Value> = serde_json::from_slice(body).ok()?;
    let guard = operations.iter().find(|operation| operation["path"] == "/metadata/resourceVersion")?;
    guard["value"].as_str().map(String::from)
}
