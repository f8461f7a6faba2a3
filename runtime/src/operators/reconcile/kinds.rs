//! [`ChildKind`]: the cache of one kind of children, without its object type.

use super::claims::Claims;
use super::tracker::Tracker;
use crate::clock::random_seed;
use crate::error::Error;
use crate::informer::{AnyCache, InformerHandle};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Mutex, OnceLock};
use informer_core::__private::children::{
    ImmutableField, Parent, immutable_fields_in_schema, is_child_of, is_prunable_child_of, shared_managers,
    unlocated_parent,
};
use informer_core::__private::controller::{Dependencies, Query};
use informer_core::__private::readiness::StatusSchema;
use informer_core::__private::reconcile::{Cached, ChildCache, ChildState, Failure, KeyAndObject, Unwanted};
use informer_core::__private::rollout::{is_restored_child_of, restored_index_query, restored_index_values};
use informer_core::object::Meta;
use informer_core::operator::Readiness;
use informer_core::time::{Duration, Time};
use informer_core::{DynamicObject, Key, Obj, Object, Resource};
use serde::Serialize;
use std::any::{Any, TypeId};

/// Shared by all controllers and shards that manage the informer's kind.
const OWNER_INDEX: &str = "informer:controller-uid";

/// The value in that index of a kept child in this namespace that has no owner, and does not say where its parent is.
fn unlocated(namespace: &str) -> String {
    format!("unlocated/{namespace}")
}

/// One kind of children of one controller.
pub(crate) struct ChildKind {
    pub(crate) resource: Resource,
    pub(crate) cache: Arc<dyn AnyCache>,
    /// The keys to reconcile when an object changes that has no owner reference to them.
    pub(crate) waiting: Arc<Mutex<Dependencies>>,
    /// Set for the StatefulSets of a `Reconciler`.
    pub(crate) claims: Option<Claims>,
    pub(super) tracker: Arc<Tracker>,
    pub(super) objects: Box<dyn Objects>,
    is_metadata_only: bool,
    /// Only JSON can be searched for shared fields at little cost.
    is_json: bool,
    /// When the OpenAPI document was requested, and the immutable fields that it has shown.
    schema: Mutex<Option<(Time, Vec<ImmutableField>)>>,
}

/// The part of a [`ChildKind`] that is compiled for each object type. [`ChildCache`] describes the first five methods.
pub(super) trait Objects: Send + Sync {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error>;
    fn shared(&self, manager: &str) -> Result<Vec<Key>, Error>;
    /// Takes an object of this kind, as `Obj<K>`, out of `object`.
    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>>;
    /// The uids that the kept children in this namespace name without saying where to find them.
    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error>;
}

pub(crate) fn child_kind<K: Object + Serialize>(informer: &InformerHandle<K>) -> ChildKind {
    // Repair, readiness and the protection of data in a prune read fields that a projection may lack.
    const { assert!(K::PROJECTION.is_none(), "a projection cannot be the cache of children: use manages_kind()") };
    let owner = |child: &Obj<K>| {
        let uid = child.metadata().owners().find(|owner| owner.controller).map(|owner| owner.uid);
        let mut values = match uid {
            Some(uid) => vec![uid.to_string()],
            None if is_prunable_child_of(child.metadata(), None) => restored_index_values(child.key()),
            None => Vec::from_iter(unlocated_parent(child.metadata()).map(|_| unlocated(child.key().namespace()))),
        };
        values.extend((&**child as &dyn Any).downcast_ref().into_iter().flat_map(shared_managers));
        values
    };
    // This fails if the index exists. After any other failure, `unwanted` reports that it is missing.
    _ = informer.try_index(OWNER_INDEX, owner);
    let cache = Arc::downgrade(&informer.0);
    let is_explored = Box::new(move || cache.upgrade().is_some_and(|cache| cache.shared().trace.is_enabled()));
    let resource = informer.resource().clone();
    ChildKind {
        resource: resource.clone(),
        cache: informer.0.clone(),
        waiting: Arc::new(Mutex::new(Dependencies::new(random_seed()))),
        claims: None,
        tracker: Arc::new(Tracker { resource, memory: Mutex::default(), is_explored, owner: OnceLock::new() }),
        objects: Box::new(informer.clone()),
        is_metadata_only: K::is_metadata_only(),
        is_json: TypeId::of::<K>() == TypeId::of::<DynamicObject>(),
        schema: Mutex::default(),
    }
}

impl ChildKind {
    pub(super) fn has_schema(&self, now: Time, max_age: Duration) -> bool {
        self.schema.lock().as_ref().is_some_and(|(requested, _)| now.since(*requested) <= max_age)
    }

    /// Keeps what an OpenAPI document shows. A failure is not kept, because a new CRD appears in it a moment late.
    pub(super) fn schema_read(&self, requested: Time, document: &[u8]) -> Result<(), Error> {
        self.tracker.memory.lock().schema_read(StatusSchema::read(document, &self.resource), requested);
        let fields = immutable_fields_in_schema(document, &self.resource);
        let fields = fields.ok_or_else(|| Error::TryAgain(format!("{} has no schema yet", self.resource)))?;
        *self.schema.lock() = Some((requested, fields));
        Ok(())
    }
}

impl ChildCache for ChildKind {
    fn resource(&self) -> &Resource {
        &self.resource
    }

    fn covers(&self, namespace: &str) -> bool {
        self.cache.covers(namespace)
    }

    fn label_selector(&self) -> Option<&str> {
        self.cache.scope().label_selector.as_deref()
    }

    fn field_selector(&self) -> Option<&str> {
        self.cache.scope().field_selector.as_deref()
    }

    fn is_filtered(&self) -> bool {
        self.cache.filter().is_some()
    }

    fn is_absent(&self) -> bool {
        self.cache.status().is_absent()
    }

    fn is_metadata_only(&self) -> bool {
        self.is_metadata_only
    }

    fn lists(&self) -> u64 {
        self.cache.status().lists.load(Ordering::Relaxed)
    }

    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        self.objects.get(key)
    }

    fn is_undecodable(&self, key: &Key) -> bool {
        self.cache.undecodable(key).is_some()
    }

    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(self.objects.children(parent_uid, manager)?)
    }

    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(self.objects.orphans(parent, manager)?)
    }

    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        Ok(self.objects.unwanted(parent, is_wanted)?)
    }

    fn can_share(&self, key: &Key) -> bool {
        self.is_json && self.covers(key.namespace()) && self.label_selector().or(self.field_selector()).is_none()
    }

    fn shared(&self, manager: &str) -> Result<Vec<Key>, Failure> {
        Ok(self.objects.shared(manager)?)
    }

    fn watch(&self, parent: &Key, child: &Key) {
        self.waiting.lock().register(parent, Query::Key(child.clone()));
    }

    fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure> {
        self.tracker.readiness(child)
    }

    fn final_readiness(&self, child: &ChildState) -> Option<Readiness> {
        if self.tracker.judge().is_final() { self.readiness(child).ok() } else { None }
    }

    fn changed(&self, child: &ChildState) {
        self.tracker.changed(child);
    }

    fn is_schema_due(&self, now: Time) -> bool {
        self.tracker.judge().uses_schema() && self.tracker.memory.lock().is_schema_due(now)
    }

    fn is_schema_wanted(&self) -> bool {
        self.tracker.memory.lock().is_schema_wanted()
    }

    fn immutable_fields(&self) -> Option<Vec<ImmutableField>> {
        self.schema.lock().as_ref().map(|(_, fields)| fields.clone())
    }
}

impl<K: Object + Serialize> Objects for InformerHandle<K> {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.0.store.get(key)?))
    }

    fn shared(&self, manager: &str) -> Result<Vec<Key>, Error> {
        Ok(self.by_index(OWNER_INDEX).try_get(manager)?.iter().map(|object| object.key().to_key()).collect())
    }

    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>> {
        Some(Box::new(object.downcast_ref::<Obj<K>>()?.clone()))
    }

    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error> {
        let children = self.by_index(OWNER_INDEX).try_get(&unlocated(namespace))?;
        Ok(children.iter().filter_map(|child| unlocated_parent(child.metadata()).map(String::from)).collect())
    }

    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let controlled = self.by_index(OWNER_INDEX).try_get(parent_uid)?;
        let children = controlled.iter().filter(|child| is_child_of(child.metadata(), manager));
        Ok(children.map(|child| (child.key().to_key(), Box::new(child.clone()) as _)).collect())
    }

    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let index = self.by_index(OWNER_INDEX);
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
        let undecodable = self.0.store.undecodable();
        let mut unwanted = Vec::new();
        for child in self.by_index(OWNER_INDEX).try_get(&parent.reference.uid)?.iter() {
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
