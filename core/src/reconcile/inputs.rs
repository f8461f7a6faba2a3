//! The versions of the objects that a reconciler reads by name.
//!
//! A parent that waits for a rollout never reaches the reads of its later children, and the process that did is gone. So the
//! notes of `Ready` record them.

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

/// The version of an input that does not exist.
const MISSING: &str = "none";

/// What changes when a tenant edits an input. `None` for the other built-in kinds, which an upgrade may change too.
pub fn input_version<K: Object>(resource: &Resource, object: Option<Obj<K>>) -> Option<String> {
    let holds_data = resource.group.is_empty() && ["secrets", "configmaps"].contains(&&*resource.plural);
    (holds_data || !is_built_in_group(&resource.group)).then(|| match object {
        Some(object) if holds_data => object.version().as_str().into(),
        Some(object) => object.metadata().generation().unwrap_or(0).to_string(),
        None => MISSING.into(),
    })
}

/// The inputs that differ from the record in `parent`. The parent runs again when any of them changes.
pub(super) fn changed_inputs(machine: &Machine<'_>, parent: &Value) -> Vec<ChangedInput> {
    let recorded = ReadyNotes::read(parent, machine.rules.ready_type()).inputs;
    let changes = recorded.into_iter().filter_map(|(id, recorded)| {
        let (resource, key) = id.split_once('/')?;
        let (namespace, name) = key.split_once('/').unwrap_or(("", key));
        let read = machine.run.reads().named_versions().get(&id);
        let watch = || machine.caches.watch_input(&machine.parent.key, resource, &Key::new(namespace, name));
        let version = read.cloned().or_else(watch).filter(|version| *version != recorded)?;
        Some(ChangedInput { was_read: read.is_some(), is_missing: version == MISSING, id })
    });
    changes.collect()
}

/// The record to write at the end of the reconcile.
pub(super) fn input_record(machine: &Machine<'_>, parent: &dyn Cached) -> Result<BTreeMap<String, String>, Failure> {
    let run = &*machine.run;
    let mut record = run.reads().named_versions().clone();
    if machine.caches.fleet().is_some() && !run.has_pruned() {
        record.extend(ReadyNotes::read(&parent.masked(ProgressDelay::FIELDS)?, machine.rules.ready_type()).inputs);
        if run.turn().is_admitted() || (run.turn().is_waiting() && run.turn().obstacle().is_none()) {
            record.extend(run.reads().named_versions().clone());
        }
    }
    // A change of a child is the operator's doing.
    record
        .retain(|id, _| run.children().wanted().all(|it| *id != format!("{}/{}", machine.caches.resource(it), it.key)));
    Ok(record)
}
