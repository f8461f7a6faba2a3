//! Creates a deleted child again as it was last applied, for a parent whose reconciler does not reach it while it waits for a rollout.

use super::fieldset::{ListKeys, is_apply_of};
use super::parent::Parent;
use super::relation::Relation;
use super::retention::{Retention, is_workload};
use super::step::{ANCHOR, MUST_NOT_EXIST};
use crate::object::Resource;
use crate::operator::json::{field, is_leaf, managed_fields, members};
use serde_json::Value;

/// The apply that creates the child whose last state was `deleted`.
///
/// `None` for a workload or a kind that holds data, whose last state would not bring back its released fields or its contents.
pub fn restoration(deleted: &Value, resource: &Resource, parent: &Parent) -> Option<Value> {
    let is_simple = !is_workload(resource) && Retention::of(resource) != Retention::HoldsData;
    if !is_simple || Relation::of(deleted, parent, false) != Relation::Marked {
        return None;
    }
    let entry = managed_fields(deleted).iter().find(|entry| is_apply_of(entry, &parent.manager))?;
    let mut body = owned(deleted, &entry["fieldsV1"]);
    body["apiVersion"] = resource.api_version().into();
    body["kind"] = (*resource.kind).into();
    let metadata = &mut body["metadata"];
    metadata["name"] = deleted["metadata"]["name"].clone();
    metadata[ANCHOR] = "".into();
    metadata["resourceVersion"] = MUST_NOT_EXIST.into();
    // Another client may have taken a field over, and the rest would then pass for the whole.
    let is_whole = managed_fields(deleted).iter().all(|other| {
        other == entry
            || other["subresource"] == "status"
            || members(&other["fieldsV1"]).all(|(name, _)| name == "f:metadata")
    });
    is_whole.then_some(body)
}

/// The part of `value` that the `fieldsV1` set has.
fn owned(value: &Value, set: &Value) -> Value {
    match value {
        _ if is_leaf(set) => value.clone(),
        Value::Array(items) => {
            let steps = ListKeys::of(set).steps_of(items);
            items.iter().zip(steps).filter_map(|(item, step)| Some(owned(item, &set[step?]))).collect()
        }
        Value::Object(_) => {
            let ours = members(value).filter(|(name, _)| !field(set, name).is_null());
            ours.map(|(name, member)| (name.clone(), owned(member, field(set, name)))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
