//! [`Foreign`]: caches a serde type that does not implement [`Object`].

mod protobuf;

pub use protobuf::ForeignProtobuf;

use super::{DecodeError, LossyObjectMeta, Object, Resource, json, repair_utf8};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::fmt;
use core::ops::Deref;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Makes any serde type an [`Object`], such as a type of another major version of `kube` or `k8s-openapi`.
///
/// It dereferences to the `K`. Name the resource where the informer is created: `factory.informer_of::<Foreign<K>>(resource)`.
/// The informer requests JSON, and keeps a second copy of the [common metadata](LossyObjectMeta) for predicates and mappers.
/// For a built-in kind, [`ForeignProtobuf`] is faster.
///
/// ```
/// use informer_core::object::{Foreign, Object, Resource};
///
/// #[derive(serde::Deserialize)]
/// struct Widget {
///     spec: Spec,
/// }
/// #[derive(serde::Deserialize)]
/// struct Spec {
///     size: u32,
/// }
///
/// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
/// let widget = Foreign::<Widget>::decode(br#"{"metadata": {"name": "a"}, "spec": {"size": 3}}"#, &widgets)?;
/// assert_eq!((widget.metadata().name.as_str(), widget.spec.size), ("a", 3));
/// assert_eq!(widget.api_version_and_kind(), ("example.com/v1".into(), "Widget".into()));
/// # Ok::<(), informer_core::object::DecodeError>(())
/// ```
pub struct Foreign<K> {
    header: Header,
    value: Arc<K>,
}

/// The fields that are parsed from the JSON beside the user's type.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Header {
    api_version: String,
    kind: String,
    metadata: LossyObjectMeta,
}

impl<K> Foreign<K> {
    /// Returns a shared handle to the value, without copying it.
    pub fn to_arc(&self) -> Arc<K> {
        Arc::clone(&self.value)
    }
}

impl<K: DeserializeOwned> Foreign<K> {
    fn from_json(json: &str) -> Result<Self, DecodeError> {
        Ok(Foreign { value: Arc::new(json::from_str(json)?), header: json::from_str(json)? })
    }
}

impl<K: DeserializeOwned + Send + Sync + 'static> Object for Foreign<K> {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = true;
    const VALUE_BYTES: usize = size_of::<K>();

    fn resource() -> Resource {
        panic!("a Foreign type has no resource of its own: use informer_of(resource) or api_of(resource)")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.header.metadata
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        let mut object = Self::from_json(&repair_utf8(json))?;
        // The items of a list of a built-in kind do not state it.
        if object.header.kind.is_empty() {
            object.header.api_version = resource.api_version();
            object.header.kind = resource.kind.to_string();
        }
        Ok(object)
    }

    fn deserialize_contents<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
        K::deserialize(deserializer).map(drop)
    }

    fn api_version_and_kind(&self) -> (String, String) {
        (self.header.api_version.clone(), self.header.kind.clone())
    }
}

impl<K> Deref for Foreign<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.value
    }
}

impl<K> Clone for Foreign<K> {
    fn clone(&self) -> Self {
        Foreign { header: self.header.clone(), value: self.to_arc() }
    }
}

/// Serializes as `K` does.
impl<K: Serialize> Serialize for Foreign<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        K::serialize(self, serializer)
    }
}

impl<'de, K: DeserializeOwned> Deserialize<'de> for Foreign<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_json(&serde_json::Value::deserialize(deserializer)?.to_string()).map_err(D::Error::custom)
    }
}

impl<K> fmt::Debug for Foreign<K> {
    /// Identity only: the value may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LossyObjectMeta { namespace, name, .. } = &self.header.metadata;
        f.debug_struct("Foreign").field("namespace", namespace).field("name", name).finish_non_exhaustive()
    }
}
