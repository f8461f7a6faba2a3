//! [`KubeObject`]: the cached form of a type from any version of kube.

use informer_runtime::__private::{add_warning, resource_of};
use informer_tokio::objects::{DecodeError, Foreign, ForeignProtobuf, LossyObjectMeta};
use informer_tokio::{InformerSpec, Object, Resource};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// A cached `K` of any version of kube. It dereferences to the `K`.
///
/// [`adapt_kube!`](crate::adapt_kube) creates informers of this type. With `METADATA_ONLY`, they download only metadata, and
/// `K` is a `PartialObjectMeta`.
///
/// It shares its `Arc<K>` with the reconciler, and keeps a second copy of the labels, annotations and owners. It reads
/// protobuf only with `protobuf_spec` in place of `spec`, and the feature `protobuf`.
// It must not implement `Clone`. Otherwise `start_kube` could not infer whether a closure takes it or the `K`.
pub struct KubeObject<K, const METADATA_ONLY: bool = false>(Foreign<K>);

impl<K, const METADATA_ONLY: bool> KubeObject<K, METADATA_ONLY> {
    /// Returns a shared handle to the value, without copying it.
    pub fn to_arc(&self) -> Arc<K> {
        self.0.to_arc()
    }
}

impl<K: DeserializeOwned + Send + Sync + 'static, const METADATA_ONLY: bool> Object for KubeObject<K, METADATA_ONLY> {
    type Meta = LossyObjectMeta;
    const DYNAMIC: bool = true;

    fn resource() -> Resource {
        panic!("a KubeObject has no resource of its own: pass the `spec` of `adapt_kube!` to `informer_with`")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        self.0.metadata()
    }

    fn decode(json: &[u8], resource: &Resource) -> Result<Self, DecodeError> {
        Foreign::decode(json, resource).map(KubeObject)
    }

    fn is_metadata_only() -> bool {
        METADATA_ONLY
    }

    fn api_version_and_kind(&self) -> (String, String) {
        self.0.api_version_and_kind()
    }
}

impl<K, const METADATA_ONLY: bool> Deref for KubeObject<K, METADATA_ONLY> {
    type Target = K;

    fn deref(&self) -> &K {
        &self.0
    }
}

impl<'de, K: DeserializeOwned, const METADATA_ONLY: bool> Deserialize<'de> for KubeObject<K, METADATA_ONLY> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Foreign::deserialize(deserializer).map(KubeObject)
    }
}

impl<K, const METADATA_ONLY: bool> fmt::Debug for KubeObject<K, METADATA_ONLY> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Describes an informer that requests JSON.
pub fn spec<K: DeserializeOwned + Send + Sync + 'static>(resource: Resource) -> InformerSpec<KubeObject<K>> {
    warn_if_metadata_suffices(InformerSpec::of(resource))
}

/// Describes an informer that requests protobuf.
pub fn protobuf_spec<K: DeserializeOwned + Send + Sync + 'static>(resource: Resource) -> InformerSpec<KubeObject<K>> {
    let spec = InformerSpec::<ForeignProtobuf<K>>::of(resource).transform(|object| Ok(KubeObject(object.into())));
    warn_if_metadata_suffices(spec)
}

/// Older versions of kube have no method that identifies a `PartialObjectMeta`. The type's name is a guess, so it only warns.
fn warn_if_metadata_suffices<K>(mut spec: InformerSpec<KubeObject<K>>) -> InformerSpec<KubeObject<K>> {
    if std::any::type_name::<K>().contains("::PartialObjectMeta<") {
        let kind = resource_of(&spec).kind;
        let warning = format!(
            "this informer of PartialObjectMeta<{kind}> downloads whole objects; use metadata_spec::<{kind}>() to request \
             only their metadata"
        );
        add_warning(&mut spec, warning);
    }
    spec
}
