//! [`TinyObject`]: the [`Tiny`] object of our jobs.

use informer_blocking::objects::{LossyObjectMeta, Uid, Version};
use informer_blocking::{Key, Obj, Object, Resource};
use informer_peers::cache::Tiny;
use serde::{Deserialize, Serialize};

/// A custom resource of metadata alone, some 250 bytes of JSON.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct TinyObject {
    metadata: LossyObjectMeta,
}

impl Object for TinyObject {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "tinies", "Tiny")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

/// The key of object `n`.
pub(crate) fn key(n: usize) -> Key {
    Key::new(&Tiny::namespace(n), &Tiny::name(n))
}

/// Object `n` as a store holds it.
pub(crate) fn object(n: usize, version: u64) -> Obj<TinyObject> {
    let labels = [(Tiny::PART, Tiny::part(n)), (Tiny::BLOCK, Tiny::block(n))];
    let metadata = LossyObjectMeta {
        name: Tiny::name(n),
        namespace: Tiny::namespace(n),
        uid: Tiny::uid(n),
        resource_version: version.to_string(),
        labels: labels.into_iter().map(|(name, value)| (name.to_string(), value)).collect(),
        ..LossyObjectMeta::default()
    };
    Obj::new(key(n), Uid::new(&Tiny::uid(n)), Version::new(&version.to_string()), TinyObject { metadata })
}
