//! [`impl_object!`](crate::impl_object): implements `Object` for your own struct.

/// Implements [`Object`](crate::Object) for a struct that has the field `metadata`.
///
/// The field's type is [`Metadata`](crate::object::Metadata), unless a third argument names another. A type that derives
/// `kube::CustomResource` needs only the feature `kube`. For some of the fields of another type, use
/// [`projection!`](crate::projection), which reads protobuf.
///
/// ```
/// # mod informer_tokio { pub use informer_core::{object::Metadata, Object, Resource, impl_object}; }
/// use informer_tokio::{Metadata, Object, Resource, impl_object};
///
/// #[derive(serde::Deserialize)]
/// struct Widget {
///     metadata: Metadata,
/// }
///
/// impl_object!(Widget, Resource::namespaced("example.com", "v1", "widgets", "Widget"));
///
/// let widget = Widget::decode(br#"{"metadata": {"name": "a"}}"#, &Widget::resource()).unwrap();
/// assert_eq!(widget.metadata().name, "a");
/// ```
#[macro_export]
macro_rules! impl_object {
    ($object:ty, $resource:expr $(,)?) => {
        $crate::impl_object!($object, $resource, $crate::object::Metadata);
    };
    ($object:ty, $resource:expr, $metadata:ty $(,)?) => {
        impl $crate::Object for $object {
            type Meta = $metadata;

            fn resource() -> $crate::Resource {
                $resource
            }

            fn metadata(&self) -> &$metadata {
                &self.metadata
            }
        }
    };
}
