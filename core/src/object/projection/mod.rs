//! [`projection!`](crate::projection): declares that a struct has some of the fields of a kind.

pub(crate) mod inspect;
mod required;

use super::protobuf::FieldReport;
use super::{Object, Resource, Schema};
use core::any::type_name;
use core::ops::Deref;
use inspect::Inspector;

/// Implements [`Object`](crate::Object) for a struct that has only some of the fields of a built-in or custom kind.
///
/// The struct inherits the kind's group, version, names and scope, and whether it is read as protobuf. An informer skips
/// the other fields, which saves most of its memory and CPU time.
///
/// With the feature `protobuf`, the fields of a built-in kind are known:
///
/// - A required number, boolean, string, list or map that the server omits is read as zero, false or empty, as in Go.
///   That takes further passes over the object, which `#[serde(default)]` avoids.
/// - The request for an informer fails if a name differs from a known one only in case and underscores, or if the struct
///   requires a Go pointer or timestamp that is known to be often unset. Other unknown fields get a warning, because
///   the server may be newer than this library.
///
/// That check does not cover custom kinds, the values of strings, untagged enums, or structs with `flatten`. It passes
/// errors to your deserializers on purpose, so they must not panic on an error.
///
/// A `null` that a field rejects counts as absent. With the feature `protobuf`, it counts as empty for a list or map of
/// a built-in kind; without that feature, such a field needs `#[serde(default)]`. The fields `apiVersion` and `kind`
/// are always set. In a struct with `flatten`, or a tagged or untagged enum, the other nulls then count as absent too,
/// except inside a member that is read as a `serde_json::Value`, or flattens one. About 15 such members are found in
/// one struct, and 50 in one object. Each such struct or enum costs another pass over the object, which can have 2,000
/// of them.
///
/// | Form | The struct's field `metadata` |
/// |---|---|
/// | `projection!(PodPhase of Pod)` | A [`LossyObjectMeta`](crate::LossyObjectMeta) |
/// | `projection!(PodPhase of Pod, Metadata)` | The named type. A parent's `managedFields` save a controller requests. |
/// | `projection!(PodPhase of Pod, without metadata)` | None. An [`Obj`](crate::Obj) still has the key, uid and version. |
///
/// ```
/// # use informer_core::{LossyObjectMeta, Metadata, Object, Resource, impl_object, projection};
/// # #[derive(serde::Deserialize)]
/// # struct Pod { metadata: Metadata }
/// # impl_object!(Pod, Resource::namespaced("", "v1", "pods", "Pod"));
/// #[derive(serde::Deserialize)]
/// struct PodPhase {
///     metadata: LossyObjectMeta,
///     status: Status,
/// }
///
/// #[derive(serde::Deserialize)]
/// struct Status {
///     phase: String,
/// }
///
/// projection!(PodPhase of Pod);
///
/// let json = br#"{"metadata": {"name": "a"}, "spec": {}, "status": {"phase": "Running"}}"#;
/// assert_eq!(PodPhase::decode(json, &PodPhase::resource())?.status.phase, "Running");
/// # Ok::<(), informer_core::object::DecodeError>(())
/// ```
///
/// # Without the kind's type
///
/// Each form also takes a [`Resource`](crate::Resource) in place of `of Pod`, so a program needs no `k8s-openapi`, or can use
/// any version of it. **Turn on the feature `protobuf`.** Without it, informers read JSON, and no field names are checked.
///
/// ```
/// # use informer_core::{Object, Resource, projection};
/// const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
///
/// #[derive(serde::Deserialize)]
/// struct PodKey {}
/// projection!(PodKey, PODS, without metadata);
///
/// assert_eq!(PodKey::resource(), PODS);
/// ```
///
/// # Writes
///
/// An update keeps the fields that the projection lacks. An apply or a patch could erase them, so the client refuses a
/// projection as their body. It also refuses JSON in an update through its `Api`. Pass changed fields to `merge_patch` as JSON.
/// **That replaces each list that it names.** To change one item, such as a container, use `strategic_merge_patch` on a
/// built-in kind, or `json_patch`.
///
/// A reconciler's `apply_child` refuses a projection too, so pass it the whole child. `Controller::manages` does not
/// compile with the informer of a projection: use `manages_kind`, which caches whole objects.
///
/// # Without metadata
///
/// Metadata is most of a small projection. Without it, the selectors and the filter of an `InformerSpec` still work. Code that
/// reads cached metadata, such as a label index, `Lister::matching` or a controller, fails in `cargo build`:
///
/// ```compile_fail,E0080
/// # use informer_core::{Metadata, Object, Resource, impl_object, object::Meta, projection};
/// # #[derive(serde::Deserialize)]
/// # struct Pod { metadata: Metadata }
/// # impl_object!(Pod, Resource::namespaced("", "v1", "pods", "Pod"));
/// #[derive(serde::Deserialize)]
/// struct PodKey {}
/// projection!(PodKey of Pod, without metadata);
///
/// PodKey {}.metadata().label("app");
/// ```
#[macro_export]
macro_rules! projection {
    ($projection:ident of $kind:ty $(,)?) => {
        $crate::projection!($projection of $kind, $crate::LossyObjectMeta);
    };
    ($projection:ident of $kind:ty, without metadata $(,)?) => {
        $crate::projection!(@implement $projection, [of $kind], without metadata);
    };
    ($projection:ident of $kind:ty, $metadata:ty $(,)?) => {
        $crate::projection!(@implement $projection, [of $kind], $metadata);
    };
    ($projection:ident, $resource:expr $(,)?) => {
        $crate::projection!($projection, $resource, $crate::LossyObjectMeta);
    };
    ($projection:ident, $resource:expr, without metadata $(,)?) => {
        $crate::projection!(@implement $projection, [resource $resource], without metadata);
    };
    ($projection:ident, $resource:expr, $metadata:ty $(,)?) => {
        $crate::projection!(@implement $projection, [resource $resource], $metadata);
    };
    (@implement $projection:ident, $kind:tt, without metadata) => {
        impl $crate::Object for $projection {
            type Meta = $crate::__private::projection::NoMetadata<Self>;

            $crate::projection!(@kind $kind);
            $crate::projection!(@decode);

            fn metadata(&self) -> &Self::Meta {
                &$crate::__private::projection::NoMetadata(::core::marker::PhantomData)
            }
        }
    };
    (@implement $projection:ident, $kind:tt, $metadata:ty) => {
        impl $crate::Object for $projection {
            type Meta = $metadata;

            $crate::projection!(@kind $kind);
            $crate::projection!(@decode);

            fn metadata(&self) -> &$metadata {
                let _ = &$crate::__private::projection::AddTheFieldMetadataOrDeclareWithoutMetadata(self).metadata;
                &self.metadata
            }
        }
    };
    (@kind [of $kind:ty]) => {
        const PROTOBUF: bool = <$kind as $crate::Object>::PROTOBUF;

        fn resource() -> $crate::Resource {
            const { ::core::assert!(!<$kind as $crate::Object>::DYNAMIC, "a projection needs a kind with a fixed resource") };
            <$kind as $crate::Object>::resource()
        }

        fn is_metadata_only() -> bool {
            <$kind as $crate::Object>::is_metadata_only()
        }
    };
    (@kind [resource $resource:expr]) => {
        const PROTOBUF: bool = true;

        fn resource() -> $crate::Resource {
            $resource
        }
    };
    (@decode) => {
        const PROJECTION: ::core::option::Option<$crate::__private::projection::Projection> =
            ::core::option::Option::Some($crate::__private::projection::Projection::of::<Self>());

        fn decode(json: &[u8], resource: &$crate::Resource) -> ::core::result::Result<Self, $crate::object::DecodeError> {
            $crate::__private::projection::decode(json, resource)
        }

        fn protobuf_schema(resource: &$crate::Resource) -> ::core::option::Option<$crate::object::Schema> {
            $crate::__private::projection::protobuf_schema::<Self>(resource)
        }

        fn decode_protobuf(
            bytes: &[u8],
            schema: $crate::object::Schema,
            resource: &$crate::Resource,
        ) -> ::core::result::Result<Self, $crate::object::DecodeError> {
            $crate::__private::projection::decode_protobuf(bytes, schema, resource)
        }
    };
}

/// Describes a projection to code that is not generic.
#[derive(Clone, Copy, Debug)]
pub struct Projection {
    name: fn() -> &'static str,
    inspector: Inspector,
}

impl Projection {
    /// Describes `T`.
    pub const fn of<T: Object>() -> Self {
        Projection { name: type_name::<T>, inspector: Inspector::of::<T>() }
    }

    /// The name of the type, with its module path.
    pub fn name(self) -> &'static str {
        (self.name)()
    }

    /// Compares the type's fields with those of `resource`. The report is empty if that has no protobuf schema.
    pub fn check_fields(self, resource: &Resource) -> FieldReport {
        Schema::negotiable(resource, false).map(|schema| schema.check_fields(self.inspector)).unwrap_or_default()
    }
}

/// Implements [`Object::protobuf_schema`].
pub fn protobuf_schema<T: Object>(resource: &Resource) -> Option<Schema> {
    if T::PROTOBUF { Schema::negotiate_projection(Inspector::of::<T>(), resource, T::is_metadata_only()) } else { None }
}

/// Puts the fix into the compiler's error about a missing field `metadata`. A macro cannot test for a field.
pub struct AddTheFieldMetadataOrDeclareWithoutMetadata<'a, T>(pub &'a T);

impl<T> Deref for AddTheFieldMetadataOrDeclareWithoutMetadata<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0
    }
}
