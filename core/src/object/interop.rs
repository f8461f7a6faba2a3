//! The [`Object`] trait for the types of `k8s-openapi` and, with the feature `kube`, of every `kube::Resource`.
//!
//! There is exactly one blanket impl. Without `kube`, it is over `k8s-openapi`'s traits. With `kube`, it is over
//! `kube::Resource`, which those types and `kube::CustomResource` types all implement.

use super::{Condition, Identity, Meta, Object, OwnerRef, OwnerReference, OwnersMut, Resource, StatusCondition};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{self, ObjectMeta};

#[cfg(not(feature = "kube"))]
mod by_k8s_openapi {
    use super::{Object, ObjectMeta, Resource};
    use k8s_openapi::{ClusterResourceScope, NamespaceResourceScope};
    use serde::de::DeserializeOwned;

    /// Whether a scope of `k8s-openapi` is a namespace; sub-resources have no informers.
    pub trait Scope {
        /// True if objects of this scope live in namespaces.
        const NAMESPACED: bool;
    }

    impl Scope for NamespaceResourceScope {
        const NAMESPACED: bool = true;
    }

    impl Scope for ClusterResourceScope {
        const NAMESPACED: bool = false;
    }

    impl<T> Object for T
    where
        T: k8s_openapi::Metadata<Ty = ObjectMeta> + k8s_openapi::Resource<Scope: Scope>,
        T: DeserializeOwned + Send + Sync + 'static,
    {
        type Meta = ObjectMeta;
        const PROTOBUF: bool = true;

        fn resource() -> Resource {
            let mut resource = Resource::cluster(T::GROUP, T::VERSION, T::URL_PATH_SEGMENT, T::KIND);
            resource.namespaced = T::Scope::NAMESPACED;
            resource
        }

        fn metadata(&self) -> &ObjectMeta {
            k8s_openapi::Metadata::metadata(self)
        }
    }
}

#[cfg(feature = "kube")]
mod by_kube {
    use super::{Object, ObjectMeta, Resource};
    use serde::de::DeserializeOwned;

    /// Whether a scope of `kube` is a namespace.
    pub trait Scope {
        /// True if objects of this scope live in namespaces.
        const NAMESPACED: bool;
    }

    impl Scope for kube_core::NamespaceResourceScope {
        const NAMESPACED: bool = true;
    }

    impl Scope for kube_core::ClusterResourceScope {
        const NAMESPACED: bool = false;
    }

    impl<T> Object for T
    where
        T: kube_core::Resource<DynamicType = (), Scope: Scope>,
        T: DeserializeOwned + Send + Sync + 'static,
    {
        type Meta = ObjectMeta;
        const PROTOBUF: bool = true;

        fn resource() -> Resource {
            let namespaced = T::Scope::NAMESPACED;
            Resource::dynamic(&T::group(&()), &T::version(&()), &T::plural(&()), &T::kind(&()), namespaced)
        }

        fn metadata(&self) -> &ObjectMeta {
            self.meta()
        }

        fn is_metadata_only() -> bool {
            T::metadata_api()
        }
    }
}

impl Meta for ObjectMeta {
    fn identity(&self) -> Option<Identity<'_>> {
        let ObjectMeta { namespace, name, uid, resource_version, .. } = self;
        let [namespace, name, uid, resource_version] =
            [namespace, name, uid, resource_version].map(|text| text.as_deref().unwrap_or_default());
        Some(Identity { namespace, name, uid, resource_version })
    }

    fn generation(&self) -> Option<i64> {
        self.generation
    }

    fn is_terminating(&self) -> bool {
        self.deletion_timestamp.is_some()
    }

    fn label(&self, name: &str) -> Option<&str> {
        self.labels.as_ref()?.get(name).map(String::as_str)
    }

    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        self.labels.iter().flatten().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        self.annotations.as_ref()?.get(name).map(String::as_str)
    }

    fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        self.annotations.iter().flatten().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    fn finalizers(&self) -> impl Iterator<Item = &str> {
        self.finalizers.iter().flatten().map(String::as_str)
    }

    fn owners(&self) -> impl Iterator<Item = OwnerRef<'_>> {
        self.owner_references.iter().flatten().map(|owner| OwnerRef {
            api_version: &owner.api_version,
            kind: &owner.kind,
            name: &owner.name,
            uid: &owner.uid,
            controller: owner.controller.unwrap_or(false),
        })
    }
}

impl OwnersMut for ObjectMeta {
    type Reference = v1::OwnerReference;

    fn owners_mut(&mut self) -> &mut Vec<v1::OwnerReference> {
        self.owner_references.get_or_insert_default()
    }
}

impl From<OwnerReference> for v1::OwnerReference {
    fn from(reference: OwnerReference) -> Self {
        let OwnerReference { api_version, kind, name, uid, controller, block_owner_deletion } = reference;
        v1::OwnerReference { api_version, kind, name, uid, controller, block_owner_deletion }
    }
}

impl StatusCondition for v1::Condition {
    fn to_condition(&self) -> Condition {
        let v1::Condition { type_, status, reason, message, observed_generation, last_transition_time } = self.clone();
        let last_transition_time = Some(last_transition_time.0.to_string());
        Condition { type_, status, reason, message, observed_generation, last_transition_time, is_absent: false }
    }

    fn from_condition(condition: Condition) -> Self {
        let Condition { type_, status, reason, message, observed_generation, last_transition_time, .. } = condition;
        let last_transition_time =
            v1::Time(last_transition_time.and_then(|time| time.parse().ok()).unwrap_or_default());
        v1::Condition { type_, status, reason, message, observed_generation, last_transition_time }
    }
}
