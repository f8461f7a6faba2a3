//! The versions of a parent's inputs: the objects that its reconciler reads by name.
//!
//! A user who changes a Secret while the parent waits for a rollout expects an effect, as after an edit of the spec.
//! But a waiting parent never reaches the reads of its later children, and the process that did is gone. So the notes
//! of `Ready` record the versions, and the rollout compares them with the current ones.

use super::caches::Cached;
use super::failure::Failure;
use super::machine::Machine;
use super::tracked_reads::input_id;
use crate::children::is_built_in_group;
use crate::ready_notes::ReadyNotes;
use crate::rollout::ChangedInput;
use crate::status::ProgressDelay;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use informer_core::object::{Key, Meta, Obj, Object, Resource};
use serde_json::Value;

/// The version of an input that does not exist.
const MISSING: &str = "none";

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
        let read = machine.run.reads.named_versions().get(&id);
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
    let mut record = run.reads.named_versions().clone();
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
