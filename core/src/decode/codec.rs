//! Converts the JSON of an object to the value that the cache stores.

use crate::object::{DecodeError, Object, Resource, repair_utf8};
use alloc::borrow::Cow;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

type Build<T> = dyn Fn(&[u8], &Resource) -> Result<T, DecodeError> + Send + Sync;

/// How the JSON of one resource becomes what the cache stores: decoding and a transform.
///
/// ```
/// use informer_core::decode::Codec;
/// use informer_core::{DynamicObject, Object, ObjectMeta, Resource};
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
}

impl<T> Clone for Codec<T> {
    fn clone(&self) -> Self {
        Codec { resource: self.resource.clone(), build: self.build.clone(), same: self.same }
    }
}

impl<T: Object> Codec<T> {
    /// Decodes items of `resource` with [`Object::decode`].
    pub fn new(resource: Resource) -> Self {
        // A type that overrides `decode` may not repair invalid UTF-8 itself.
        let build = |json: &[u8], resource: &Resource| {
            T::decode(json, resource).or_else(|error| match repair_utf8(json) {
                Cow::Owned(repaired) => T::decode(repaired.as_bytes(), resource),
                Cow::Borrowed(_) => Err(error),
            })
        };
        Codec { resource, build: Arc::new(build), same: T::is_same }
    }
}

impl<T: 'static> Codec<T> {
    /// Rewrites each object's JSON before it is decoded. An error quarantines the object.
    #[doc(hidden)]
    pub fn map_json(self, rewrite: impl Fn(&[u8]) -> Result<Vec<u8>, DecodeError> + Send + Sync + 'static) -> Self {
        let build = self.build;
        Codec { build: Arc::new(move |json: &[u8], resource: &Resource| build(&rewrite(json)?, resource)), ..self }
    }

    /// Adds a transform: it runs once for each object that the server sends, before anyone sees the object, and never
    /// on a resync or for a deletion that was missed (B087). It may change the type. Identity and version stand
    /// beside the value, out of its reach.
    ///
    /// An error quarantines the one object (B088).
    pub fn map<U>(self, transform: impl Fn(T) -> Result<U, DecodeError> + Send + Sync + 'static) -> Codec<U> {
        let build = self.build;
        Codec {
            resource: self.resource,
            build: Arc::new(move |json: &[u8], resource: &Resource| transform(build(json, resource)?)),
            // What a transform makes need not be comparable.
            same: |_, _| false,
        }
    }
}

impl<T> Codec<T> {
    /// The resource whose items this decodes.
    pub fn resource(&self) -> &Resource {
        &self.resource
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
    /// If the JSON does not fit the type, or the transform refuses it.
    pub fn build(&self, json: &[u8]) -> Result<T, DecodeError> {
        (self.build)(json, &self.resource)
    }
}

impl<T> fmt::Debug for Codec<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "codec of {}", self.resource)
    }
}
