//! Who has written a parent's status, according to its `managedFields`.

use crate::json::members;
use crate::status::status_manager;
use crate::view::{FieldsEntry, condition, metadata};
use serde_json::Value;

/// The condition's step in a field set.
const READY_ITEM: &str = r#"k:{"type":"Ready"}"#;

/// True if the controller `manager` owns a part of the status of `parent`.
pub fn has_own_status(parent: &Value, manager: &str) -> bool {
    metadata(parent).managed_fields().any(|entry| entry.is_of(&status_manager(manager)))
}

/// True if `parent` has a `Ready` that another client than the controller `manager` has written.
pub fn has_foreign_ready(parent: &Value, manager: &str) -> bool {
    let is_ours = |entry: FieldsEntry<'_>| entry.is_of(manager) || entry.is_of(&status_manager(manager));
    condition(parent, "Ready").exists()
        && metadata(parent).managed_fields().any(|entry| !is_ours(entry) && owns_ready(entry))
}

/// The CRD decides whether each condition has its own owners, or only the whole list has.
fn owns_ready(entry: FieldsEntry<'_>) -> bool {
    let conditions = &entry.status_fields()["f:conditions"];
    let owns_whole_list = conditions.is_object() && members(conditions).next().is_none();
    owns_whole_list || ["f:status", "f:reason"].iter().any(|member| conditions[READY_ITEM][member].is_object())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ready_is_foreign_only_if_another_manager_has_written_it() {
        for (manager, fields, expected) in [
            ("c-status", json!({"f:conditions": {READY_ITEM: {"f:status": {}}}}), false),
            ("other", json!({"f:conditions": {READY_ITEM: {"f:status": {}}}}), true),
            ("other", json!({"f:conditions": {r#"k:{"type":"Backup"}"#: {"f:status": {}}}}), false),
            ("other", json!({"f:conditions": {}}), true),
            ("other", json!({"f:phase": {}}), false),
        ] {
            let metadata = json!({"managedFields": [{"manager": manager, "fieldsV1": {"f:status": fields}}]});
            let parent = json!({"metadata": metadata, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
            assert_eq!(has_foreign_ready(&parent, "c"), expected, "{parent}");
        }
    }
}
