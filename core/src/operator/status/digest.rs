//! [`StatusDigest`]: recognises a cached object that can stand in for the server's in a status write.

use crate::object::Resource;
use crate::operator::json::{hash, normalize};
use serde_json::Value;

/// A hash of the parts of an object that a [`StatusWrite`](super::StatusWrite) reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct StatusDigest(u64);

impl StatusDigest {
    /// The digest of an object as the server has returned it.
    pub fn of(object: &Value) -> Self {
        let metadata = ["name", "resourceVersion", "generation", "managedFields"].map(|name| &object["metadata"][name]);
        StatusDigest(metadata.into_iter().fold(hash(&object["status"]), |all, part| all.rotate_left(1) ^ hash(part)))
    }

    /// Returns `cached` as the server would, unless it has another version, or its type or a transform has changed those parts.
    pub fn confirm(self, mut cached: Value, resource: &Resource) -> Option<Value> {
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
    use crate::operator::json::remove;
    use serde_json::json;

    const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");

    fn stored() -> Value {
        json!({
            "apiVersion": "example.com/v1", "kind": "Site",
            "metadata": {"name": "a", "resourceVersion": "7", "generation": 2, "managedFields": [{"manager": "c-status"}]},
            "status": {"conditions": [{"type": "Ready", "severity": "Info"}], "replicas": 1},
        })
    }

    #[test]
    fn digest_confirms_a_struct_with_nulls_and_without_a_kind() {
        let mut cached = json!({"metadata": stored()["metadata"], "status": stored()["status"]});
        cached["status"]["url"] = Value::Null;
        assert_eq!(StatusDigest::of(&stored()).confirm(cached, &SITES), Some(stored()));
    }

    #[test]
    fn digest_rejects_a_cached_object_that_hides_anything() {
        for (pointer, name) in [
            ("", "status"),
            ("/status", "replicas"),
            ("/status/conditions/0", "severity"),
            ("/metadata", "managedFields"),
            ("/metadata", "generation"),
            ("/metadata", "resourceVersion"),
            ("/metadata", "name"),
        ] {
            let mut cached = stored();
            remove(cached.pointer_mut(pointer).unwrap(), name).unwrap();
            assert_eq!(StatusDigest::of(&stored()).confirm(cached, &SITES), None, "{name}");
        }
    }
}
