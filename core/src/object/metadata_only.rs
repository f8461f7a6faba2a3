//! [`MetadataOnly`]: an object of which the server sends only the metadata.

use super::protobuf::{META_VERSION, PARTIAL_KIND};
use super::{DecodeError, Metadata, Object, Resource, Schema, json, repair_utf8};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::marker::PhantomData;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The metadata of an object of type `K`. Informers and API calls of this type do not download the rest, such as a
/// Secret's data.
///
/// It serializes with the kind `PartialObjectMetadata`. An update refuses such a body, because it would erase the rest
/// of the object. Use a patch.
///
/// The server does not send the object's own kind. `MetadataOnly<DynamicObject>` takes it from the [`Resource`], for
/// owner references and events, and serializes it in the field `metadataOf`. A resource that was parsed from a
/// name such as `widgets.v1.example.com` has no kind, so take the resource from discovery.
///
/// ```
/// # mod informer_tokio { pub use informer_core::object::{DynamicObject, Meta, MetadataOnly, Object}; }
/// use informer_tokio::{DynamicObject, Meta, MetadataOnly, Object};
///
/// /// `secret` comes from an informer such as `factory.informer::<MetadataOnly<Secret>>()`.
/// fn is_mirrored(secret: &MetadataOnly<DynamicObject>) -> bool {
///     secret.metadata().label("example.com/mirror").is_some()
/// }
/// ```
#[doc(alias = "PartialObjectMetadata", alias = "PartialObjectMeta", alias = "metadata_watcher")]
#[derive(Clone, Eq)]
pub struct MetadataOnly<K> {
    /// The object's metadata.
    pub metadata: Metadata,
    /// The API version and kind, as in `apps/v1/Deployment`. Only a dynamic `K` needs them.
    metadata_of: Option<Box<str>>,
    kind: PhantomData<fn() -> K>,
}

/// The serialized form, which is part of saved state.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Serialized<S, M> {
    api_version: Option<S>,
    kind: Option<S>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata_of: Option<S>,
    #[serde(default)]
    metadata: M,
}

/// Reads only the metadata, without allocating for the kind.
#[derive(Deserialize)]
struct Header {
    #[serde(default)]
    metadata: Metadata,
}

impl<K: Object> MetadataOnly<K> {
    fn new(metadata: Metadata, metadata_of: Option<Box<str>>, resource: &Resource) -> Self {
        let is_needed = K::DYNAMIC && !resource.kind.is_empty();
        let of_resource = || is_needed.then(|| format!("{}/{}", resource.api_version(), resource.kind).into());
        MetadataOnly { metadata, metadata_of: metadata_of.or_else(of_resource), kind: PhantomData }
    }
}

impl<K: Object> Object for MetadataOnly<K> {
    type Meta = Metadata;
    const DYNAMIC: bool = K::DYNAMIC;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        K::resource()
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn is_metadata_only() -> bool {
        true
    }

    fn is_same(&self, other: &Self) -> bool {
        self == other
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        let json = repair_utf8(json);
        if K::DYNAMIC {
            json::from_str(&json).map(|object: Self| Self::new(object.metadata, object.metadata_of, resource))
        } else {
            json::from_str(&json).map(|Header { metadata }| Self::new(metadata, None, resource))
        }
    }

    fn protobuf_schema(resource: &Resource) -> Option<Schema> {
        Schema::negotiate::<Header>(resource, true)
    }

    fn decode_protobuf(bytes: &[u8], schema: Schema, resource: &Resource) -> Result<Self, DecodeError> {
        match schema.deserialize(bytes) {
            Some(Header { metadata }) => Ok(Self::new(metadata, None, resource)),
            None => Self::decode(schema.to_json(bytes)?.as_bytes(), resource),
        }
    }

    fn api_version_and_kind(&self) -> (String, String) {
        if !K::DYNAMIC {
            let resource = K::resource();
            return (resource.api_version(), resource.kind.into_owned());
        }
        let (api_version, kind) = self.metadata_of.as_ref().and_then(|of| of.rsplit_once('/')).unwrap_or_default();
        (api_version.into(), kind.into())
    }
}

impl<K> PartialEq for MetadataOnly<K> {
    fn eq(&self, other: &Self) -> bool {
        self.metadata == other.metadata
    }
}

impl<K> Serialize for MetadataOnly<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let metadata_of = self.metadata_of.as_deref();
        let metadata = &self.metadata;
        Serialized { api_version: Some(META_VERSION), kind: Some(PARTIAL_KIND), metadata_of, metadata }
            .serialize(serializer)
    }
}

impl<'de, K> Deserialize<'de> for MetadataOnly<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Serialized::<String, _> { api_version, kind, metadata_of, metadata } =
            Serialized::deserialize(deserializer)?;
        // Older saved state can name the kind of the response, which is never the object's.
        let metadata_of = metadata_of.filter(|of| of.rsplit('/').next() != Some(PARTIAL_KIND));
        // A whole object states its own kind.
        let stated = api_version.zip(kind).filter(|(_, kind)| !kind.is_empty() && kind != PARTIAL_KIND);
        let metadata_of = metadata_of.or(stated.map(|(api_version, kind)| format!("{api_version}/{kind}")));
        Ok(MetadataOnly { metadata, metadata_of: metadata_of.map(Box::from), kind: PhantomData })
    }
}

impl<K> fmt::Debug for MetadataOnly<K> {
    /// Identity only: an annotation may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Metadata { namespace, name, .. } = &self.metadata;
        f.debug_struct("MetadataOnly").field("namespace", namespace).field("name", name).finish_non_exhaustive()
    }
}
