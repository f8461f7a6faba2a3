//! A selector never selects more because one of its labels has no value.
//!
//! `json!({"matchLabels": {"team": team}})` has a null if `team` is `None`. Nulls are left out of a child, and the
//! remaining selector would match everything. So such a child is refused. A null in place of a whole map or list names
//! no label, and is how a struct writes a field that it does not use.

use crate::json::{items, members, pointer_segment};
use crate::view::type_of;
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// Fails if a selector in `body` names a label, and has null for its value.
pub(super) fn check_selectors(body: &Value) -> Result<(), String> {
    let has_plain_selector = ["Service", "ReplicationController"].iter().any(|kind| type_of(body).is("v1", kind));
    let in_plain_selector = || Some(format!("/spec/selector{}", null_member(&body["spec"]["selector"])?));
    let in_contents = || members(body).filter(|(name, _)| *name != "status").find_map(find_in_member);
    match has_plain_selector.then(in_plain_selector).flatten().or_else(in_contents) {
        None => Ok(()),
        Some(pointer) => Err(format!(
            "{pointer} is null in {} {}, so that selector would match more than it states; give the label a value, or \
             leave it out",
            type_of(body).kind(),
            body["metadata"]["name"]
        )),
    }
}

// Each function below returns the JSON pointer of the first such null, relative to its argument.

fn find(value: &Value) -> Option<String> {
    members(value).find_map(find_in_member).or_else(|| find_in_items(value, find))
}

fn find_in_member((name, value): (&String, &Value)) -> Option<String> {
    let below = match name.as_str() {
        "matchLabels" => null_member(value),
        "matchExpressions" => find_in_items(value, null_value),
        _ => find(value),
    };
    below.map(|below| format!("/{}{below}", pointer_segment(name)))
}

fn find_in_items(list: &Value, find: fn(&Value) -> Option<String>) -> Option<String> {
    items(list).iter().enumerate().find_map(|(index, item)| find(item).map(|below| format!("/{index}{below}")))
}

fn null_member(labels: &Value) -> Option<String> {
    members(labels).find(|(_, value)| value.is_null()).map(|(name, _)| format!("/{}", pointer_segment(name)))
}

/// The server reads such a value as `""`, and `NotIn [""]` matches nearly everything.
fn null_value(expression: &Value) -> Option<String> {
    items(&expression["values"]).iter().position(Value::is_null).map(|index| format!("/values/{index}"))
}
