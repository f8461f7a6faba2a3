//! [`ChildKind`]: the cache of one kind of children, without its object type.
//!
//! It implements the core's [`ChildCache`] from three parts: the informer, the queries of `child_index`, and the
//! `tracker`.

use super::child_index::{Objects, add_index};
use super::claims::Claims;
use super::tracker::Tracker;
use crate::base::clock::random_seed;
use crate::base::error::Error;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Mutex, OnceLock};
use crate::informers::informer::{AnyCache, InformerHandle};
use informer_core::time::{Duration, Time};
use informer_core::{DynamicObject, Key, Object, Resource};
use informer_operator::__private::children::{ImmutableField, Parent, immutable_fields_in_schema};
use informer_operator::__private::controller::{Dependencies, Query};
use informer_operator::__private::readiness::StatusSchema;
use informer_operator::__private::reconcile::{Cached, ChildCache, ChildState, Failure, KeyAndObject, Unwanted};
use informer_operator::Readiness;
use serde::Serialize;
use std::any::TypeId;
use std::collections::BTreeSet;

/// One kind of children of one controller.
pub(crate) struct ChildKind {
    pub(crate) resource: Resource,
    pub(crate) cache: Arc<dyn AnyCache>,
    /// The keys to reconcile when an object changes that has no owner reference to them.
    pub(crate) waiting: Arc<Mutex<Dependencies>>,
    /// Set if a change of only the status runs no parent. It may be declared after the kind.
    pub(crate) ignores_status: Arc<OnceLock<()>>,
    /// Set for the StatefulSets of a `Reconciler`.
    pub(crate) claims: Option<Claims>,
    /// The parents are namespaced, and may have these children elsewhere.
    pub(crate) allows_distant: bool,
    /// Judges the readiness of the children.
    pub(super) tracker: Arc<Tracker>,
    /// The queries that depend on the object type.
    pub(super) objects: Box<dyn Objects>,
    is_metadata_only: bool,
    /// The objects are cached as JSON, which alone can be searched for shared fields at little cost.
    is_json: bool,
    schema: Mutex<Option<Schema>>,
}

/// What the kind's OpenAPI document has shown.
struct Schema {
    requested: Time,
    immutable_fields: Vec<ImmutableField>,
}

/// Makes the objects of `informer` a kind of children.
pub(crate) fn child_kind<K: Object + Serialize>(informer: &InformerHandle<K>) -> ChildKind {
    // Drift correction, readiness and the protection of data in a prune read fields that a projection may lack.
    const { assert!(K::PROJECTION.is_none(), "a projection cannot be the cache of children: use manages_kind()") };
    add_index(informer);
    let cache = Arc::downgrade(&informer.0);
    let is_explored = Box::new(move || cache.upgrade().is_some_and(|cache| cache.shared().operator.trace.is_enabled()));
    let resource = informer.resource().clone();
    ChildKind {
        resource: resource.clone(),
        cache: informer.0.clone(),
        waiting: Arc::new(Mutex::new(Dependencies::new(random_seed()))),
        ignores_status: Arc::new(OnceLock::new()),
        claims: None,
        allows_distant: false,
        tracker: Arc::new(Tracker { resource, memory: Mutex::default(), is_explored, owner: OnceLock::new() }),
        objects: Box::new(informer.clone()),
        is_metadata_only: K::is_metadata_only(),
        is_json: TypeId::of::<K>() == TypeId::of::<DynamicObject>(),
        schema: Mutex::default(),
    }
}

impl ChildKind {
    /// True if the schema was requested at most `max_age` ago.
    pub(super) fn has_schema(&self, now: Time, max_age: Duration) -> bool {
        self.schema.lock().as_ref().is_some_and(|schema| now.since(schema.requested) <= max_age)
    }

    /// Keeps what an OpenAPI document shows. A failure is not kept, because a new CRD appears in it a moment late.
    pub(super) fn schema_read(&self, requested: Time, document: &[u8]) -> Result<(), Error> {
        self.tracker.memory.lock().schema_read(StatusSchema::read(document, &self.resource), requested);
        let fields = immutable_fields_in_schema(document, &self.resource);
        let fields = fields.ok_or_else(|| Error::TryAgain(format!("{} has no schema yet", self.resource)))?;
        *self.schema.lock() = Some(Schema { requested, immutable_fields: fields });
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

    fn possible_children(&self, parent: &Parent, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<Key>, Failure> {
        Ok(self.objects.possible_children(parent, namespaces)?)
    }

    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        Ok(self.objects.unwanted(parent, is_wanted)?)
    }

    fn allows_distant(&self) -> bool {
        self.allows_distant
    }

    fn distant(&self, index_value: &str, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        Ok(self.objects.distant(index_value, is_wanted)?)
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

    fn immutable_fields(&self) -> Option<Vec<ImmutableField>> {
        self.schema.lock().as_ref().map(|schema| schema.immutable_fields.clone())
    }
}
