//! Cached objects: the [`Object`] trait, and [`Obj<T>`], a shared handle to one version of an object.
//!
//! The [`Key`], [`Uid`] and [`Version`] come from the raw metadata that the server sent. They are stored next to the
//! value, so a transform cannot change them, and a type without a `metadata` field still has them.
//!
//! Defining a custom resource:
//!
//! ```
//! use informer_core::object::{Metadata, Object, Resource};
//!
//! #[derive(serde::Deserialize)]
//! struct Widget {
//!     metadata: Metadata,
//!     spec: WidgetSpec,
//! }
//!
//! #[derive(serde::Deserialize)]
//! struct WidgetSpec {
//!     size: u32,
//! }
//!
//! informer_core::impl_object!(Widget, Resource::namespaced("example.com", "v1", "widgets", "Widget"));
//!
//! let json = br#"{"metadata": {"name": "a", "namespace": "ns"}, "spec": {"size": 3}}"#;
//! let widget = Widget::decode(json, &Widget::resource()).unwrap();
//! assert_eq!(widget.spec.size, 3);
//! ```

mod condition;
mod content_hash;
mod dynamic;
pub(crate) mod field_set;
mod foreign;
mod from_value;
pub(crate) mod identity;
mod impl_object;
#[cfg(feature = "k8s-openapi")]
mod interop;
pub(crate) mod json;
mod json_path;
mod json_text;
mod meta;
mod metadata;
mod metadata_only;
pub(crate) mod misspelling;
pub(crate) mod no_metadata;
pub(crate) mod number;
mod owner;
mod presized;
pub(crate) mod projection;
pub(crate) mod protobuf;
pub(crate) mod resource;
mod string_map;
mod tail;
pub(crate) mod update_body;

pub use condition::{Condition, StatusCondition};
pub(crate) use content_hash::ContentHash;
pub use dynamic::DynamicObject;
pub use foreign::{Foreign, ForeignProtobuf};
pub(crate) use identity::same_incarnation;
pub use identity::{Key, KeyError, KeyRef, Uid, UidRef, Version, VersionRef};
pub(crate) use json::repair_utf8;
pub use meta::{Identity, LossyObjectMeta, Meta, OwnerRef, OwnerReference};
pub use metadata::{ManagedFields, Metadata};
pub use metadata_only::MetadataOnly;
pub use owner::{OwnerError, OwnersMut, controller_reference, set_controller_reference, set_owner_reference};
#[doc(hidden)]
pub use protobuf::Schema;
pub use resource::{ParseResourceError, Resource};
pub use string_map::StringMap;
pub use update_body::UpdateBody;

use crate::escape::{Escaped, shorten};
use alloc::string::{String, ToString};
use core::fmt;
use core::ops::Deref;
use serde::de::DeserializeOwned;
use serde::{Deserializer, Serialize, Serializer};
use tail::Tail;
use triomphe::ThinArc;

/// A type that an informer can cache.
///
/// The feature `k8s-openapi` implements it for the types of that crate. The feature `kube` implements it for every
/// `kube::Resource`, including those derived with `kube::CustomResource`. For your own type, use
/// [`impl_object!`](crate::impl_object), or [`projection!`](crate::projection) if it has some of the fields of another
/// type. Both macros have an example. [`DynamicObject`] holds the JSON of any kind.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `Object`, so its Kubernetes resource is unknown",
    note = "k8s-openapi's types implement it with the feature `k8s-openapi` of informer-core, informer-tokio or informer-blocking, \
            and kube's types, including those derived with `kube::CustomResource`, with the feature `kube`",
    note = "for your own struct with a field `metadata: Metadata`, add `impl_object!({Self}, Resource::namespaced(group, version, \
            plural, kind));`. `DynamicObject` holds any kind",
    note = "for a struct with some of the fields of a kind such as `Pod`, add `projection!({Self} of Pod);`",
    note = "for a type of another major version of kube or k8s-openapi, use `informer_kube::adapt_kube!` or `informer_of::<Foreign<{Self}>>(resource)`, \
            and name the resource in a projection: `projection!(Name, resource);`"
)]
pub trait Object: DeserializeOwned + Send + Sync + 'static {
    /// The type of the object's `metadata`: [`Metadata`], [`LossyObjectMeta`], or `k8s-openapi`'s `ObjectMeta`.
    type Meta: Meta;

    /// True for a type without a fixed [`resource`](Object::resource). The resource is then given when the informer is
    /// created.
    const DYNAMIC: bool = false;

    /// True if informers may request protobuf, which is faster and skips the fields that the type does not name. It is set
    /// for the types of `k8s-openapi` and `kube`, and for their [projections](crate::projection).
    ///
    /// JSON is still used without the feature `protobuf`, for custom resources, and if the type reads a field that this
    /// library does not know. Protobuf goes straight to `Deserialize`, so leave it unset if you override
    /// [`decode`](Object::decode).
    const PROTOBUF: bool = false;

    /// Set by [`projection!`](crate::projection).
    #[doc(hidden)]
    const PROJECTION: Option<projection::Projection> = None;

    /// The size of the decoded value, without what it points to. A wrapper around an `Arc` gives that of its contents.
    #[doc(hidden)]
    const VALUE_BYTES: usize = size_of::<Self>();

    /// The resource under which the server serves this type.
    ///
    /// # Panics
    ///
    /// If the type is [dynamic](Object::DYNAMIC).
    fn resource() -> Resource;

    /// The object's metadata, for selectors, predicates and mappers.
    fn metadata(&self) -> &Self::Meta;

    /// Builds the object from the JSON of one list item or watch event.
    ///
    /// # Errors
    ///
    /// If the JSON does not fit the type. The informer then quarantines this object and continues.
    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        let _ = resource; // only dynamic objects need the resource
        // Validating UTF-8 once for the whole input is cheaper than for each string.
        json::from_str(&repair_utf8(json))
    }

    /// True if the type reads only `metadata`, so that informers request nothing else. See [`MetadataOnly`].
    fn is_metadata_only() -> bool {
        false
    }

    /// The schema for [`decode_protobuf`](Object::decode_protobuf), or `None` if informers must request JSON.
    #[doc(hidden)]
    fn protobuf_schema(resource: &Resource) -> Option<Schema> {
        if Self::PROTOBUF { Schema::negotiate::<Self>(resource, Self::is_metadata_only()) } else { None }
    }

    /// Builds the object from protobuf, with the same result or error as from its JSON.
    #[doc(hidden)]
    fn decode_protobuf(bytes: &[u8], schema: Schema, resource: &Resource) -> Result<Self, DecodeError> {
        // The constant keeps the deserializer from being compiled for types that never use it.
        match if Self::PROTOBUF { schema.deserialize(bytes) } else { None } {
            Some(object) => Ok(object),
            None => Self::decode(schema.to_json(bytes)?.as_bytes(), resource),
        }
    }

    /// The JSON of a type that keeps what the server has sent, and need not be `Serialize`.
    #[doc(hidden)]
    fn kept_json(&self) -> Option<String> {
        None
    }

    /// Deserializes the type that has the fields, which for a wrapper is its contents.
    #[doc(hidden)]
    fn deserialize_contents<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
        Self::deserialize(deserializer).map(drop)
    }

    /// True if `other` is known to have the same content.
    ///
    /// Called when a list contains an object with the cached uid and version whose JSON may differ from what was cached. If it
    /// returns `false`, the default, the cached object is replaced and handlers receive an update.
    fn is_same(&self, other: &Self) -> bool {
        let _ = other;
        false
    }

    /// The `apiVersion` and `kind`, for references to this object. A [dynamic](Object::DYNAMIC) type should override it:
    /// its default is empty.
    fn api_version_and_kind(&self) -> (String, String) {
        let resource = (!Self::DYNAMIC).then(Self::resource);
        resource.map(|resource| (resource.api_version(), resource.kind.into_owned())).unwrap_or_default()
    }
}

/// An [`Object`], or an [`Obj`] handle to one. Helpers accept both.
pub trait AsObject {
    /// The object itself.
    fn as_object(&self) -> &impl Object;
}

impl<T: Object> AsObject for T {
    fn as_object(&self) -> &impl Object {
        self
    }
}

impl<T: Object> AsObject for Obj<T> {
    fn as_object(&self) -> &impl Object {
        self.value()
    }
}

/// Why an object could not be decoded. This library's messages name the field and what was expected, but not the value.
#[derive(Clone, PartialEq, Eq)]
pub struct DecodeError(String);

impl DecodeError {
    /// An error with the message `reason`, for your own `decode` or transform. It is logged as it is.
    pub fn new(reason: impl fmt::Display) -> Self {
        DecodeError(reason.to_string())
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(shorten(&self.0)))
    }
}

crate::debug_is_display!(DecodeError);

impl core::error::Error for DecodeError {}

impl From<serde_json::Error> for DecodeError {
    /// Converts the error, removing the values that it quotes. This allows `?` in your own `decode` or encoder.
    fn from(error: serde_json::Error) -> Self {
        DecodeError(crate::redact::describe_json_error(&error))
    }
}

/// A shared, immutable handle to one version of one object.
///
/// It is one pointer to one allocation that holds the value, key, uid and version. Cloning increments a reference
/// count. The `old` object of an update is the same allocation that was delivered before.
///
/// The key, uid and version borrow from the handle. Use [`KeyRef::to_key`] and the like to keep them longer.
///
/// ```
/// # mod informer_tokio { pub use informer_core::{object::Key, object::Obj, object as objects}; }
/// use informer_tokio::objects::{Uid, Version};
/// use informer_tokio::{Key, Obj};
///
/// let pod = Obj::new(Key::new("web", "a"), Uid::new("u-1"), Version::new("7"), "any value");
/// assert_eq!(pod.key().namespace(), "web");
/// assert_eq!(pod.len(), 9); // derefs to the value
/// assert!(Obj::ptr_eq(&pod, &pod.clone()));
///
/// let next = Obj::new(pod.key(), pod.uid(), Version::new("8"), "another value");
/// assert!(next.key() == pod.key() && pod.version().is_before(&next.version()));
/// ```
pub struct Obj<T>(ThinArc<T, u8>);

// Moving a handle does not move its object, so a future or stream that holds handles need not be pinned for them.
impl<T> Unpin for Obj<T> {}

impl<T> Obj<T> {
    /// Creates a handle, copying the key, uid and version. They are not checked against the value; [`Obj::of`] takes
    /// them from its metadata instead.
    ///
    /// # Panics
    ///
    /// If the key, or a uid that is not a UUID, is 4 GiB or longer.
    pub fn new(
        key: Key<impl AsRef<str>>,
        uid: Uid<impl AsRef<str>>,
        version: Version<impl AsRef<str>>,
        value: T,
    ) -> Self {
        Obj::made(0, "", key.as_ref(), uid.borrowed(), version.as_ref(), None, value)
    }

    /// Creates a handle from the parts of its identity. For `maker`, see [`maker`](Self::maker).
    pub(crate) fn made(
        maker: u8,
        namespace: &str,
        name: &str,
        uid: UidRef<'_>,
        version: &str,
        hash: Option<ContentHash>,
        value: T,
    ) -> Self {
        Obj(ThinArc::from_header_and_slice(value, &tail::write(maker, namespace, name, uid, version, hash, &[])))
    }

    /// Like [`made`](Self::made), with bytes that the library keeps beside the value.
    pub(crate) fn with_attachment(
        maker: u8,
        (namespace, name): (&str, &str),
        uid: UidRef<'_>,
        version: &str,
        hash: Option<ContentHash>,
        attachment: &[u8],
        value: T,
    ) -> Self {
        Obj(ThinArc::from_header_and_slice(value, &tail::write(maker, namespace, name, uid, version, hash, attachment)))
    }

    /// Empty unless the handle is from [`with_attachment`](Self::with_attachment).
    pub(crate) fn attachment(this: &Self) -> &[u8] {
        this.tail().attachment
    }

    /// Namespace and name.
    pub fn key(&self) -> KeyRef<'_> {
        self.tail().key()
    }

    /// The uid. An object that is deleted and recreated has the same key and a new uid.
    pub fn uid(&self) -> UidRef<'_> {
        self.tail().uid()
    }

    /// The `resourceVersion`, byte for byte.
    pub fn version(&self) -> VersionRef<'_> {
        self.tail().version()
    }

    /// The value; the same as dereferencing.
    pub fn value(&self) -> &T {
        &self.0.header.header
    }

    /// True if both handles share one object.
    pub fn ptr_eq(a: &Self, b: &Self) -> bool {
        a.0.ptr() == b.0.ptr()
    }

    /// The index of the thread that decoded the object; 0 for the driver's thread. Freeing memory is cheapest on that
    /// thread.
    pub fn maker(this: &Self) -> u8 {
        this.0.slice[0]
    }

    /// True if this is the only handle, so that dropping it drops the object.
    pub fn is_last(this: &Self) -> bool {
        ThinArc::strong_count(&this.0) == 1
    }

    /// The hash of the JSON that it was decoded from, if that is known.
    pub(crate) fn content_hash(this: &Self) -> Option<ContentHash> {
        tail::content_hash(&this.0.slice)
    }

    /// The key as bytes, which skips UTF-8 validation when comparing or hashing.
    #[inline]
    pub(crate) fn key_bytes(this: &Self) -> &[u8] {
        this.tail().key
    }

    /// True if the object is in `namespace`, or is cluster-scoped and `namespace` is empty.
    #[inline]
    pub(crate) fn is_in(this: &Self, namespace: &str) -> bool {
        let key = this.tail().key;
        let namespace = namespace.as_bytes();
        match key.strip_prefix(namespace) {
            Some(_) if namespace.is_empty() => !key.contains(&b'/'),
            Some(rest) => rest.first() == Some(&b'/'),
            None => false,
        }
    }

    /// True if it has this uid and version.
    pub(crate) fn is_at(this: &Self, uid: &str, version: &str) -> bool {
        this.tail().version == version.as_bytes() && this.uid() == *uid
    }

    /// True if both have the same uid and the same non-empty version.
    pub(crate) fn is_unchanged(this: &Self, other: &Self) -> bool {
        let version = this.tail().version;
        !version.is_empty() && version == other.tail().version && this.uid() == other.uid()
    }

    #[inline]
    fn tail(&self) -> Tail<'_> {
        Tail::read(&self.0.slice)
    }
}

/// Serializes the value, so that a cached object can be sent to the server or written to a file.
impl<T: Serialize> Serialize for Obj<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<T> Clone for Obj<T> {
    fn clone(&self) -> Self {
        Obj(self.0.clone())
    }
}

impl<T> Deref for Obj<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value()
    }
}

impl<T> fmt::Debug for Obj<T> {
    /// Prints only the identity, because the value may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}@{:?}", self.key(), self.version())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn optional_handle_is_one_pointer() {
        assert_eq!(size_of::<Option<Obj<[u64; 9]>>>(), size_of::<usize>());
    }

    #[test]
    fn an_object_is_in_its_namespace_and_in_no_other() {
        let object =
            |namespace: &str, name: &str| Obj::new(Key::new(namespace, name), Uid::new("u"), Version::new("1"), ());
        let namespaces = ["", "web", "we", "web-1", "a"];
        for of in namespaces {
            for asked in namespaces {
                let object = object(of, "a");
                assert_eq!(Obj::is_in(&object, asked), object.key().namespace() == asked, "{object:?} in {asked:?}");
            }
        }
    }

    #[test]
    fn handle_returns_the_identity_it_was_created_with() {
        for (uid, maker) in [("0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968", 0), ("u-1", 7), ("", 255)] {
            let object = Obj::made(maker, "web", "a", UidRef::of(uid), "12", None, [3, 4]);
            let again = Obj::new(object.key(), object.uid(), object.version(), 5_u8);
            assert_eq!((again.key(), again.uid(), again.version()), (object.key(), object.uid(), object.version()));
            assert_eq!((Obj::maker(&object), Obj::maker(&again), object.uid().to_string().as_str()), (maker, 0, uid));
            assert!(
                Obj::is_at(&object, uid, "12") && !Obj::is_at(&object, uid, "1") && !Obj::is_at(&object, "x", "12")
            );
            let other = object.clone();
            assert!(!Obj::is_last(&object) && Obj::ptr_eq(&object, &other) && *other == [3, 4]);
            drop(other);
            assert!(Obj::is_last(&object));
        }
    }
}
