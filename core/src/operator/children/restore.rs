//! Creates a deleted child again as it was last applied.
//!
//! A parent that waits for a rollout may not reach the call that applies the child. So the body is rebuilt from the
//! child's last state: it has the fields that our entry in `managedFields` lists, with their stored values.

use super::parent::Parent;
use super::relation::Relation;
use super::retention::{Retention, is_workload};
use super::step::{ANCHOR, MUST_NOT_EXIST};
use crate::object::Resource;
use crate::operator::fieldset::FieldSet;
use crate::operator::json::{is_leaf, members};
use crate::operator::view::metadata;
use alloc::vec::Vec;
use serde_json::Value;

/// The apply that creates the child whose last state was `deleted`.
///
/// `None` for a workload or a kind that holds data, whose last state would not bring back its released fields or its contents.
/// Also `None` if `deleted` lacks a field that was applied, as it does in a cache of metadata.
pub(crate) fn restoration(deleted: &Value, resource: &Resource, parent: &Parent) -> Option<Value> {
    let is_simple = !is_workload(resource) && Retention::of(resource) != Retention::HoldsData;
    if !is_simple || !Relation::is_marked(deleted, parent) {
        return None;
    }
    let entry = metadata(deleted).apply_of(&parent.manager)?;

    // Our entry lists the anchor, but the server does not store its value.
    let mut anchored = deleted.clone();
    anchored["metadata"][ANCHOR] = "".into();
    let mut body = owned(&anchored, entry.fields())?;
    body["apiVersion"] = resource.api_version().into();
    body["kind"] = (*resource.kind).into();
    body["metadata"]["name"] = metadata(deleted).stated_name().into();
    body["metadata"][ANCHOR] = "".into();
    body["metadata"]["resourceVersion"] = MUST_NOT_EXIST.into();

    // A client that owns more than metadata and status may have taken over a field of ours, which `body` then lacks.
    let is_whole = metadata(deleted).managed_fields().all(|other| {
        other == entry || other.is_for_status() || members(other.fields()).all(|(name, _)| name == "f:metadata")
    });
    is_whole.then_some(body)
}

/// The part of `value` that the `fieldsV1` set has; `None` if `value` lacks some of that.
fn owned(value: &Value, set: &Value) -> Option<Value> {
    match value {
        _ if is_leaf(set) => Some(value.clone()),
        Value::Array(items) => {
            let keys = FieldSet(set).list_keys();
            let ours = items.iter().zip(keys.elements_of(items)).filter_map(|(item, step)| Some((item, step?)));
            let ours: Vec<Value> = ours.map(|(item, step)| owned(item, &set[step])).collect::<Option<_>>()?;
            // Otherwise the set lists an item that `value` lacks.
            (ours.len() == keys.elements.len()).then(|| ours.into())
        }
        Value::Object(object) => {
            let ours = members(set).filter_map(|(step, below)| Some((step.strip_prefix("f:")?, below)));
            ours.map(|(name, below)| Some((name, owned(object.get(name)?, below)?))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}
