//! [`ForeignProtobuf`]: a [`Foreign`] type that is read as protobuf.

use super::Foreign;
use crate::object::{DecodeError, LossyObjectMeta, Object, Resource, Schema};
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::ops::Deref;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Like [`Foreign`], but informers request protobuf. Use it for the built-in kinds of any version of `k8s-openapi`.
///
/// It needs the feature `protobuf`, and dereferences to the `K`. A custom kind is still read as JSON, and so is a type with
/// a field that this library does not know.
///
/// ```
/// use informer_core::object::{ForeignProtobuf, Object, Resource};
/// use k8s_openapi::api::core::v1::Pod;
///
/// // For `factory.informer_of::<ForeignProtobuf<Pod>>(PODS)`.
/// const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
///
/// let pod = ForeignProtobuf::<Pod>::decode(br#"{"metadata": {"name": "a"}}"#, &PODS)?;
/// assert_eq!(pod.metadata.name.as_deref(), Some("a"));
/// # Ok::<(), informer_core::object::DecodeError>(())
/// ```
#[derive(Deserialize, Serialize)]
#[serde(transparent, bound(deserialize = "K: DeserializeOwned"))]
pub struct ForeignProtobuf<K>(Foreign<K>);

impl<K> ForeignProtobuf<K> {
    /// Returns a shared handle to the value, without copying it.
    pub fn to_arc(&self) -> Arc<K> {
        self.0.to_arc()
    }
}

impl<K: DeserializeOwned + Send + Sync + 'static> Object for ForeignProtobuf<K> {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = true;
    const PROTOBUF: bool = cfg!(feature = "protobuf");
    const VALUE_BYTES: usize = size_of::<K>();

    fn resource() -> Resource {
        Foreign::<K>::resource()
    }

    fn metadata(&self) -> &LossyObjectMeta {
        self.0.metadata()
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        Foreign::decode(json, resource).map(ForeignProtobuf)
    }

    fn protobuf_schema(resource: &Resource) -> Option<Schema> {
        const { assert!(Self::PROTOBUF, "turn on the feature `protobuf` of your informer crate") };
        Schema::negotiate::<K>(resource, false)
    }

    fn decode_protobuf(bytes: &[u8], schema: Schema, resource: &Resource) -> Result<Self, DecodeError> {
        match schema.deserialize(bytes).zip(schema.deserialize(bytes)) {
            Some((header, value)) => Ok(ForeignProtobuf(Foreign { header, value: Arc::new(value) })),
            None => Self::decode(schema.to_json(bytes)?.as_bytes(), resource),
        }
    }

    fn deserialize_contents<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
        K::deserialize(deserializer).map(drop)
    }

    fn api_version_and_kind(&self) -> (String, String) {
        self.0.api_version_and_kind()
    }
}

impl<K> From<ForeignProtobuf<K>> for Foreign<K> {
    fn from(object: ForeignProtobuf<K>) -> Self {
        object.0
    }
}

impl<K> Deref for ForeignProtobuf<K> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.0
    }
}

impl<K> Clone for ForeignProtobuf<K> {
    fn clone(&self) -> Self {
        ForeignProtobuf(self.0.clone())
    }
}

impl<K> fmt::Debug for ForeignProtobuf<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
