//! [`TinyObject`]: the [`Tiny`] object of our jobs.

use informer_benches::Sample;
use informer_blocking::{Key, LossyObjectMeta, Obj, Object, Resource, Uid, Version};
use informer_peers::cache::Tiny;
use serde::{Deserialize, Serialize};

/// A custom resource of metadata alone, some 250 bytes of JSON.
#[derive(Debug, Deserialize, Serialize)]
pub struct TinyObject {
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

impl Sample for TinyObject {
    fn sample(n: u64, version: u64) -> Self {
        let at = n as usize;
        let labels = [(Tiny::PART, Tiny::part(at)), (Tiny::BLOCK, Tiny::block(at))];
        TinyObject {
            metadata: LossyObjectMeta {
                name: Tiny::name(at),
                namespace: Tiny::namespace(at),
                uid: Tiny::uid(at),
                resource_version: version.to_string(),
                labels: labels.into_iter().map(|(name, value)| (name.to_string(), value)).collect(),
                ..LossyObjectMeta::default()
            },
        }
    }
}

/// The key of object `n`.
pub fn key(n: usize) -> Key {
    Key::new(&Tiny::namespace(n), &Tiny::name(n))
}

/// Object `n` as a store holds it.
pub fn object(n: usize, version: u64) -> Obj<TinyObject> {
    identified(n, version, TinyObject::sample(n as u64, version))
}

/// Like [`object`], for an existing value.
pub fn identified(n: usize, version: u64, value: TinyObject) -> Obj<TinyObject> {
    Obj::new(key(n), Uid::new(&Tiny::uid(n)), Version::new(&version.to_string()), value)
}
