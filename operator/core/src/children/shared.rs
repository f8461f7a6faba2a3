//! [`SharedFields`]: what one parent sets on an object that is not its child.
//!
//! Each parent applies as a field manager of its own, whose entry in `managedFields` is the only record. No apply is forced,
//! because withdrawing a field that was taken from its owner would remove it.

use super::bodies::is_secret;
use super::child::{Child, Options};
use super::desired::{SERVER_METADATA, key, move_string_data, remove_copied_notes, resource};
use super::leftover::Leftover;
use super::marker::{Marker, OWN_ANNOTATIONS};
use super::parent::Parent;
use super::step::guarded;
use super::unset_labels::check_selectors;
use crate::fieldset::{FieldSet, field_element};
use crate::json::{hash, is_empty, is_leaf, items, managed_fields, members, normalize, remove};
use crate::view::{FieldsEntry, MetadataView, metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{DynamicObject, Key, Resource};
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
    /// Our entry has exactly the stated fields, and they have the stated values.
    Done,
    /// The object is a child of the same parent, which pruning would delete.
    Owned,
    /// Send this merge patch of `managedFields`, and then apply.
    Prepare(Value),
    /// Apply the body.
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
        check_selectors(&body)?;
        normalize(&mut body);
        let resource = resource(&body, kinds)?;
        let metadata = metadata(&body);
        let key = key(metadata, resource, if resource.namespaced { parent.key.namespace() } else { "" })?;
        if let Some(name) = reserved_metadata(metadata) {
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

    /// Decides from the shared object `live`.
    pub(crate) fn next_step(&self, parent: &Parent, live: &Value) -> SharedStep {
        if Marker::of(live).is_some_and(|marker| parent.wrote(&marker)) {
            return SharedStep::Owned;
        }
        // No field set has the parts that identify the object.
        let mut fields = self.body.clone();
        remove(&mut fields["metadata"], "name");
        remove(&mut fields, "apiVersion");
        remove(&mut fields, "kind");
        if self.is_up_to_date(&fields, live) {
            return SharedStep::Done;
        }
        let entries = self.entries_without_conflicts(parent, &fields, live);
        if entries == managed_fields(live) {
            return SharedStep::Apply;
        }
        SharedStep::Prepare(guarded(json!({"metadata": {"managedFields": entries}}), live))
    }

    /// True if another parent has one of the stated fields on `live`, and would withdraw it if it no longer wanted it.
    pub(crate) fn are_held_by_another_parent(&self, live: &Value) -> bool {
        let is_other_parent =
            |name: &str| name.starts_with(PREFIX) && !name.ends_with(KEEP_SUFFIX) && name != self.manager;
        let mut entries = metadata(live).managed_fields().filter(|entry| entry.manager().is_some_and(is_other_parent));
        entries.any(|entry| FieldSet(entry.fields()).overlaps(&self.body))
    }

    fn is_up_to_date(&self, fields: &Value, live: &Value) -> bool {
        let entry = metadata(live).apply_of(&self.manager);
        let ours = entry.map_or(FieldSet::NONE, |entry| FieldSet(entry.fields()));
        // Once the CRD drops the version of an entry, everyone's applies fail. An apply moves ours to the current one.
        let is_current = entry.is_none_or(|entry| entry.api_version() == type_of(&self.body).api_version());
        is_applied(fields, live, ours) && ours.unstated(fields).is_null() && is_current
    }

    /// The `managedFields` of `live`, without what would conflict with our apply although no other client's value does.
    fn entries_without_conflicts(&self, parent: &Parent, fields: &Value, live: &Value) -> Vec<Value> {
        // Our own entry had another name before the option `keep` was added or removed.
        let earlier_manager = parent.shared_manager(!self.keep);
        let mut entries = managed_fields(live).to_vec();
        for entry in &mut entries {
            if FieldsEntry(entry).is_apply_of(&earlier_manager) {
                entry["manager"] = self.manager.as_str().into();
            }
            disown_missing_maps(&mut entry["fieldsV1"], fields, live);
        }
        entries
    }
}

/// The name of a metadata field or annotation that is stated, but belongs to the server or to the object's owner.
fn reserved_metadata(stated: MetadataView<'_>) -> Option<&'static str> {
    let mut fields = SERVER_METADATA.into_iter().chain(["ownerReferences", "finalizers"]);
    let annotation = OWN_ANNOTATIONS.into_iter().find(|name| !stated.annotations()[name].is_null());
    fields.find(|name| !is_empty(&stated.0[name])).or(annotation)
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

/// True if `live` has each value of `stated`, and `ours` owns it.
fn is_applied(stated: &Value, live: &Value, ours: FieldSet<'_>) -> bool {
    if ours.is_leaf() {
        return stated == live || (live.is_null() && is_empty(stated));
    }
    let Some(list) = stated.as_array() else {
        return stated.is_object() && members(stated).all(|(name, it)| is_applied(it, &live[name], ours.field(name)));
    };
    let keys = ours.list_keys();
    let live_elements = keys.elements_of(items(live));
    list.iter().zip(keys.elements_of(list)).all(|(item, element)| {
        let Some(element) = element else { return false };
        let position = live_elements.iter().position(|other| *other == Some(element));
        position.is_some_and(|position| is_applied(item, &live[position], ours.child(element)))
    })
}

/// Removes from `set` each map that `live` lacks, and in which `stated` has a key. A map whose node in `set`
/// thereby becomes empty is removed too, since an empty node would own the whole map.
///
/// The creator of `labels` still owns that map as a leaf after its last key was removed. Adding a label would then
/// conflict with the creator, over no value.
fn disown_missing_maps(set: &mut Value, stated: &Value, live: &Value) {
    for (name, map) in members(stated).filter(|(_, map)| members(map).next().is_some()) {
        let element = field_element(name);
        let Some(below) = set.get_mut(&element) else { continue };
        let owns_live_value = is_leaf(below) && !live[name].is_null();
        if owns_live_value {
            continue;
        }
        disown_missing_maps(below, map, &live[name]);
        if is_leaf(below) {
            remove(set, &element);
        }
    }
}
