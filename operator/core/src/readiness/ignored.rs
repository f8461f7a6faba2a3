//! The changes of a child that `Controller::ignores_status` drops, and the kinds that allow it.

use super::{Judge, ReadinessRule};
use crate::json::{remove, to_json};
use crate::view::FieldsEntry;
use alloc::format;
use alloc::string::String;
use informer_core::object::Resource;
use serde_json::Value;

/// Checks that the readiness of a child of `resource` does not depend on its status. `rule` is the user's.
///
/// # Errors
///
/// If it may, so that the parent's `Ready` would stay as it is while the child changes.
pub fn check_status_is_unread(resource: &Resource, rule: Option<&ReadinessRule>) -> Result<(), String> {
    if Judge::new(resource, rule, None).is_ready_without_status() {
        return Ok(());
    }
    let reader = if rule.is_some() { "its rule of ready_when" } else { "the readiness of such a child" };
    Err(format!(
        "it ignores the status of {resource}, but {reader} reads that, so Ready would be outdated; remove ignores_status"
    ))
}

/// True if two states of a child differ in their status, and otherwise only in the server's records of that write.
///
/// `status.observedGeneration` does not count as status, because the readiness of every kind reads it.
pub fn differs_only_in_status(old: &dyn erased_serde::Serialize, new: &dyn erased_serde::Serialize) -> bool {
    let (Ok(mut old), Ok(mut new)) = (to_json(old), to_json(new)) else { return false };
    let old_status = take_status(&mut old);
    let new_status = take_status(&mut new);
    old_status != new_status && old_status["observedGeneration"] == new_status["observedGeneration"] && old == new
}

/// Removes from `object` all that a write of its status changes, and returns the status.
fn take_status(object: &mut Value) -> Value {
    if let Some(metadata) = object.get_mut("metadata") {
        remove(metadata, "resourceVersion");
        if let Some(entries) = metadata.get_mut("managedFields").and_then(Value::as_array_mut) {
            entries.retain(|entry| !FieldsEntry(entry).is_for_status());
        }
    }
    remove(object, "status").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Readiness;
    use crate::json::merge;
    use alloc::sync::Arc;
    use serde_json::json;

    #[test]
    fn ignored_change_has_a_new_status_and_nothing_else() {
        let ours = json!({"manager": "operator"});
        let old = json!({"metadata": {"resourceVersion": "1", "managedFields": [ours]}, "spec": {"hard": 1}});
        let entries = json!([{"manager": "quota", "subresource": "status"}, ours]);
        for (change, expected) in [
            (json!({}), true),
            (json!({"status": null}), false),
            (json!({"status": {"observedGeneration": 2}}), false),
            (json!({"spec": {"hard": 2}}), false),
            (json!({"metadata": {"deletionTimestamp": "now"}}), false),
            (json!({"metadata": {"managedFields": [{"manager": "admin"}]}}), false),
        ] {
            let mut new = old.clone();
            merge(
                &mut new,
                &json!({"metadata": {"resourceVersion": "2", "managedFields": entries}, "status": {"used": 1}}),
            );
            merge(&mut new, &change);
            assert_eq!(differs_only_in_status(&old, &new), expected, "{change}");
        }
    }

    #[test]
    fn ignored_status_is_one_that_no_readiness_reads() {
        let quotas = Resource::namespaced("", "v1", "resourcequotas", "ResourceQuota");
        let rule: ReadinessRule = Arc::new(|_| Readiness::ready());
        assert_eq!(check_status_is_unread(&quotas, None), Ok(()));
        assert!(check_status_is_unread(&quotas, Some(&rule)).unwrap_err().contains("ready_when"));
        for (group, kind) in [("apps", "Deployment"), ("", "Service"), ("example.com", "Database")] {
            assert!(check_status_is_unread(&Resource::namespaced(group, "v1", "any", kind), None).is_err(), "{kind}");
        }
    }
}
