//! The versions of a parent's inputs: the objects that its reconciler reads through its context.
//!
//! A user who changes a Secret while the parent waits for a rollout expects an effect, as after an edit of the spec.
//! But a waiting parent never reaches the reads of its later children, and the process that did is gone. So the notes
//! of `Ready` record the versions of those that were read by name, and the rollout compares them with the current ones.

use super::caches::Cached;
use super::failure::Failure;
use super::machine::Machine;
use crate::object::{Key, Meta, Obj, Object, Resource};
use crate::operator::children::is_built_in_group;
use crate::operator::ready_notes::ReadyNotes;
use crate::operator::rollout::ChangedInput;
use crate::operator::status::ProgressDelay;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::Value;
use xxhash_rust::xxh64::xxh64;

/// The version of an input that does not exist.
const MISSING: &str = "none";

/// Longer than a namespace (63 bytes), a slash and a name (253 bytes).
const IMPOSSIBLE_KEY_LENGTH: usize = 320;

/// What the tracked reads of one reconcile have returned.
#[derive(Default)]
pub(super) struct TrackedReads {
    hash: u64,
    /// The [`input_version`] of each object that was read by name, by its [`input_id`]. Only a rollout needs them.
    named_versions: BTreeMap<String, String>,
    has_failed: bool,
}

impl TrackedReads {
    /// Adds the resource version of an object that any read has returned. The order of the reads does not matter.
    pub(super) fn add_to_hash(&mut self, version: &str) {
        self.hash = self.hash.wrapping_add(xxh64(version.as_bytes(), 0));
    }

    /// Records the [`input_version`] of an object that was read by name. Its first version counts.
    pub(super) fn add_named(&mut self, resource: &Resource, key: &Key, version: String) {
        // A spec can name anything, but no such object has a long name or a space.
        if key.as_str().len() < IMPOSSIBLE_KEY_LENGTH && !key.as_str().contains(' ') {
            self.named_versions.entry(input_id(resource, key)).or_insert(version);
        }
    }

    /// Records that an input could not be read.
    pub(super) fn fail(&mut self) {
        self.has_failed = true;
    }

    /// A hash of the versions so far. If it differs from an earlier run's, a child may rightly have other contents.
    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }
}

/// How the notes of `Ready` name an input, as in `secrets/shop/password`.
fn input_id(resource: &Resource, key: &Key) -> String {
    format!("{resource}/{key}")
}

/// What changes when a user edits an input: the resource version of a Secret or ConfigMap, or the generation of a
/// custom resource. `None` for the other built-in kinds, which an upgrade may change too.
pub fn input_version<K: Object>(resource: &Resource, object: Option<Obj<K>>) -> Option<String> {
    let holds_data = resource.group.is_empty() && ["secrets", "configmaps"].contains(&&*resource.plural);
    (holds_data || !is_built_in_group(&resource.group)).then(|| match object {
        Some(object) if holds_data => object.version().as_str().into(),
        Some(object) => object.metadata().generation().unwrap_or(0).to_string(),
        None => MISSING.into(),
    })
}

/// The inputs that differ from the record in `parent`. The parent runs again when any recorded input changes.
pub(super) fn changed_inputs(machine: &Machine<'_>, parent: &Value) -> Vec<ChangedInput> {
    let mut changed = Vec::new();
    for (id, recorded) in ReadyNotes::read(parent, machine.rules.ready_type()).inputs {
        let read = machine.run.reads.named_versions.get(&id);
        let Some(current) = read.cloned().or_else(|| watch_unread(machine, &id)) else { continue };
        if current != recorded {
            changed.push(ChangedInput { was_read: read.is_some(), is_missing: current == MISSING, id });
        }
    }
    changed
}

/// Returns the cached version of an input that this reconcile has not read, and runs the parent when that changes.
fn watch_unread(machine: &Machine<'_>, id: &str) -> Option<String> {
    let (resource, key) = id.split_once('/')?;
    let (namespace, name) = key.split_once('/').unwrap_or(("", key));
    machine.caches.watch_input(&machine.parent.key, resource, &Key::new(namespace, name))
}

/// The record to write at the end of the reconcile. It has the versions that the children are up to date with.
///
/// | The reconcile | Stored inputs that it has not read | An input that it has read at a new version |
/// |---|---|---|
/// | has pruned, or has no rollout | are dropped | gets the new version |
/// | was admitted, or waits without needing a change | stay | gets the new version |
/// | is any other | stay | keeps the stored version, so it still counts as changed |
pub(super) fn input_record(machine: &Machine<'_>, parent: &dyn Cached) -> Result<BTreeMap<String, String>, Failure> {
    let run = &*machine.run;
    let mut record = run.reads.named_versions.clone();
    if machine.caches.fleet().is_some() && !run.has_pruned() {
        let turn = &run.turn;
        let takes_new_versions = turn.is_admitted() || (turn.is_waiting() && turn.obstacle().is_none());
        let stored = ReadyNotes::read(&parent.masked(ProgressDelay::FIELDS)?, machine.rules.ready_type()).inputs;
        for (id, version) in stored {
            if takes_new_versions {
                record.entry(id).or_insert(version);
            } else {
                record.insert(id, version);
            }
        }
    }

    // A change of a child is the operator's doing.
    let is_child = |id: &str| run.children.wanted().any(|it| id == input_id(machine.caches.resource(it), &it.key));
    record.retain(|id, _| !is_child(id));
    Ok(record)
}
