//! Moves `managedFields` entries to an object's current API version.
//!
//! The server converts the object to the version of every entry during an apply. So once a CRD drops a version that an entry
//! names, every apply of that object fails with 500 (kubernetes/kubernetes#111937).

use super::json::{managed_fields, union};
use crate::view::{FieldsEntry, metadata, type_of};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// The members that identify an entry. The server keeps only one of the entries that agree in all of them.
const IDENTITY: [&str; 4] = ["manager", "operation", "apiVersion", "subresource"];

/// The merge patch that gives the outdated entries the API version of `live`, which is from the server. `None` if there are none.
pub(super) fn migration_patch(live: &Value, is_outdated: impl Fn(FieldsEntry<'_>) -> bool) -> Option<Value> {
    let needs_move = |entry: FieldsEntry<'_>| entry.api_version() != type_of(live).api_version() && is_outdated(entry);
    if !metadata(live).managed_fields().any(needs_move) {
        return None;
    }
    let mut entries = Vec::<Value>::new();
    for entry in managed_fields(live) {
        let mut entry = entry.clone();
        if needs_move(FieldsEntry(&entry)) {
            entry["apiVersion"] = live["apiVersion"].clone();
        }
        match entries.iter_mut().find(|earlier| IDENTITY.iter().all(|name| earlier[name] == entry[name])) {
            Some(earlier) => earlier["fieldsV1"] = union([&*earlier, &entry]),
            None => entries.push(entry),
        }
    }
    let metadata = metadata(live);
    Some(json!({"metadata": {
        "uid": metadata.uid(), "resourceVersion": metadata.resource_version(), "managedFields": entries,
    }}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(manager: &str, version: &str, set: Value) -> Value {
        json!({"manager": manager, "operation": "Update", "apiVersion": version, "fieldsV1": set})
    }

    #[test]
    fn migration_merges_entries_that_become_equal_and_leaves_the_others() {
        let theirs = entry("theirs", "g/v1", json!({"f:c": {}}));
        let entries =
            [entry("ours", "g/v1", json!({"f:a": {}})), entry("ours", "g/v2", json!({"f:b": {}})), theirs.clone()];
        let live =
            json!({"apiVersion": "g/v2", "metadata": {"uid": "u", "resourceVersion": "7", "managedFields": entries}});
        let migrated = [entry("ours", "g/v2", json!({"f:a": {}, "f:b": {}})), theirs];
        assert_eq!(
            migration_patch(&live, |entry| entry.is_of("ours")),
            Some(json!({"metadata": {"uid": "u", "resourceVersion": "7", "managedFields": migrated}}))
        );
        assert_eq!(migration_patch(&live, |entry| entry.api_version() == Some("g/v2")), None);
    }
}
