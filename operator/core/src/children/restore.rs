//! Creates a deleted child again as it was last applied.
//!
//! A parent that waits for a rollout may not reach the call that applies the child. So the body is rebuilt from the
//! child's last state: it has the fields that our entry in `managedFields` lists, with their stored values.

use super::parent::Parent;
use super::relation::Relation;
use super::retention::{Retention, is_workload};
use super::step::{ANCHOR, MUST_NOT_EXIST};
use crate::fieldset::FieldSet;
use crate::json::members;
use crate::view::metadata;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

/// The apply that creates the child whose last state was `deleted`.
///
/// `None` unless that state is all that the child needs. It lacks a workload's released fields and a volume's contents.
/// A state from a cache of metadata also lacks the applied fields.
pub(crate) fn restoration(deleted: &Value, resource: &Resource, parent: &Parent) -> Option<Value> {
    let is_simple = !is_workload(resource) && Retention::of(resource) != Retention::HoldsData;
    if !is_simple || !Relation::is_marked(deleted, parent) {
        return None;
    }
    let ours = metadata(deleted).apply_of(&parent.manager)?;
    // A client that has written the contents may have taken over a field of ours, which our entry then lacks.
    let mut others = metadata(deleted).managed_fields().filter(|entry| *entry != ours && !entry.is_for_status());
    if others.any(|entry| members(entry.fields()).any(|(element, _)| element != "f:metadata")) {
        return None;
    }

    // Our entry lists the anchor, but the server does not store its value, so `owned` would miss it.
    let mut anchored = deleted.clone();
    anchored["metadata"][ANCHOR] = "".into();
    let mut body = owned(&anchored, FieldSet(ours.fields()))?;
    body["apiVersion"] = resource.api_version().into();
    body["kind"] = (*resource.kind).into();
    body["metadata"]["name"] = metadata(deleted).stated_name().into();
    body["metadata"][ANCHOR] = "".into();
    body["metadata"]["resourceVersion"] = MUST_NOT_EXIST.into();
    Some(body)
}

/// The part of `value` that `set` has. `{"a": 1, "b": 2}` and the set `{"f:a": {}}` give `{"a": 1}`.
///
/// `None` if `value` lacks a field or an item of the set.
fn owned(value: &Value, set: FieldSet<'_>) -> Option<Value> {
    match value {
        _ if set.is_leaf() => Some(value.clone()),
        Value::Array(items) => {
            let keys = set.list_keys();
            let mut owned_items = Vec::new();
            for (item, element) in items.iter().zip(keys.elements_of(items)) {
                let Some(element) = element else { continue };
                owned_items.push(owned(item, set.child(element))?);
            }
            (owned_items.len() == keys.elements.len()).then(|| owned_items.into())
        }
        Value::Object(fields) => {
            set.field_names().map(|name| Some((name, owned(fields.get(name)?, set.field(name))?))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
