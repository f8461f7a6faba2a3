//! [`ChildKind`]: the cache of one kind of children, without its object type.

use super::schema::Schema;
use super::tracker::Tracker;
use crate::clock::random_seed;
use crate::error::Error;
use crate::informer::{AnyCache, InformerHandle};
use crate::sync::atomic::AtomicBool;
use crate::sync::{Arc, Mutex};
use informer_core::__private::{
    Dependencies, FieldMask, Parent, is_child_of, is_prunable_child_of, is_restored_child_of, restored_index_query,
    restored_index_values, unlocated_parent,
};
use informer_core::object::{DecodeError, Meta};
use informer_core::{DynamicObject, Key, KeyRef, Obj, Object, Resource, UidRef, VersionRef};
use serde::Serialize;
use serde_json::Value;
use std::any::Any;

/// Shared by all controllers and shards that manage the informer's kind.
const OWNER_INDEX: &str = "informer:controller-uid";

/// The value in that index of a kept child in this namespace that has no owner, and does not say where its parent is.
fn unlocated(namespace: &str) -> String {
    format!("unlocated/{namespace}")
}

/// A cached object of any type.
pub(crate) trait Cached: Send + Sync {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>);
    fn has_controller(&self) -> bool;
    /// The fields of `mask`, which must include a part of the metadata, and the uid and version.
    fn masked(&self, mask: FieldMask) -> Result<Value, Error>;

    fn to_json(&self) -> Result<Value, Error> {
        self.masked(FieldMask::ALL)
    }
}

impl<K: Object + Serialize> Cached for Obj<K> {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>) {
        (self.uid(), self.version())
    }

    fn has_controller(&self) -> bool {
        self.metadata().owners().any(|owner| owner.controller)
    }

    fn masked(&self, mask: FieldMask) -> Result<Value, Error> {
        let dynamic = (&**self as &dyn Any).downcast_ref::<DynamicObject>();
        cached_to_json(self, self.key(), &**self, dynamic, mask)
    }
}

fn cached_to_json(
    cached: &dyn Cached,
    key: KeyRef<'_>,
    object: &dyn erased_serde::Serialize,
    dynamic: Option<&DynamicObject>,
    mask: FieldMask,
) -> Result<Value, Error> {
    let json = match dynamic {
        Some(object) => mask.parse(object.json().as_bytes()),
        None => mask.to_value(object),
    };
    let mut json: Value =
        json.map_err(DecodeError::from).map_err(|error| Error::Context(format!("cannot serialize {key}: {error}")))?;
    // Writes need these as preconditions, even if a transform has removed them.
    let metadata = json.get_mut("metadata").filter(|metadata| metadata.is_object());
    let metadata = metadata.ok_or_else(|| Error::Context(format!("{key} is serialized without metadata")))?;
    let (uid, version) = cached.identity();
    metadata["uid"] = uid.to_string().into();
    metadata["resourceVersion"] = version.as_str().into();
    Ok(json)
}

pub(crate) type KeyAndObject = (Key, Box<dyn Cached>);

/// An object that a parent controls, and that its reconciler has not applied.
pub(crate) struct Unwanted {
    pub(super) key: Key,
    pub(super) uid: String,
    /// `None` if it does not decode.
    pub(super) cached: Option<Box<dyn Cached>>,
}

pub(crate) trait ChildKind: Send + Sync {
    fn resource(&self) -> &Resource;
    fn cache(&self) -> &(dyn AnyCache + 'static);
    fn is_metadata_only(&self) -> bool;
    /// The keys to reconcile when an object changes that has no owner reference to them.
    fn waiting(&self) -> &Arc<Mutex<Dependencies>>;
    /// Set once it was reported that the cache has no owner references.
    fn lacks_owners(&self) -> &AtomicBool;
    fn schema(&self) -> &Mutex<Option<Schema>>;
    fn tracker(&self) -> &Arc<Tracker>;
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    /// Takes an object of this kind, as `Obj<K>`, out of `object`.
    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>>;
    /// The uids that the kept children in this namespace name without saying where to find them.
    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error>;
    /// The objects that this parent controls, except those of other field managers.
    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    /// The children of this field manager that have no owner and look like those of `parent`, as after a restore.
    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    /// The objects that are not wanted, except those that `parent` [leaves](Parent::leaves).
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error>;
}

struct Managed<K> {
    informer: InformerHandle<K>,
    waiting: Arc<Mutex<Dependencies>>,
    lacks_owners: AtomicBool,
    schema: Mutex<Option<Schema>>,
    tracker: Arc<Tracker>,
}

pub(crate) fn child_kind<K: Object + Serialize>(informer: &InformerHandle<K>) -> Box<dyn ChildKind> {
    let owner = |child: &Obj<K>| {
        let uid = child.metadata().owners().find(|owner| owner.controller).map(|owner| owner.uid);
        match uid {
            Some(uid) => vec![uid.to_string()],
            None if is_prunable_child_of(child.metadata(), None) => restored_index_values(child.key()),
            None => Vec::from_iter(unlocated_parent(child.metadata()).map(|_| unlocated(child.key().namespace()))),
        }
    };
    // This fails if the index exists. After any other failure, `unwanted` reports that it is missing.
    _ = informer.try_index(OWNER_INDEX, owner);
    let cache = Arc::downgrade(&informer.0);
    let is_explored = move || cache.upgrade().is_some_and(|cache| cache.shared().trace.is_enabled());
    Box::new(Managed {
        informer: informer.clone(),
        waiting: Arc::new(Mutex::new(Dependencies::new(random_seed()))),
        lacks_owners: AtomicBool::new(false),
        schema: Mutex::default(),
        tracker: Arc::new(Tracker::new(is_explored)),
    })
}

impl<K: Object + Serialize> ChildKind for Managed<K> {
    fn resource(&self) -> &Resource {
        &self.informer.0.resource
    }

    fn cache(&self) -> &(dyn AnyCache + 'static) {
        &*self.informer.0
    }

    fn is_metadata_only(&self) -> bool {
        K::is_metadata_only()
    }

    fn waiting(&self) -> &Arc<Mutex<Dependencies>> {
        &self.waiting
    }

    fn lacks_owners(&self) -> &AtomicBool {
        &self.lacks_owners
    }

    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.informer.0.store.get(key)?))
    }

    fn schema(&self) -> &Mutex<Option<Schema>> {
        &self.schema
    }

    fn tracker(&self) -> &Arc<Tracker> {
        &self.tracker
    }

    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>> {
        Some(Box::new(object.downcast_ref::<Obj<K>>()?.clone()))
    }

    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error> {
        let children = self.informer.by_index(OWNER_INDEX).try_get(&unlocated(namespace))?;
        Ok(children.iter().filter_map(|child| unlocated_parent(child.metadata()).map(String::from)).collect())
    }

    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let controlled = self.informer.by_index(OWNER_INDEX).try_get(parent_uid)?;
        let children = controlled.iter().filter(|child| is_child_of(child.metadata(), manager));
        Ok(children.map(|child| (child.key().to_key(), Box::new(child.clone()) as _)).collect())
    }

    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let index = self.informer.by_index(OWNER_INDEX);
        let orphans = index.try_get(&restored_index_query(parent.borrowed(), &|value| index.count(value)))?;
        let is_similar = |child: &&Obj<K>| {
            is_restored_child_of(parent.borrowed(), child.key())
                && is_prunable_child_of(child.metadata(), Some(manager))
        };
        Ok(orphans
            .iter()
            .filter(is_similar)
            .map(|child| (child.key().to_key(), Box::new(child.clone()) as _))
            .collect())
    }

    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error> {
        let undecodable = self.informer.0.store.undecodable();
        let mut unwanted = Vec::new();
        for child in self.informer.by_index(OWNER_INDEX).try_get(&parent.reference.uid)?.iter() {
            let key = child.key().to_key();
            if !is_wanted(&key) && !parent.leaves(child.metadata()) && undecodable.iter().all(|bad| *bad.key() != key) {
                unwanted.push(Unwanted { key, uid: child.uid().to_string(), cached: Some(Box::new(child.clone())) });
            }
        }
        for child in undecodable.iter().filter(|child| !is_wanted(child.key()) && !parent.leaves(child.metadata())) {
            unwanted.push(Unwanted { key: child.key().clone(), uid: child.metadata().uid.clone(), cached: None });
        }
        // An owner reference does not reach across namespaces.
        unwanted.retain(|child| ["", child.key.namespace()].contains(&parent.key.namespace()));
        Ok(unwanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::object::Metadata;
    use serde::Deserialize;

    #[test]
    fn cached_f32_has_the_value_that_the_server_sent() {
        #[derive(Deserialize, Serialize)]
        struct Gauge {
            metadata: Metadata,
            ratios: Vec<f32>,
        }
        informer_core::impl_object!(Gauge, Resource::namespaced("example.com", "v1", "gauges", "Gauge"));

        let json = br#"{"metadata": {"name": "a", "uid": "u", "resourceVersion": "1"}, "ratios": [0.1]}"#;
        let gauge = Obj::of(Gauge::decode(json, &Gauge::resource()).unwrap()).unwrap();
        assert_eq!(gauge.to_json().unwrap()["ratios"][0], 0.1);
    }
}
