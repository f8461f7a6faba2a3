//! The [`Meta`] trait, through which selectors, predicates and mappers read metadata, and the partial [`LossyObjectMeta`].

use super::resource::Resource;
use super::string_map::StringMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Read access to an object's `metadata`, whatever struct holds it.
///
/// ```
/// # mod informer_tokio { pub use informer_core::object::{Meta, Object}; }
/// use informer_tokio::{Meta, Object};
///
/// fn is_paused(object: &impl Object) -> bool {
///     object.metadata().annotation("example.com/paused") == Some("true")
/// }
/// ```
pub trait Meta {
    /// The generation, which the server increments when the spec changes; `None` for kinds that have none.
    fn generation(&self) -> Option<i64>;
    /// True once deletion has been requested (`deletionTimestamp` is set).
    fn is_terminating(&self) -> bool;
    /// Like [`is_terminating`](Self::is_terminating), but false for a projection without metadata, where that does not compile.
    #[doc(hidden)]
    fn shows_termination(&self) -> bool {
        self.is_terminating()
    }
    /// The value of one label.
    fn label(&self, name: &str) -> Option<&str>;
    /// All labels, in the order of their names.
    fn labels(&self) -> impl Iterator<Item = (&str, &str)>;
    /// The value of one annotation.
    fn annotation(&self, name: &str) -> Option<&str>;
    /// All annotations, in the order of their names.
    fn annotations(&self) -> impl Iterator<Item = (&str, &str)>;
    /// The finalizers, in the object's order.
    fn finalizers(&self) -> impl Iterator<Item = &str>;
    /// The owners, in the object's order.
    fn owners(&self) -> impl Iterator<Item = OwnerRef<'_>>;
    /// The name, namespace, uid and version; `None`, the default, if the type does not keep them. Informers do not need
    /// it. Owner references, events and [`Obj::of`](super::Obj::of) do.
    fn identity(&self) -> Option<Identity<'_>> {
        None
    }
}

/// The borrowed name, namespace, uid and version of an object. Missing values are empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Identity<'a> {
    /// Namespace; empty for a cluster-scoped object.
    pub namespace: &'a str,
    /// Name within the namespace.
    pub name: &'a str,
    /// The uid.
    pub uid: &'a str,
    /// The `resourceVersion`.
    pub resource_version: &'a str,
}

/// One owner of an object, borrowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnerRef<'a> {
    /// `group/version` of the owner.
    pub api_version: &'a str,
    /// Kind of the owner.
    pub kind: &'a str,
    /// Name of the owner; it lives in the namespace of its dependent, or in none.
    pub name: &'a str,
    /// The uid of the owner.
    pub uid: &'a str,
    /// True for the one owner that manages this object.
    pub controller: bool,
}

impl OwnerRef<'_> {
    /// The owner's group, without the version.
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }
}

/// The commonly read fields of `metadata`. Other fields are ignored, which saves memory.
///
/// [`Metadata`](super::Metadata) has the same fields, and keeps all others too.
///
/// ```
/// use informer_core::object::{LossyObjectMeta, StringMap};
///
/// let labels = StringMap::from([("app", "shop")]);
/// let mut meta = LossyObjectMeta { name: "a".into(), labels, ..LossyObjectMeta::default() };
/// meta.labels.insert("app", "blog"); // whatever it was before
/// meta.annotations.insert("example.com/owner", "web");
/// assert_eq!((&meta.labels["app"], meta.annotations.get("example.com/owner")), ("blog", Some("web")));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "ObjectMeta", rename_all = "camelCase", default)]
#[doc(alias = "ObjectMeta")]
pub struct LossyObjectMeta {
    /// Name within the namespace.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Namespace; empty for a cluster-scoped object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Distinguishes this object from earlier and later objects of the same name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// Version of this state, opaque.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub resource_version: String,
    /// Raised by the server when the spec changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
    /// When the object was created, in RFC 3339 format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creation_timestamp: Option<String>,
    /// Set once deletion has been requested, in RFC 3339 format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_timestamp: Option<String>,
    /// Labels; [`StringMap::insert`] changes one.
    #[serde(skip_serializing_if = "StringMap::is_empty", deserialize_with = "null_is_default")]
    pub labels: StringMap,
    /// Annotations; [`StringMap::insert`] changes one.
    #[serde(skip_serializing_if = "StringMap::is_empty", deserialize_with = "null_is_default")]
    pub annotations: StringMap,
    /// Finalizers.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_is_default")]
    pub finalizers: Vec<String>,
    /// Owners.
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_is_default")]
    pub owner_references: Vec<OwnerReference>,
}

/// Go servers write an empty map or slice as `null` now and then.
pub(super) fn null_is_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// One owner of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OwnerReference {
    /// `group/version` of the owner.
    pub api_version: String,
    /// Kind of the owner.
    pub kind: String,
    /// Name of the owner.
    pub name: String,
    /// The uid of the owner.
    pub uid: String,
    /// True for the one owner that manages this object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub controller: Option<bool>,
    /// True if the owner must wait for this object when it is deleted in the foreground.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_owner_deletion: Option<bool>,
}

impl OwnerReference {
    /// A controller reference to `owner`, an object of `resource`.
    /// [`controller_reference`](super::controller_reference) does the same for any object type, and checks the owner.
    ///
    /// An object has at most one controller, and is garbage collected with it. A foreground deletion of the owner waits
    /// for the object; some clusters require the verb `update` on the owner's `finalizers` for that.
    ///
    /// The server rejects a reference without a name or uid. The garbage collector treats an owner in another namespace
    /// as absent, and deletes the dependent.
    ///
    /// ```
    /// use informer_core::object::{LossyObjectMeta, OwnerReference, Resource};
    ///
    /// let widgets = Resource::namespaced("example.com", "v1", "widgets", "Widget");
    /// let owner = LossyObjectMeta { name: "a".into(), namespace: "web".into(), uid: "u-1".into(), ..LossyObjectMeta::default() };
    /// let pod = LossyObjectMeta {
    ///     name: "a-0".into(),
    ///     namespace: owner.namespace.clone(),
    ///     owner_references: vec![OwnerReference::controller(&widgets, &owner)],
    ///     ..LossyObjectMeta::default()
    /// };
    /// assert_eq!(
    ///     serde_json::to_value(&pod.owner_references[0]).unwrap(),
    ///     serde_json::json!({
    ///         "apiVersion": "example.com/v1", "kind": "Widget", "name": "a", "uid": "u-1",
    ///         "controller": true, "blockOwnerDeletion": true
    ///     })
    /// );
    /// ```
    pub fn controller(resource: &Resource, owner: &LossyObjectMeta) -> Self {
        OwnerReference {
            api_version: resource.api_version(),
            kind: resource.kind.to_string(),
            name: owner.name.clone(),
            uid: owner.uid.clone(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        }
    }

    pub(super) fn borrowed(&self) -> OwnerRef<'_> {
        let OwnerReference { api_version, kind, name, uid, controller, .. } = self;
        OwnerRef { api_version, kind, name, uid, controller: controller.unwrap_or(false) }
    }
}

/// Implements [`Meta`] for a struct that has the fields of [`LossyObjectMeta`].
macro_rules! impl_meta {
    ($type:ty) => {
        impl Meta for $type {
            fn identity(&self) -> Option<Identity<'_>> {
                let Self { namespace, name, uid, resource_version, .. } = self;
                Some(Identity { namespace, name, uid, resource_version })
            }

            fn generation(&self) -> Option<i64> {
                self.generation
            }

            fn is_terminating(&self) -> bool {
                self.deletion_timestamp.is_some()
            }

            fn label(&self, name: &str) -> Option<&str> {
                self.labels.get(name)
            }

            fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
                self.labels.iter()
            }

            fn annotation(&self, name: &str) -> Option<&str> {
                self.annotations.get(name)
            }

            fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
                self.annotations.iter()
            }

            fn finalizers(&self) -> impl Iterator<Item = &str> {
                self.finalizers.iter().map(String::as_str)
            }

            fn owners(&self) -> impl Iterator<Item = OwnerRef<'_>> {
                self.owner_references.iter().map(OwnerReference::borrowed)
            }
        }
    };
}
pub(super) use impl_meta;

impl_meta!(LossyObjectMeta);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_maps_and_unknown_fields_pass() {
        let meta: LossyObjectMeta =
            serde_json::from_str(r#"{"name":"a","labels":null,"finalizers":null,"managedFields":[{}],"generation":4}"#)
                .unwrap();
        assert_eq!((meta.name.as_str(), meta.generation, meta.labels().count()), ("a", Some(4), 0));
        assert_eq!(serde_json::to_string(&meta).unwrap(), r#"{"name":"a","generation":4}"#);
    }

    #[test]
    fn an_owner_has_a_group() {
        let owner = OwnerRef { api_version: "apps/v1", kind: "ReplicaSet", name: "r", uid: "u", controller: true };
        assert_eq!(owner.group(), "apps");
        assert_eq!(OwnerRef { api_version: "v1", ..owner }.group(), "");
    }
}
