//! What the expansion of [`adapt_kube!`](crate::adapt_kube) calls. It is not public API, and can change in any release.

pub use crate::object::{protobuf_spec, spec};
pub use informer_tokio::triggers::{Mapper, Predicate, When, mapped};
pub use informer_tokio::{Controller, Informer, InformerSpec, Key, Obj, Resource};
pub use serde::de::DeserializeOwned;

use crate::KubeObject;
use informer_tokio::triggers::Vote;
use informer_tokio::triggers::when;
use informer_tokio::{Lister, Meta, Notification, Object};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The objects of a `Store`: a lister of whole objects or of metadata, or a fixed set.
pub trait Cache<K>: Send + Sync {
    /// The object with this key.
    fn get(&self, namespace: Option<&str>, name: &str) -> Option<Arc<K>>;
    /// All objects.
    fn list(&self) -> Vec<Arc<K>>;
    /// The number of objects.
    fn count(&self) -> usize;
}

impl<K: Send + Sync + 'static, const METADATA_ONLY: bool> Cache<K> for Lister<KubeObject<K, METADATA_ONLY>> {
    fn get(&self, namespace: Option<&str>, name: &str) -> Option<Arc<K>> {
        Lister::get(self, &Key::new(namespace.unwrap_or_default(), name)).map(|object| object.to_arc())
    }

    fn list(&self) -> Vec<Arc<K>> {
        Lister::list(self).iter().map(|object| object.to_arc()).collect()
    }

    fn count(&self) -> usize {
        self.len()
    }
}

impl<K: Send + Sync> Cache<K> for BTreeMap<Key, Arc<K>> {
    fn get(&self, namespace: Option<&str>, name: &str) -> Option<Arc<K>> {
        BTreeMap::get(self, &Key::new(namespace.unwrap_or_default(), name)).cloned()
    }

    fn list(&self) -> Vec<Arc<K>> {
        self.values().cloned().collect()
    }

    fn count(&self) -> usize {
        self.len()
    }
}

/// Drops the updates that leave a hash unchanged.
#[derive(Debug)]
pub struct HashChanged<F>(F);

/// An update without a hash passes.
pub fn hash_changed<F>(hash: F) -> When<HashChanged<F>> {
    when(HashChanged(hash))
}

impl<K, F, const METADATA_ONLY: bool> Predicate<KubeObject<K, METADATA_ONLY>> for HashChanged<F>
where
    K: DeserializeOwned + Send + Sync + 'static,
    F: Fn(&K) -> Option<u64> + Send + Sync + 'static,
{
    fn passes(&self, event: &Notification<KubeObject<K, METADATA_ONLY>>) -> bool {
        self.vote(event) != Vote::Drop
    }

    fn vote(&self, event: &Notification<KubeObject<K, METADATA_ONLY>>) -> Vote {
        let Notification::Updated { old, new, .. } = event else { return Vote::Abstain };
        // Without this event, a finalizer would never be removed.
        let starts_deletion = new.metadata().is_terminating() && !old.metadata().is_terminating();
        if starts_deletion || old.uid() != new.uid() {
            return Vote::Abstain;
        }
        match self.0(new) {
            None => Vote::Abstain,
            hash if hash == self.0(old) => Vote::Drop,
            Some(_) => Vote::Pass,
        }
    }
}
