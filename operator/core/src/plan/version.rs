//! The placeholder for the `resourceVersion` that a planned write would give its object.
//!
//! A dry run returns the stored version, so a Pod template that contains it would look unchanged. The placeholder is the stored
//! version with a prefix. That makes it a valid label value, and lets a later request of the plan use it as a precondition.

use super::diff::content_fields;
use crate::json::text;
use alloc::format;
use informer_core::__private::informer::PLACEHOLDER_PREFIX;
use serde_json::Value;

/// Stands in for the stored version of a new object. Every cache has reached it, so a wait for it ends at once.
const FIRST_VERSION: &str = "1";

const VERSION: &str = "/metadata/resourceVersion";

/// Where an object, a merge patch, the options of a delete, and an eviction have their precondition.
const PRECONDITIONS: [&str; 3] =
    [VERSION, "/preconditions/resourceVersion", "/deleteOptions/preconditions/resourceVersion"];

/// Gives `after`, the response to a dry run, a placeholder if the real write would give it a new version. Returns true if it did.
///
/// `before` is null for a new object, and `None` if the object could not be read.
pub fn mark_if_changed(before: Option<&Value>, after: &mut Value) -> bool {
    let is_changed = match before {
        None | Some(Value::Null) => true,
        Some(before) if before.pointer(VERSION) == after.pointer(VERSION) => before != after,
        // Another client wrote between the two requests, most likely a status.
        Some(before) => !content_fields(before, after).is_empty(),
    };
    if is_changed {
        let stored = if before.is_some_and(Value::is_null) { &Value::Null } else { &*after };
        let version = placeholder(stored);
        set_version(after, version);
    }
    is_changed
}

/// Gives `child` the placeholder for the version that follows `stored`, which is null for a new object.
pub(crate) fn mark_changed(stored: &Value, child: &mut Value) {
    set_version(child, placeholder(stored));
}

/// Replaces the placeholders in the preconditions of a request with the stored versions. Returns true if there were any.
///
/// Placeholders elsewhere, as in a Pod template, stay.
pub fn restore_preconditions(body: &mut Value) -> bool {
    let mut was_restored = false;
    if let Some(json_patch) = body.as_array_mut() {
        for operation in json_patch {
            let pointer = match text(&operation["path"]) {
                VERSION => "/value",
                "/metadata" => "/value/resourceVersion",
                _ => continue,
            };
            was_restored |= restore(operation, pointer);
        }
    } else {
        for pointer in PRECONDITIONS {
            was_restored |= restore(body, pointer);
        }
    }
    was_restored
}

fn restore(holder: &mut Value, pointer: &str) -> bool {
    let Some(version) = holder.pointer_mut(pointer) else { return false };
    let Some(stored) = text(version).strip_prefix(PLACEHOLDER_PREFIX) else { return false };
    *version = stored.into();
    true
}

fn placeholder(stored: &Value) -> Value {
    format!("{PLACEHOLDER_PREFIX}{}", stored.pointer(VERSION).and_then(Value::as_str).unwrap_or(FIRST_VERSION)).into()
}

fn set_version(object: &mut Value, version: Value) {
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.insert("resourceVersion".into(), version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn object(version: &str, data: u32, status: u32) -> Value {
        json!({"metadata": {"resourceVersion": version}, "data": data, "status": status})
    }

    #[test]
    fn placeholder_is_returned_only_if_the_write_changes_the_object() {
        let stored = object("7", 1, 1);
        for (before, mut after, expected) in [
            (Some(&stored), object("7", 1, 1), "7"),
            (Some(&stored), object("7", 2, 1), "planned-7"),
            (Some(&stored), object("7", 1, 2), "planned-7"),
            (Some(&stored), object("8", 1, 2), "8"),
            (Some(&stored), object("8", 2, 2), "planned-8"),
            (None, object("7", 1, 1), "planned-7"),
            (Some(&Value::Null), object("99", 1, 1), "planned-1"),
        ] {
            assert_eq!(mark_if_changed(before, &mut after), expected.starts_with(PLACEHOLDER_PREFIX));
            assert_eq!(after["metadata"]["resourceVersion"], expected);
        }
    }

    #[test]
    fn placeholder_is_restored_only_in_preconditions() {
        let bodies = |version: &str| {
            let precondition = json!({"resourceVersion": version});
            let copy = json!({"metadata": {"resourceVersion": "planned-7"}});
            [
                json!({"metadata": precondition, "spec": {"template": copy}}),
                json!({"preconditions": precondition}),
                json!({"deleteOptions": {"preconditions": precondition}}),
                json!([{"path": VERSION, "value": version}, {"path": "/data/v", "value": "planned-7"}]),
                json!([{"path": "/metadata", "value": precondition}]),
            ]
        };
        for (mut body, expected) in bodies("planned-7").into_iter().zip(bodies("7")) {
            assert!(restore_preconditions(&mut body));
            assert_eq!(body, expected);
            assert!(!restore_preconditions(&mut body));
        }
    }
}
