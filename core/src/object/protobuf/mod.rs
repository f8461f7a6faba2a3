//! Decodes the protobuf form of built-in kinds into serde types that were written for JSON.
//!
//! ```text
//! bytes ─► reader (fields) ─► node (JSON values, by the generated tables) ─► de (serde) ─► T
//! ```

mod coverage;
mod de;
mod node;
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

pub use coverage::UnknownField;

use super::{DecodeError, Object, Resource};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use coverage::Coverage;
use de::Value;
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
        let schema =
            if metadata_only { Schema::metadata() } else { Schema::find(&resource.api_version(), &resource.kind) };
        schema.filter(|Schema(kind)| kind.negotiable && coverage_of::<T>(kind).is_complete)
    }

    /// Decodes one object. After `None`, decode [`to_json`](Self::to_json) instead, which succeeds or explains the error.
    pub fn deserialize<T: DeserializeOwned>(self, bytes: &[u8]) -> Option<T> {
        T::deserialize(Value { node: &Node::Root(self.0, bytes), findings: None }).ok()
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
        let value = Value { node: &Node::Root(self.0, bytes), findings: None };
        match serde_path_to_error::deserialize::<_, serde_json::Value>(value) {
            Ok(json) => Ok(json.to_string()),
            Err(error) => Err(DecodeError::new(error.to_string().escape_debug())),
        }
    }
}

/// The fields that `T` reads and the schema of `resource` lacks.
pub(super) fn unknown_fields<T: DeserializeOwned>(resource: &Resource) -> Vec<UnknownField> {
    let schema = Schema::find(&resource.api_version(), &resource.kind).filter(|Schema(kind)| kind.negotiable);
    schema.map(|Schema(kind)| coverage_of::<T>(kind).unknown).unwrap_or_default()
}

fn coverage_of<T: DeserializeOwned>(kind: &'static Kind) -> Coverage {
    coverage::check(kind, |value| drop(T::deserialize(value)))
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
