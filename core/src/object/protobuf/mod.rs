//! Decodes the protobuf form of built-in kinds into serde types that were written for JSON.
//!
//! ```text
//! bytes ─► reader (fields) ─► node (JSON values, by the generated tables) ─► de (serde) ─► T
//! ```

mod coverage;
mod de;
mod fields;
mod node;
mod omitted;
pub(crate) mod pointer;
pub(crate) mod reader;
mod schema;
#[cfg(feature = "protobuf")]
#[rustfmt::skip]
mod tables;
#[cfg(not(feature = "protobuf"))]
mod tables {
    pub(super) static KINDS: &[super::Kind] = &[];
}
mod timestamp;
mod validate;

pub use fields::{FieldReport, UnknownField};

use super::projection::inspect::Inspector;
use super::{DecodeError, Object, Resource};
use alloc::string::{String, ToString};
use core::fmt;
use core::hash::{Hash, Hasher};
use de::{Mode, Nulls, Value};
use node::Node;
use schema::Kind;
use serde::de::DeserializeOwned;

/// The API version of `Status` and [`PARTIAL_KIND`].
pub(crate) const META_VERSION: &str = "meta.k8s.io/v1";
/// The kind of an object that the server has reduced to its metadata.
pub(crate) const PARTIAL_KIND: &str = "PartialObjectMetadata";

/// The protobuf schema of one kind.
#[derive(Clone, Copy)]
pub struct Schema(&'static Kind);

impl Schema {
    /// The schema of a built-in kind. Always `None` without the feature `protobuf`.
    pub fn find(api_version: &str, kind: &str) -> Option<Self> {
        let index = tables::KINDS.binary_search_by_key(&(api_version, kind), |kind| (kind.api_version, kind.name));
        Some(Schema(&tables::KINDS[index.ok()?]))
    }

    /// A schema that reads only the metadata of any object.
    pub(crate) fn metadata() -> Option<Self> {
        Schema::find(META_VERSION, PARTIAL_KIND)
    }

    /// The schema with which an informer can decode `T` without losing a field.
    pub(super) fn negotiate<T: DeserializeOwned>(resource: &Resource, metadata_only: bool) -> Option<Self> {
        let schema = Schema::negotiable(resource, metadata_only)?;
        coverage::is_complete(schema.0, |value| drop(T::deserialize(value))).then_some(schema)
    }

    /// Like [`negotiate`](Self::negotiate), for a projection.
    pub(super) fn negotiate_projection(inspector: Inspector, resource: &Resource, metadata_only: bool) -> Option<Self> {
        Schema::negotiable(resource, metadata_only).filter(|schema| schema.check_fields(inspector).allows_protobuf())
    }

    /// The schema of a resource whose fields are the same in all releases of the tables.
    pub(super) fn negotiable(resource: &Resource, metadata_only: bool) -> Option<Self> {
        let schema =
            if metadata_only { Schema::metadata() } else { Schema::find(&resource.api_version(), &resource.kind) };
        schema.filter(|Schema(kind)| kind.negotiable)
    }

    pub(super) fn check_fields(self, inspector: Inspector) -> FieldReport {
        FieldReport::new(self.0, inspector)
    }

    /// Gives a field that the server has omitted its zero value. Returns true if that has changed `object`.
    pub(crate) fn add_zero_value(self, inspector: Inspector, object: &mut serde_json::Value, pointer: &str) -> bool {
        omitted::add_zero_value(self.0.message, inspector, object, pointer)
    }

    /// Decodes one object. After `None`, decode [`to_json`](Self::to_json) instead, which succeeds or explains the error.
    pub fn deserialize<T: DeserializeOwned>(self, bytes: &[u8]) -> Option<T> {
        T::deserialize(Value { node: &Node::Root(self.0, bytes), mode: &Mode::Plain }).ok()
    }

    /// Like [`deserialize`](Self::deserialize), but a `null` that its field rejects counts as absent.
    pub(crate) fn deserialize_projection<T: DeserializeOwned>(self, bytes: &[u8]) -> Option<T> {
        let mode = Mode::Projection(Nulls::default());
        // Each further attempt skips one more of the type's fields.
        loop {
            let object = T::deserialize(Value { node: &Node::Root(self.0, bytes), mode: &mode }).ok();
            match mode.take_retry() {
                None => return object,
                Some(de::Retry::ThroughJson) => return None,
                Some(de::Retry::WithoutNull) => {}
            }
        }
    }

    /// True if `T` is certain to decode these bytes. It is much cheaper than decoding, but knows only common cases.
    pub fn is_known_to_decode<T: Object>(self, bytes: &[u8]) -> bool {
        validate::is_known_to_decode::<T>(self.0, bytes)
    }

    /// Converts one object to JSON.
    ///
    /// # Errors
    ///
    /// If the bytes are malformed. The message starts with the path of the field.
    pub fn to_json(self, bytes: &[u8]) -> Result<String, DecodeError> {
        let value = Value { node: &Node::Root(self.0, bytes), mode: &Mode::Plain };
        match serde_path_to_error::deserialize::<_, serde_json::Value>(value) {
            Ok(json) => Ok(json.to_string()),
            Err(error) => Err(DecodeError::new(error.to_string().escape_debug())),
        }
    }
}

impl PartialEq for Schema {
    fn eq(&self, other: &Self) -> bool {
        core::ptr::eq(self.0, other.0)
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "protobuf schema of {} {}", self.0.api_version, self.0.name)
    }
}

impl Hash for Schema {
    fn hash<H: Hasher>(&self, state: &mut H) {
        core::ptr::hash(self.0, state);
    }
}
