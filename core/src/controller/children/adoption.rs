//! Moves field ownership to our manager. An apply removes only the fields that no other entry of `managedFields` has.

use super::coverage::is_apply_of;
use super::parent::Parent;
use crate::controller::json::{field, is_leaf, managed_fields, members, remove, text, union};
use alloc::format;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// The server gives all existing fields to this manager when an object without `managedFields` is applied.
const PLACEHOLDER: &str = "before-first-apply";

/// Returns new `managedFields` in which the object's previous authors are merged into our entry, if it has any.
pub(super) fn take_over(body: &Value, live: &Value, parent: &Parent, is_adoption: bool) -> Option<Value> {
    let reference = format!("k:{}", json!({"uid": parent.reference.uid}));
    let is_author = |entry: &&Value| {
        let set = &entry["fieldsV1"];
        let set_our_fields =
            || members(body).any(|(name, value)| name != "metadata" && overlaps(value, field(set, name)));
        let set_the_owner = !set["f:metadata"]["f:ownerReferences"][&reference].is_null();
        text(&entry["subresource"]).is_empty()
            && entry["apiVersion"] == body["apiVersion"]
            && (entry["manager"] == *parent.manager || set_the_owner || (is_adoption && set_our_fields()))
    };
    let (authors, others): (Vec<_>, Vec<_>) = managed_fields(live).iter().partition(is_author);
    if authors.iter().all(|entry| is_apply_of(entry, &parent.manager)) {
        return None;
    }
    let mut set = union(authors);
    if let Some(metadata) = set.get_mut("f:metadata") {
        // Removing these could delete the object or skip a cleanup.
        ["f:finalizers", "f:ownerReferences"].iter().for_each(|name| _ = remove(metadata, name));
        if is_leaf(metadata) {
            remove(&mut set, "f:metadata");
        }
    }
    let ours = json!({
        "manager": *parent.manager, "operation": "Apply", "apiVersion": body["apiVersion"],
        "fieldsType": "FieldsV1", "fieldsV1": set,
    });
    Some(others.into_iter().cloned().chain([ours]).collect())
}

/// Returns `managedFields` without the server's placeholder, which would keep our fields after we drop them.
pub(super) fn without_placeholder(live: &Value) -> Option<Value> {
    let (placeholders, others): (Vec<_>, Vec<_>) =
        managed_fields(live).iter().partition(|entry| entry["manager"] == PLACEHOLDER);
    (!placeholders.is_empty() && !others.is_empty()).then(|| others.into_iter().cloned().collect())
}

fn overlaps(body: &Value, set: &Value) -> bool {
    let is_item = |item: &Value, name: &str| {
        let key = name.strip_prefix("k:").and_then(|key| serde_json::from_str::<Value>(key).ok());
        key.is_some_and(|key| members(&key).all(|(name, value)| item.get(name).is_none_or(|own| own == value)))
    };
    match body {
        _ if is_leaf(set) => true,
        Value::Array(list) => {
            members(set).any(|(name, below)| list.iter().any(|item| is_item(item, name) && overlaps(item, below)))
        }
        Value::Object(fields) => fields.iter().any(|(name, value)| overlaps(value, field(set, name))),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}
