//! [`StatusDigest`]: saves the read before a status write, if the cached object is known to be as good.
//!
//! A write needs the whole status, but the cached type may hide parts of it, such as a condition's `severity`. So the
//! server's last response is hashed, and later the cached object. The digests differ if the type hides a part of the
//! status. They also differ after any write to the status, even a hidden one, because that changes its `managedFields`
//! entries. An edit of the spec changes neither, so it needs no read.

use crate::json::{hash, managed_fields, normalize};
use crate::view::FieldsEntry;
use informer_core::object::Resource;
use serde_json::Value;

/// A hash of the parts of an object that a [`StatusWrite`](super::StatusWrite) reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct StatusDigest(u64);

impl StatusDigest {
    pub(crate) fn of(object: &Value) -> Self {
        let metadata = &object["metadata"];
        let mut parts = alloc::vec![&object["status"], &metadata["name"]];
        let mut status_entries =
            managed_fields(object).iter().filter(|entry| FieldsEntry(entry).is_for_status()).peekable();
        if status_entries.peek().is_some() {
            parts.extend(status_entries);
        } else {
            // Only the version can show that nobody has written the status.
            parts.extend([&metadata["resourceVersion"], &metadata["managedFields"]]);
        }
        // The generation may change, but a type must not hide it.
        let has_generation = u64::from(metadata["generation"].is_number());
        StatusDigest(parts.into_iter().fold(has_generation, |all, part| all.rotate_left(1) ^ hash(part)))
    }

    /// Returns `cached` in the form of a server's response, if it has this digest.
    pub(crate) fn confirm(self, mut cached: Value, resource: &Resource) -> Option<Value> {
        // A struct may write null for every `None`.
        normalize(cached.get_mut("status")?);
        cached["apiVersion"] = resource.api_version().into();
        cached["kind"] = (*resource.kind).into();
        (StatusDigest::of(&cached) == self).then_some(cached)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::remove;
    use serde_json::json;

    const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");

    fn stored() -> Value {
        json!({
            "apiVersion": "example.com/v1", "kind": "Site",
            "metadata": {"name": "a", "resourceVersion": "7", "generation": 2, "managedFields": [
                {"manager": "c-status", "subresource": "status"},
            ]},
            "status": {"conditions": [{"type": "Ready", "severity": "Info"}], "replicas": 1},
        })
    }

    #[test]
    fn digest_confirms_a_struct_with_nulls_and_without_a_kind() {
        let mut cached = json!({"metadata": stored()["metadata"], "status": stored()["status"]});
        cached["status"]["url"] = Value::Null;
        assert_eq!(StatusDigest::of(&stored()).confirm(cached, &SITES), Some(stored()));
    }

    fn later(entry: Value) -> Value {
        let mut object = stored();
        object["metadata"]["resourceVersion"] = "8".into();
        object["metadata"]["managedFields"].as_array_mut().unwrap().push(entry);
        object
    }

    #[test]
    fn digest_confirms_an_edit_of_the_spec_but_not_a_hidden_write_of_the_status() {
        let digest = StatusDigest::of(&stored());
        let mut edited = later(json!({"manager": "kubectl-edit"}));
        edited["metadata"]["generation"] = 3.into();
        assert_eq!(digest.confirm(edited.clone(), &SITES), Some(edited));
        assert_eq!(digest.confirm(later(json!({"manager": "other", "subresource": "status"})), &SITES), None);
    }

    #[test]
    fn digest_without_status_entries_confirms_only_the_same_version() {
        let mut object = stored();
        remove(&mut object["metadata"], "managedFields");
        let digest = StatusDigest::of(&object);
        assert!(digest.confirm(object.clone(), &SITES).is_some());
        object["metadata"]["resourceVersion"] = "8".into();
        assert_eq!(digest.confirm(object, &SITES), None);
    }

    #[test]
    fn digest_rejects_a_cached_object_that_hides_anything() {
        for (pointer, name) in [
            ("", "status"),
            ("/status", "replicas"),
            ("/status/conditions/0", "severity"),
            ("/metadata", "managedFields"),
            ("/metadata", "generation"),
            ("/metadata", "name"),
        ] {
            let mut cached = stored();
            remove(cached.pointer_mut(pointer).unwrap(), name).unwrap();
            assert_eq!(StatusDigest::of(&stored()).confirm(cached, &SITES), None, "{name}");
        }
    }
}
