//! [`Echoes`]: keeps a failed reconcile's own writes to its parent from cutting its backoff short.
//!
//! The *echo* of a write is its watch event. A reconciler that writes an error with a varying text to its status would otherwise
//! run again at once, for ever. The echo of a reconcile that has succeeded does run the key, at the [`StatusPace`].
//!
//! ```text
//! update ─► key is running ─► kept until the run ends ─► succeeded ─► enqueue
//!    │                                  │ failed
//!    └─► its last run has failed ───────┴─► only its own writes? ─► yes: drop; no: enqueue
//! ```
//!
//! An update is kept because it can arrive before the response to its write. It is compared by both of its versions, because it
//! can stand for several writes. It arrives once from each source of the parents' kind.

mod pace;
mod peers;

pub use pace::StatusChange;

use super::dispatch::{Controller, Run};
use super::outcome::Verdict;
use crate::object::{Key, Version};
use crate::queue::Priority;
use crate::time::{Duration, Time};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use pace::StatusPace;
use peers::PeerLoop;
use serde::Deserialize;
use xxhash_rust::xxh64::xxh64;

/// How many writes and updates are kept for one run. Any further update enqueues the key.
const MAX_PER_RUN: usize = 16;

/// The shortest delay after the first, second and later failures in a row that have each changed the parent. The default backoff
/// alone would store 11 versions of the parent in 10 s, and send each to all of its watchers.
const DELAYS: [Duration; 4] = [Duration::ZERO, Duration::from_secs(1), Duration::from_secs(4), LONGEST_DELAY];
const LONGEST_DELAY: Duration = Duration::from_secs(16);

/// A watch event that replaces one version of a parent with another.
#[derive(Clone)]
pub struct ParentUpdate {
    /// The version that the controller has received before.
    pub old: Version,
    /// The version in the event.
    pub new: Version,
    /// `metadata.generation` differs between them.
    pub changes_generation: bool,
    /// The number of the source, for [`Run::source`].
    pub source: u16,
}

/// A successful write of a reconcile to its parent.
pub struct ParentWrite {
    precondition: Option<Version>,
    body_hash: u64,
    result: Version,
    /// Whether it has created `result`. A write without effect returns the current version, which may be another client's.
    authorship: Authorship,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Authorship {
    /// It had no effect, or nothing shows that it had.
    Unknown,
    /// It had no precondition, but differs from what the previous run has written.
    Likely,
    /// Its precondition shows which version it has replaced.
    Proven,
}

impl ParentWrite {
    /// Describes the write that has sent `body`, and received the version `result`.
    pub fn new(body: &[u8], result: Version) -> Self {
        let precondition = precondition(body).filter(|version| !version.is_empty()).map(|text| Version::new(&text));
        ParentWrite { precondition, body_hash: xxh64(body, 0), result, authorship: Authorship::Unknown }
    }
}

/// A part of the status, named for people, that keeps a parent from coming to rest.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusLoop {
    /// Its change runs the parent itself. Those runs are delayed.
    Own(String),
    /// Its change runs another parent, whose change runs this one. Those runs are not delayed.
    WithPeers(String),
}

/// The keys that are running, or whose last run has changed the status, or has failed after a write to the parent.
#[derive(Default)]
pub struct Echoes(BTreeMap<Key, History>);

#[derive(Default)]
struct History {
    /// The updates during the current run, with their times. `None` if the key is not running.
    kept: Option<Vec<(Time, ParentUpdate)>>,
    /// Of the current or last run.
    writes: Vec<ParentWrite>,
    /// Of the run before it. A retry can start before their echoes arrive.
    earlier_writes: Vec<ParentWrite>,
    /// The failed runs in a row that have changed the parent.
    changing_failures: usize,
    has_given_up: bool,
    pace: StatusPace,
    peers: PeerLoop,
}

impl Echoes {
    /// A run of `key` starts.
    pub fn run_started(&mut self, key: &Key) {
        let history = self.0.entry(key.clone()).or_default();
        history.earlier_writes = mem::take(&mut history.writes);
        history.kept = Some(Vec::new());
    }

    /// The current run of `key` has received the response to a write.
    pub fn written(&mut self, key: &Key, mut write: ParentWrite) {
        let Some(history) = self.0.get_mut(key).filter(|history| history.writes.len() < MAX_PER_RUN) else { return };
        let earlier = &history.earlier_writes;
        let is_retry = !earlier.is_empty() && history.pace.delay.is_none();
        let is_new = is_retry && earlier.iter().all(|earlier| earlier.body_hash != write.body_hash);
        write.authorship = match &write.precondition {
            Some(version) if *version != write.result => Authorship::Proven,
            None if is_new => Authorship::Likely,
            Some(_) | None => Authorship::Unknown,
        };
        history.writes.push(write);
    }

    /// The current run of `key` has changed its parent's status.
    pub fn status_changed(&mut self, key: &Key, change: StatusChange) {
        if let Some(history) = self.0.get_mut(key) {
            history.pace.change = Some(change);
        }
    }

    /// Enqueues `key` for an update of its parent, now or when its run ends, unless that is the echo of a failed run.
    pub fn updated(&mut self, now: Time, controller: &mut Controller, key: Key, update: ParentUpdate) {
        match self.0.get_mut(&key) {
            Some(History { kept: Some(kept), .. }) if kept.len() < MAX_PER_RUN => kept.push((now, update)),
            Some(history @ History { kept: None, .. }) => history.dispatch(now, now, controller, key, &update),
            Some(_) | None => _ = controller.enqueue_event(now, key, Priority::Normal, update.source),
        }
    }

    /// An update of the parent `peer` enqueues the other parents `keys`.
    pub fn peer_updated(&mut self, peer: &Key, keys: &[Key]) {
        let Some(rounds) = self.0.get(peer).map(|history| history.peers.rounds()) else { return };
        for key in keys {
            if let Some(history) = self.0.get_mut(key) {
                history.peers.peer_updated(rounds);
            }
        }
    }

    /// Handles the updates that arrived during `run`, and may delay its retry. Call it before [`Controller::finished`].
    ///
    /// Returns a status field, once, if it keeps the parent from coming to rest.
    pub fn run_ended(
        &mut self,
        now: Time,
        controller: &mut Controller,
        run: &mut Run,
        verdict: &Verdict,
    ) -> Option<StatusLoop> {
        let (key, mut history) = self.0.remove_entry(run.key())?;
        let has_failed = !verdict.is_success();
        if has_failed && history.pace.delay.is_some() {
            history.earlier_writes.clear();
        }
        let peer_loop = history.peers.run_ended(history.pace.change.as_ref()).map(StatusLoop::WithPeers);
        let own_loop = history.pace.run_ended(run.started(), verdict).map(StatusLoop::Own);
        if !has_failed && history.pace.delay.is_none() {
            history.writes.clear();
            history.earlier_writes.clear();
        }
        history.has_given_up = matches!(verdict, Verdict::GiveUp(_));
        if has_failed && history.writes.iter().any(|write| write.authorship != Authorship::Unknown) {
            run.delay_retry(DELAYS[history.changing_failures]);
            history.changing_failures = (history.changing_failures + 1).min(DELAYS.len() - 1);
        } else {
            history.changing_failures = 0;
        }
        for (at, update) in history.kept.take().unwrap_or_default() {
            history.dispatch(now, at, controller, key.clone(), &update);
        }
        if !history.writes.is_empty() || !history.earlier_writes.is_empty() {
            self.0.insert(key, history);
        }
        own_loop.or(peer_loop)
    }

    /// Forgets the writes of `key`. Call it when its parent is deleted or was listed again, because a restored server reuses
    /// versions, and when the key leaves the controller.
    pub fn forget(&mut self, key: &Key) {
        if let Some(kept) = self.0.remove(key).and_then(|history| history.kept) {
            self.0.insert(key.clone(), History { kept: Some(kept), ..History::default() });
        }
    }
}

impl History {
    /// Enqueues or drops an update that has arrived at `at`.
    fn dispatch(&mut self, now: Time, at: Time, controller: &mut Controller, key: Key, update: &ParentUpdate) {
        let mut authorship = self.authorship(update);
        if update.changes_generation {
            self.pace.runs = 0;
        }
        if let Some(delay) = self.pace.delay {
            if authorship == Authorship::Proven {
                // The queue keeps the earliest timer, too.
                self.pace.due.get_or_insert(now + delay);
                if !delay.is_zero() {
                    return super::dispatch::enqueue_after(controller, now, key, delay);
                }
            }
            // The run has succeeded, so no retry would see the update.
            authorship = Authorship::Unknown;
        }
        match authorship {
            Authorship::Unknown => _ = controller.enqueue_past_event(now, at, key, Priority::Normal, update.source),
            // No retry would see the change, should it be another client's after all.
            Authorship::Likely if self.has_given_up => {
                super::dispatch::enqueue_after(controller, now, key, LONGEST_DELAY)
            }
            Authorship::Likely | Authorship::Proven => {}
        }
    }

    /// Whether the writes of the last two runs account for all of `update`.
    fn authorship(&self, update: &ParentUpdate) -> Authorship {
        let mut version = &update.new;
        for write in self.earlier_writes.iter().chain(&self.writes).rev() {
            match (write.authorship, &write.precondition) {
                _ if write.result != *version => {}
                (Authorship::Proven, Some(replaced)) if *replaced == update.old => return Authorship::Proven,
                (Authorship::Proven, Some(replaced)) => version = replaced,
                (Authorship::Likely, _) if !update.changes_generation => return Authorship::Likely,
                (Authorship::Proven | Authorship::Likely | Authorship::Unknown, _) => {}
            }
        }
        Authorship::Unknown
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

#[cfg(test)]
mod tests;
