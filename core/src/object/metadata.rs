//! [`Metadata`]: the complete `metadata` of an object, for types that are written back to the server.

use super::json_text::JsonText;
use super::meta::{Identity, LossyObjectMeta, Meta, OwnerRef, OwnerReference, null_is_default};
use super::number::{PlainValue, serialize_members};
use super::string_map::StringMap;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The `metadata` of an object. It keeps every field, including unknown ones, so a get followed by an update loses nothing.
///
/// It has all fields of [`LossyObjectMeta`], with the same names and types.
///
/// ```
/// # mod informer_tokio { pub use informer_core::object::Metadata; }
/// use informer_tokio::Metadata;
///
/// let json = serde_json::json!({
///     "name": "web-x7k2p", "generateName": "web-", "managedFields": [{"manager": "kubectl"}], "addedLater": 1,
/// });
/// let metadata: Metadata = serde_json::from_value(json.clone()).unwrap();
/// assert_eq!(metadata.generate_name, "web-");
/// assert_eq!(serde_json::to_value(&metadata).unwrap(), json);
/// ```
// Exhaustive, so that `Metadata { name, ..Default::default() }` compiles. Future fields go to `other`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    /// The name, unique within the namespace.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The prefix from which the server generates a name if `name` is empty on creation.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub generate_name: String,
    /// The namespace; empty for a cluster-scoped object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Distinguishes this object from earlier and later objects of the same name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// The opaque version of this state.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub resource_version: String,
    /// Incremented by the server when the spec changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// When the object was created, in RFC 3339 format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creation_timestamp: Option<String>,
    /// Set once deletion has been requested, in RFC 3339 format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_timestamp: Option<String>,
    /// The grace period of a requested deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_grace_period_seconds: Option<i64>,
    /// The labels.
    #[serde(skip_serializing_if = "StringMap::is_empty", deserialize_with = "null_is_default")]
    pub labels: StringMap,
    /// The annotations.
    #[serde(skip_serializing_if = "StringMap::is_empty", deserialize_with = "null_is_default")]
    pub annotations: StringMap,
    /// The finalizers, which must all be removed before a deletion completes.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_is_default")]
    pub finalizers: Vec<String>,
    /// The owners.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_is_default")]
    pub owner_references: Vec<OwnerReference>,
    /// Which field manager owns which field. It is safe to set this to `None` to save memory: the server keeps its own
    /// record when an update omits it. It must be `None` for a server-side apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub managed_fields: Option<ManagedFields>,
    /// All other fields, by their JSON names.
    #[serde(flatten, serialize_with = "serialize_members")]
    pub other: BTreeMap<String, Value>,
}

/// `metadata.managedFields`, stored as JSON text, which takes far less memory than a parsed tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedFields(Box<str>);

impl ManagedFields {
    /// The entries, as a JSON array.
    pub fn json(&self) -> &str {
        &self.0
    }
}

// Neither direction uses `RawValue`, because that works neither with other formats nor inside `#[serde(flatten)]`.
impl<'de> Deserialize<'de> for ManagedFields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut text = String::new();
        JsonText(&mut text).deserialize(deserializer)?;
        Ok(ManagedFields(text.into()))
    }
}

impl Serialize for ManagedFields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entries = serde_json::from_str(&self.0).map_err(serde::ser::Error::custom)?;
        PlainValue(&entries).serialize(serializer)
    }
}

impl From<LossyObjectMeta> for Metadata {
    fn from(meta: LossyObjectMeta) -> Self {
        Metadata {
            name: meta.name,
            namespace: meta.namespace,
            uid: meta.uid,
            resource_version: meta.resource_version,
            generation: meta.generation,
            creation_timestamp: meta.creation_timestamp,
            deletion_timestamp: meta.deletion_timestamp,
            labels: meta.labels,
            annotations: meta.annotations,
            finalizers: meta.finalizers,
            owner_references: meta.owner_references,
            ..Metadata::default()
        }
    }
}

super::meta::impl_meta!(Metadata);
