//! [`SharedFields`]: what one parent sets on an object that is not its child.
//!
//! Each parent applies as a field manager of its own, whose entry in `managedFields` is the only record. No apply is forced,
//! because withdrawing a field that was taken from its owner would remove it.

use super::bodies::is_secret;
use super::child::{Child, Options};
use super::desired::{SERVER_METADATA, key, move_string_data, remove_copied_notes, resource};
use super::fieldset::{ListKeys, unstated};
use super::leftover::Leftover;
use super::marker::{Marker, OWN_ANNOTATIONS};
use super::parent::Parent;
use super::step::guarded;
use crate::object::{DynamicObject, Key, Resource};
use crate::operator::json::{field, hash, is_empty, is_leaf, items, managed_fields, members, normalize, remove};
use crate::operator::view::{FieldsEntry, metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// These two are parts of a field manager's name, which is a stored format; see `INTERNALS.md`.
pub(super) const PREFIX: &str = "informer-shared-";
const KEEP_SUFFIX: &str = "-keep";

/// A child with the option `shared`.
pub(crate) struct SharedFields {
    pub(crate) key: Key,
    pub(crate) manager: String,
    pub(crate) keep: bool,
    pub(crate) body: Value,
}

/// The next request for a shared object.
pub(crate) enum SharedStep {
    Done,
    /// The object is a child of the same parent, which pruning would delete.
    Owned,
    /// Send this merge patch of `managedFields`, and then apply.
    Prepare(Value),
    Apply,
}

impl SharedFields {
    /// Checks `child`, and returns it with its resource among `kinds`.
    pub(crate) fn new<'a>(
        child: Child,
        parent: &Parent,
        kinds: impl Iterator<Item = &'a Resource>,
    ) -> Result<(Self, &'a Resource), String> {
        let keep = child.options.keep;
        if child.options != (Options { shared: true, keep, ..Options::default() }) {
            return Err("shared takes no other option than keep".into());
        }
        let mut body = child.body?;
        normalize(&mut body);
        let resource = resource(&body, kinds)?;
        let metadata = metadata(&body);
        let key = key(metadata, resource, if resource.namespaced { parent.key.namespace() } else { "" })?;
        let mut reserved = SERVER_METADATA.iter().chain(&["ownerReferences", "finalizers"]);
        let marker = OWN_ANNOTATIONS.iter().find(|name| !metadata.annotations()[name].is_null());
        if let Some(name) = reserved.find(|name| !is_empty(&metadata.0[name])).or(marker) {
            return Err(format!("{name} cannot be set on the shared object {key}; state only your own fields"));
        }
        remove(&mut body, "status");
        remove(&mut body["metadata"], "namespace");
        remove_copied_notes(&mut body);
        if is_secret(&body) {
            move_string_data(&mut body)?;
        }
        Ok((SharedFields { key, manager: parent.shared_manager(keep), keep, body }, resource))
    }

    pub(crate) fn next_step(&self, parent: &Parent, live: &Value) -> SharedStep {
        if Marker::of(live).is_some_and(|marker| parent.wrote(&marker)) {
            return SharedStep::Owned;
        }
        let ours = metadata(live).apply_of(&self.manager);
        let set = ours.map_or(&Value::Null, FieldsEntry::fields);
        let mut fields = self.body.clone();
        remove(&mut fields["metadata"], "name");
        remove(&mut fields, "apiVersion");
        remove(&mut fields, "kind");
        // Once the CRD drops the version of an entry, everyone's applies fail. An apply moves ours to the current one.
        let is_current = ours.is_none_or(|entry| entry.api_version() == type_of(&self.body).api_version());
        if is_applied(&fields, live, set) && unstated(set, &fields).is_null() && is_current {
            return SharedStep::Done;
        }
        // The entry from before `keep` was added or removed would conflict with the new one.
        let earlier = parent.shared_manager(!self.keep);
        let mut entries = managed_fields(live).to_vec();
        for entry in &mut entries {
            if FieldsEntry(entry).is_apply_of(&earlier) {
                entry["manager"] = self.manager.as_str().into();
            }
            disown_missing_maps(&mut entry["fieldsV1"], &fields, live);
        }
        if entries == managed_fields(live) {
            return SharedStep::Apply;
        }
        SharedStep::Prepare(guarded(json!({"metadata": {"managedFields": entries}}), live))
    }
}

impl Parent {
    /// The field manager of this parent's shared fields. Its name may have 128 bytes.
    pub(crate) fn shared_manager(&self, keep: bool) -> String {
        let controller: String = self.manager.chars().filter(char::is_ascii).take(80).collect();
        let (group, _) = self.reference.api_version.split_once('/').unwrap_or_default();
        let identity = hash(&json!([*self.manager, group, self.reference.kind, self.key.as_str()]));
        format!("{PREFIX}{controller}-{identity:016x}{}", if keep { KEEP_SUFFIX } else { "" })
    }

    /// Decides about a shared object that is no longer applied. `live` is from the server, or null.
    pub(crate) fn withdrawal(&self, live: &Value) -> Leftover {
        let has_fields = metadata(live).apply_of(&self.shared_manager(false)).is_some();
        if has_fields { Leftover::Withdraw } else { Leftover::Leave }
    }
}

/// True if `child` has the option `shared`.
pub fn is_shared(child: &Child) -> bool {
    child.options.shared
}

/// The field managers of the parents that have shared fields on `object`.
pub fn shared_managers(object: &DynamicObject) -> Vec<String> {
    let json = Some(object.json()).filter(|json| json.contains(PREFIX));
    let object: Value = json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    let managers = metadata(&object).managed_fields().filter_map(FieldsEntry::manager);
    managers.filter(|name| name.starts_with(PREFIX)).map(String::from).collect()
}

/// True if `live` has each value of `stated`, and the field set `set` owns it.
fn is_applied(stated: &Value, live: &Value, set: &Value) -> bool {
    if is_leaf(set) {
        return stated == live || (live.is_null() && is_empty(stated));
    }
    let Some(list) = stated.as_array() else {
        return stated.is_object() && members(stated).all(|(name, it)| is_applied(it, &live[name], field(set, name)));
    };
    let keys = ListKeys::of(set);
    let stored = keys.steps_of(items(live));
    list.iter().zip(keys.steps_of(list)).all(|(item, step)| {
        let place = step.zip(stored.iter().position(|other| *other == step));
        place.is_some_and(|(step, index)| is_applied(item, &live[index], &set[step]))
    })
}

/// The creator of a map still owns it after its last key was removed, so adding a key would conflict over no value.
fn disown_missing_maps(set: &mut Value, stated: &Value, live: &Value) {
    for (name, map) in members(stated).filter(|(_, map)| members(map).next().is_some()) {
        let step = format!("f:{name}");
        let Some(below) = set.get_mut(&step).filter(|below| !is_leaf(below) || live[name].is_null()) else { continue };
        disown_missing_maps(below, map, &live[name]);
        if is_leaf(below) {
            remove(set, &step);
        }
    }
}
