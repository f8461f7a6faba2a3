//! [`Compact`]: an object that is cached as compressed bytes and decoded on demand.

mod packed;
mod reader;
#[cfg(test)]
mod tests;

use informer_core::__private::decode::with_empty_field_sets;
use informer_core::__private::projection::Projection;
use informer_core::object::{DecodeError, Schema};
use informer_core::{DynamicObject, LossyObjectMeta, Object, Resource};
use packed::Packed;
use reader::Reader;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};
use std::any::{TypeId, type_name};
use std::fmt;
use std::marker::PhantomData;

/// A `T` that is stored as compressed bytes, for very large caches: `factory.informer::<Compact<Pod>>()`.
///
/// The metadata is always available, so selectors, predicates and owner mappings decode nothing.
/// [`unpack`](Self::unpack) decodes the whole object, and [`read`](Self::read) a few fields. It works for any [`Object`], including custom resources.
///
/// ```
/// # use informer_core::{DynamicObject, Object};
/// # use informer_runtime::informers::cache::compact::Compact;
/// let json = r#"{"metadata":{"name":"a"},"spec":{"nodeName":"node-1"}}"#;
/// let pod = Compact::<DynamicObject>::decode(json.as_bytes(), &"pods".parse()?)?;
/// assert_eq!(pod.metadata().name, "a");
/// assert_eq!(pod.unpack().json(), json);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// - An object is validated on arrival, and quarantined if it does not fit `T`. So `unpack` returns no error. Validating costs one
///   decode, except for stable `k8s-openapi` kinds that arrive as protobuf.
/// - `metadata()` is a `LossyObjectMeta`. It is not compressed, so large annotations take their full size.
/// - Objects with the same first owner are compressed against one of them. Many replicas compress best; random data such as keys
///   does not compress. When their template changes, a changed object takes that place.
/// - The bytes of a deleted object stay in memory while others are compressed against it. That includes a Secret's.
/// - Saved state has only the fields of `T`. In a preloaded cache, `read` finds the other fields once the informer has
///   synced. An object that has changed or was deleted since the save first reaches handlers as it was saved.
///   With a transform, the saved value stays until the object changes, and lacks the other fields until then.
pub struct Compact<T> {
    metadata: LossyObjectMeta,
    packed: Packed,
    object: PhantomData<fn() -> T>,
}

impl<T: Object> Compact<T> {
    /// The commonly read fields of the metadata, without decoding.
    pub fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }

    /// Decodes the object. Each call does so again; keep the result if you read it more than once.
    ///
    /// # Panics
    ///
    /// If `T` rejects bytes that it accepted when the object was received.
    pub fn unpack(&self) -> T {
        decode_as(&self.packed.bytes(), self.packed.schema(), self.packed.resource())
            .expect("the object was validated when it was received")
    }

    /// Decodes only the fields of the [projection](informer_core::projection) `P`, for indexes and scans. It is fastest
    /// if the informer reads protobuf, and `P` is declared `without metadata`.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// use informer_tokio::{Compact, DynamicObject, Object, Resource, projection};
    ///
    /// #[derive(serde::Deserialize)]
    /// struct PodPhase {
    ///     status: Status,
    /// }
    /// #[derive(serde::Deserialize)]
    /// struct Status {
    ///     phase: String,
    /// }
    /// projection!(PodPhase, Resource::namespaced("", "v1", "pods", "Pod"), without metadata);
    ///
    /// let json = br#"{"metadata": {}, "status": {"phase": "Running"}}"#;
    /// let pod = Compact::<DynamicObject>::decode(json, &PodPhase::resource())?;
    /// assert_eq!(pod.read::<PodPhase>()?.status.phase, "Running");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - `P` is of another kind or version, or this object does not fit it.
    /// - `P` has a field that its built-in kind is not known to have. If the object has arrived as JSON, that is only a
    ///   warning, because the server may be newer than this library, unless a known name differs only in case and
    ///   underscores.
    ///   For a field that is newer than this library, use `InformerSpec::json_only`.
    /// - `T` is `MetadataOnly`, and `P` is declared for the whole kind.
    ///
    /// A projection's first 16 different errors are also logged, because an index cannot return it.
    pub fn read<P: Object>(&self) -> Result<P, DecodeError> {
        const { assert!(P::PROJECTION.is_some(), "declare the type that is read with projection!") };
        let reader = Reader::of::<P>();
        let checked = reader.check(&self.packed, T::is_metadata_only());
        let read = checked.and_then(|()| decode_as(&self.packed.bytes(), self.packed.schema(), &reader.resource));
        read.map_err(|error| reader.report(&self.metadata, &error))
    }

    fn pack(bytes: &[u8], schema: Option<Schema>, resource: &Resource) -> Result<Self, DecodeError> {
        // The `ObjectMeta` of `k8s-openapi` would build the `managedFields` as JSON trees, which is most of a decode.
        let builds_trees = schema.is_none() && type_name::<T::Meta>().starts_with("k8s_openapi::");
        let reduced = if builds_trees { with_empty_field_sets(bytes) } else { None };
        let checked = reduced.as_ref().map_or(bytes, String::as_bytes);

        // An object that does not fit `T` is quarantined now, as in any other cache, so that reads cannot fail.
        if !schema.is_some_and(|schema| schema.is_known_to_decode::<T>(checked)) {
            decode_as::<T>(checked, schema, resource)?;
        }
        let Header { metadata } = decode_as(checked, schema, resource)?;
        let owner = metadata.owner_references.first().map(|owner| owner.uid.as_str());
        Ok(Compact { packed: Packed::new(bytes, schema, resource, owner), metadata, object: PhantomData })
    }
}

fn decode_as<T: Object>(bytes: &[u8], schema: Option<Schema>, resource: &Resource) -> Result<T, DecodeError> {
    match schema {
        Some(schema) => T::decode_protobuf(bytes, schema, resource),
        None => T::decode(bytes, resource),
    }
}

fn as_dynamic(packed: &Packed) -> Option<DynamicObject> {
    decode_as(&packed.bytes(), packed.schema(), packed.resource()).ok()
}

/// Compares two objects in any encoding. It ignores `kind` and `apiVersion`, which a list omits.
fn have_same_fields(first: &Packed, second: &Packed) -> bool {
    let fields = |packed: &Packed| {
        let mut fields: Map<String, Value> = as_dynamic(packed)?.parse().ok()?;
        fields.remove("kind");
        fields.remove("apiVersion");
        Some(fields)
    };
    fields(first).is_some_and(|first| fields(second) == Some(first))
}

impl<T: Object> Object for Compact<T> {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = T::DYNAMIC;
    const PROTOBUF: bool = T::PROTOBUF;
    const PROJECTION: Option<Projection> = T::PROJECTION;

    fn resource() -> Resource {
        T::resource()
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        Compact::pack(json, None, resource)
    }

    fn is_metadata_only() -> bool {
        T::is_metadata_only()
    }

    fn protobuf_schema(resource: &Resource) -> Option<Schema> {
        T::protobuf_schema(resource)
    }

    fn decode_protobuf(bytes: &[u8], schema: Schema, resource: &Resource) -> Result<Self, DecodeError> {
        Compact::pack(bytes, Some(schema), resource)
    }

    fn kept_json(&self) -> Option<String> {
        as_dynamic(&self.packed)?.kept_json()
    }

    fn deserialize_contents<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
        T::deserialize_contents(deserializer)
    }

    fn is_same(&self, other: &Self) -> bool {
        // `read` also sees the fields that `T` lacks.
        self.unpack().is_same(&other.unpack())
            && (!can_lack_fields::<T>() || have_same_fields(&self.packed, &other.packed))
    }

    fn api_version_and_kind(&self) -> (String, String) {
        self.unpack().api_version_and_kind()
    }
}

/// Serializes the object as `T` does, without the fields that `T` lacks.
impl<T: Object + Serialize> Serialize for Compact<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.unpack().serialize(serializer)
    }
}

impl<'de, T: Object> Deserialize<'de> for Compact<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?.to_string();
        let resource = if T::DYNAMIC { Header::resource() } else { T::resource() };
        Compact::decode(json.as_bytes(), &resource).map_err(D::Error::custom)
    }
}

impl<T> Clone for Compact<T> {
    fn clone(&self) -> Self {
        Compact { metadata: self.metadata.clone(), packed: self.packed.clone(), object: PhantomData }
    }
}

impl<T> fmt::Debug for Compact<T> {
    /// Identity only: the object may be a Secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LossyObjectMeta { namespace, name, .. } = &self.metadata;
        f.debug_struct("Compact").field("namespace", namespace).field("name", name).finish_non_exhaustive()
    }
}

/// The metadata of an object of any kind.
#[derive(Deserialize)]
struct Header {
    #[serde(default)]
    metadata: LossyObjectMeta,
}

impl Object for Header {
    type Meta = LossyObjectMeta;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        Resource::cluster("", "", "", "")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

/// True if a `T` can lack some of the fields that a `Compact<T>` holds.
fn can_lack_fields<T: Object>() -> bool {
    // A projection can leave out some of the metadata too.
    let is_whole_metadata = T::is_metadata_only() && T::PROJECTION.is_none();
    !is_whole_metadata && TypeId::of::<T>() != TypeId::of::<DynamicObject>()
}
