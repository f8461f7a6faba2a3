//! [`projection!`](crate::projection): declares that a struct has some of the fields of a kind.

use super::protobuf::{UnknownField, unknown_fields};
use super::{Object, Resource};
use alloc::vec::Vec;
use core::any::type_name;

/// Implements [`Object`](crate::Object) for a struct that has only some of the fields of a built-in or custom kind.
///
/// The struct inherits the kind's group, version, names and scope, and whether it is read as protobuf. An informer skips
/// the other fields, which saves most of its memory and CPU time. It warns about a field that a built-in kind lacks.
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
/// # Writes
///
/// Writing a projection back would erase the fields that it lacks. The client therefore refuses it as the body of an update,
/// an apply or a patch, and refuses updates through its `Api`. Pass the changed fields to `merge_patch` as JSON.
/// **That replaces each list that it names.** To change one item, such as a container, use `strategic_merge_patch` on a
/// built-in kind, or `json_patch`.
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
        impl $crate::Object for $projection {
            type Meta = $crate::__private::projection::NoMetadata<Self>;

            $crate::projection!(@inherit $kind);

            fn metadata(&self) -> &Self::Meta {
                &$crate::__private::projection::NoMetadata(::core::marker::PhantomData)
            }
        }
    };
    ($projection:ident of $kind:ty, $metadata:ty $(,)?) => {
        impl $crate::Object for $projection {
            type Meta = $metadata;

            $crate::projection!(@inherit $kind);

            fn metadata(&self) -> &$metadata {
                &self.metadata
            }
        }
    };
    (@inherit $kind:ty) => {
        const PROTOBUF: bool = <$kind as $crate::Object>::PROTOBUF;
        const PROJECTION: ::core::option::Option<$crate::__private::projection::Projection> =
            ::core::option::Option::Some($crate::__private::projection::Projection::of::<Self>());

        fn resource() -> $crate::Resource {
            const { ::core::assert!(!<$kind as $crate::Object>::DYNAMIC, "a projection needs a kind with a fixed resource") };
            <$kind as $crate::Object>::resource()
        }

        fn is_metadata_only() -> bool {
            <$kind as $crate::Object>::is_metadata_only()
        }
    };
}

/// Describes a projection to code that is not generic.
#[derive(Clone, Copy, Debug)]
pub struct Projection {
    name: fn() -> &'static str,
    unknown_fields: fn(&Resource) -> Vec<UnknownField>,
}

impl Projection {
    /// Describes `T`.
    pub const fn of<T: Object>() -> Self {
        Projection { name: type_name::<T>, unknown_fields: unknown_fields::<T> }
    }

    /// The name of the type, with its module path.
    pub fn name(self) -> &'static str {
        (self.name)()
    }

    /// The fields that the type reads and `resource` lacks. Empty if there is no protobuf schema of `resource`.
    pub fn unknown_fields(self, resource: &Resource) -> Vec<UnknownField> {
        (self.unknown_fields)(resource)
    }
}
