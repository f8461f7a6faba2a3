//! Converts an encoded object to the value that the cache stores.

use super::filter::Filter;
use super::managed_fields::{strip_json, strip_protobuf};
use super::parent::{Misfits, Probe, approximate_json, decode_with, is_unrelated};
use crate::object::projection::Projection;
use crate::object::{DecodeError, Meta, Obj, Object, Resource, Schema, repair_utf8};
use crate::redact::secrets::values_to_keep;
use crate::wire::Accept;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

/// The bytes are protobuf if there is a schema, and JSON otherwise.
type Build<T> = dyn Fn(&[u8], Option<Schema>, &Resource) -> Result<T, DecodeError> + Send + Sync;

/// Returns the JSON of a cached value, if it has a certain type, and that type keeps its JSON.
pub type JsonOf = fn(&dyn Any) -> Option<String>;

/// True if a cached value has a certain type, and shows that its object is being deleted.
pub type IsTerminating = fn(&dyn Any) -> bool;

/// Turns the objects of one resource into cached values, by decoding and an optional transform.
///
/// ```
/// use informer_core::decode::Codec;
/// use informer_core::{DynamicObject, Object, LossyObjectMeta, Resource};
///
/// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
/// // Keep the length of the JSON only: the cache then holds a number per object.
/// let codec = Codec::<DynamicObject>::new(widgets).map(|widget| Ok(widget.json().len()));
/// assert_eq!(codec.build(br#"{"metadata":{}}"#).unwrap(), 15);
/// ```
pub struct Codec<T> {
    resource: Resource,
    build: Arc<Build<T>>,
    pub(super) same: fn(&T, &T) -> bool,
    pub(super) filter: Option<Filter>,
    options: Options,
}

#[derive(Clone, Copy)]
struct Options {
    /// Present if protobuf is accepted.
    schema: Option<Schema>,
    metadata_only: bool,
    projection: Option<Projection>,
    rewrites_json: bool,
    /// See [`value_bytes`].
    value_bytes: usize,
    keep_managed_fields: bool,
    /// Present if the objects are the parents of a `Reconciler`.
    parent_probe: Option<Probe>,
    /// See [`keep_secret_values`].
    keeps_secret_values: bool,
    /// See [`index_undecodable`].
    approximation_probe: Option<Probe>,
    /// For the decoded type, which a transform usually returns too.
    json_of: JsonOf,
    is_terminating: IsTerminating,
}

impl Options {
    fn fitted(&self, bytes: &[u8], is_protobuf: bool) -> Option<String> {
        let probe = self.approximation_probe?;
        let converted = match self.schema {
            Some(schema) if is_protobuf => Some(schema.to_json(bytes).ok()?),
            Some(_) | None => None,
        };
        let json = converted.as_ref().map_or(bytes, String::as_bytes);
        if is_unrelated(json, probe) { None } else { approximate_json(json, probe).map(|(json, _)| json) }
    }

    fn secret_values(&self, bytes: &[u8], is_protobuf: bool) -> Vec<u8> {
        match self.schema {
            _ if !self.keeps_secret_values => Vec::new(),
            Some(schema) if is_protobuf => values_to_keep(schema.to_json(bytes).unwrap_or_default().as_bytes()),
            Some(_) | None => values_to_keep(bytes),
        }
    }
}

impl<T> Clone for Codec<T> {
    fn clone(&self) -> Self {
        Codec { resource: self.resource.clone(), build: self.build.clone(), filter: self.filter.clone(), ..*self }
    }
}

impl<T: Object> Codec<T> {
    /// Decodes items of `resource` with [`Object::decode`].
    pub fn new(resource: Resource) -> Self {
        let build = |bytes: &[u8], schema, resource: &Resource| {
            if let Some(schema) = schema {
                return T::decode_protobuf(bytes, schema, resource);
            }
            // A type that overrides `decode` may not repair invalid UTF-8 itself.
            T::decode(bytes, resource).or_else(|error| match repair_utf8(bytes) {
                Cow::Owned(repaired) => T::decode(repaired.as_bytes(), resource),
                Cow::Borrowed(_) => Err(error),
            })
        };
        let options = Options {
            schema: T::protobuf_schema(&resource),
            metadata_only: T::is_metadata_only(),
            projection: T::PROJECTION,
            rewrites_json: false,
            value_bytes: T::VALUE_BYTES,
            keep_managed_fields: true,
            parent_probe: None,
            keeps_secret_values: false,
            approximation_probe: None,
            json_of: |value| value.downcast_ref::<T>()?.kept_json(),
            is_terminating: |value| value.downcast_ref::<T>().is_some_and(|it| it.metadata().shows_termination()),
        };
        Codec { resource, build: Arc::new(build), same: T::is_same, filter: None, options }
    }
}

impl<T: 'static> Codec<T> {
    /// Rewrites each object's JSON before it is decoded. An error quarantines the object. It turns protobuf off, because
    /// `rewrite` may read any field.
    #[doc(hidden)]
    pub fn map_json(self, rewrite: impl Fn(&[u8]) -> Result<Vec<u8>, DecodeError> + Send + Sync + 'static) -> Self {
        let build = self.build;
        let build = move |json: &[u8], _, resource: &Resource| build(&rewrite(json)?, None, resource);
        let options = Options { rewrites_json: true, ..self.options };
        Codec { build: Arc::new(build), options, ..self }.json_only()
    }

    /// Adds a transform, which may change the value's type. It runs once on each object that is decoded, before the
    /// object is cached, and not on a resync or a missed deletion. It cannot change the key, uid or version, which are
    /// stored separately.
    ///
    /// An error quarantines only that object.
    pub fn map<U>(self, transform: impl Fn(T) -> Result<U, DecodeError> + Send + Sync + 'static) -> Codec<U> {
        let build = self.build;
        Codec {
            resource: self.resource,
            build: Arc::new(move |bytes: &[u8], schema, resource: &Resource| {
                transform(build(bytes, schema, resource)?)
            }),
            // A transform's result need not be comparable.
            same: |_, _| false,
            filter: self.filter,
            // A transform's saved result can hold what the server does not, so it must not be decoded again.
            options: Options { value_bytes: size_of::<U>(), ..self.options },
        }
    }
}

impl<T> Codec<T> {
    /// The resource whose items this decodes.
    pub fn resource(&self) -> &Resource {
        &self.resource
    }

    /// The representations that this codec can decode, for [`InformerConfig::accept`](crate::informer::InformerConfig::accept).
    pub fn accept(&self) -> Accept {
        Accept { protobuf: self.options.schema.is_some(), metadata_only: self.options.metadata_only }
    }

    /// Turns protobuf off.
    #[must_use]
    pub fn json_only(mut self) -> Self {
        self.options.schema = None;
        self
    }

    /// Removes `metadata.managedFields` from each object before it is decoded.
    #[must_use]
    pub fn without_managed_fields(mut self) -> Self {
        self.options.keep_managed_fields = false;
        self
    }

    /// False after [`without_managed_fields`](Self::without_managed_fields).
    #[doc(hidden)]
    pub fn keeps_managed_fields(&self) -> bool {
        self.options.keep_managed_fields
    }

    /// This codec with `kind` as the kind of its resource; `None` if the resource has a kind.
    pub(super) fn with_default_kind(&self, kind: &str) -> Option<Self> {
        let mut codec = self.resource.kind.is_empty().then(|| self.clone())?;
        codec.resource.kind.to_mut().push_str(kind);
        Some(codec)
    }

    /// Builds one value.
    ///
    /// # Errors
    ///
    /// If the JSON does not fit the type, or the transform rejects it.
    pub fn build(&self, json: &[u8]) -> Result<T, DecodeError> {
        match self.options.parent_probe {
            Some(probe) => decode_with(json, probe, Misfits::Reject, &|json| self.build_exactly(json)),
            None => self.build_exactly(json),
        }
    }

    fn build_exactly(&self, json: &[u8]) -> Result<T, DecodeError> {
        let stripped = if self.options.keep_managed_fields { None } else { strip_json(json) };
        (self.build)(stripped.as_deref().unwrap_or(json), None, &self.resource)
    }

    /// What an item's [`Obj`] keeps for [`secret_values`].
    pub(super) fn secret_values(&self, bytes: &[u8], is_protobuf: bool) -> Vec<u8> {
        self.options.secret_values(bytes, is_protobuf)
    }

    /// True after [`index_undecodable`].
    pub(super) fn approximates(&self) -> bool {
        self.options.approximation_probe.is_some()
    }

    /// Builds a value from as much of an undecodable item as fits the type.
    pub(super) fn approximate(&self, bytes: &[u8], is_protobuf: bool) -> Option<T> {
        self.build_exactly(self.options.fitted(bytes, is_protobuf)?.as_bytes()).ok()
    }

    pub(crate) fn build_protobuf(&self, bytes: &[u8]) -> Result<T, DecodeError> {
        if self.options.schema.is_none() {
            return Err(DecodeError::new(
                "the codec does not read protobuf; InformerConfig::accept is from another codec",
            ));
        }
        let stripped = if self.options.keep_managed_fields { None } else { strip_protobuf(bytes) };
        (self.build)(stripped.as_deref().unwrap_or(bytes), self.options.schema, &self.resource)
    }
}

/// Makes `codec` read the status in JSON as `decode_parent` does. `probe` is that of `T`.
pub fn decode_as_parents<T>(codec: &mut Codec<T>, probe: Probe) {
    codec.options.parent_probe = Some(probe);
}

/// Makes a decode job note the index values of each undecodable object, as far as it fits `T`. `probe` is that of `T`.
pub fn index_undecodable<T>(codec: &mut Codec<T>, probe: Probe) {
    codec.options.approximation_probe = Some(probe);
}

/// The function that returns the JSON of the values that `codec` builds.
pub fn json_of<T>(codec: &Codec<T>) -> JsonOf {
    codec.options.json_of
}

/// The function that finds the deletion timestamp in the values that `codec` builds.
pub fn is_terminating_of<T>(codec: &Codec<T>) -> IsTerminating {
    codec.options.is_terminating
}

/// If `codec` decodes Secrets, makes each object keep its [`secret_values`]. A user's type has no way to show them.
pub fn keep_secret_values<T>(codec: &mut Codec<T>) {
    codec.options.keeps_secret_values = codec.resource.group.is_empty() && codec.resource.plural == "secrets";
}

/// The JSON of a Secret with the values of `object`, to keep them out of messages. See [`keep_secret_values`].
pub fn secret_values<T>(object: &Obj<T>) -> Option<&[u8]> {
    Some(Obj::attachment(object)).filter(|json| !json.is_empty())
}

/// The projection that `codec` decodes, before any transform.
pub fn projection_of<T>(codec: &Codec<T>) -> Option<Projection> {
    codec.options.projection
}

/// True if `codec` edits each object's JSON, so that its type may read fields that the kind lacks.
pub fn rewrites_json<T>(codec: &Codec<T>) -> bool {
    codec.options.rewrites_json
}

/// The size of the struct that `codec` builds, which hints at how much memory an object takes.
pub fn value_bytes<T>(codec: &Codec<T>) -> usize {
    codec.options.value_bytes
}

/// The filter that a decode job applies before it builds an object with `codec`.
pub fn filter_mut<T>(codec: &mut Codec<T>) -> &mut Option<Filter> {
    &mut codec.filter
}

impl<T> fmt::Debug for Codec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "codec of {}", self.resource)
    }
}
