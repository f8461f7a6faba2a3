//! [`Snapshot`]: what the leader's informers have when a reconcile begins.

use super::server::{Objects, PARENTS, key};
use crate::object::{DynamicObject, Key, Obj, Object, Resource};
use crate::operator::Readiness;
use crate::operator::children::{ImmutableField, Parent};
use crate::reconcile::{Cached, Caches, ChildCache, ChildState, Failure, FleetCache, KeyAndObject};
use crate::reconcile::{Policy, Rules, SharedPace, Unwanted, dynamic};
use crate::time::Time;
use serde_json::Value;
use std::prelude::rust_2024::*;

pub(super) const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

pub(super) struct Snapshot {
    rules: Rules,
    kinds: [Kind; 2],
}

struct Kind(Resource, Vec<Obj<DynamicObject>>);

pub(super) fn decode(object: &Value, resource: &Resource) -> Obj<DynamicObject> {
    dynamic(object.to_string().as_bytes(), resource).unwrap()
}

impl Snapshot {
    pub(super) fn of(objects: &Objects) -> Self {
        let finalizer = Some("example.com/cleanup".into());
        let policy = Policy { ready_type: Some("Ready".into()), owns_condition: true, finalizer, ..Policy::default() };
        let kinds = [SERVICES, SECRETS].map(|resource| {
            let objects = objects.values().filter(|object| object["kind"] == *resource.kind);
            Kind(resource.clone(), objects.map(|object| decode(object, &resource)).collect())
        });
        Snapshot { rules: Rules::new(PARENTS, Some(policy), true), kinds }
    }
}

impl Caches for Snapshot {
    fn rules(&self) -> &Rules {
        &self.rules
    }
    fn kind(&self, index: usize) -> &dyn ChildCache {
        &self.kinds[index]
    }
    fn kind_count(&self) -> usize {
        self.kinds.len()
    }
    fn fleet(&self) -> Option<&dyn FleetCache> {
        None
    }
    fn has_foreign_parents(&self) -> bool {
        false
    }
    fn pace(&self) -> Option<&dyn SharedPace> {
        None
    }
    fn install_changes(&self) -> u64 {
        0
    }
    fn parent_lists(&self) -> u64 {
        1
    }
    fn are_parents_absent(&self) -> bool {
        false
    }
}

impl ChildCache for Kind {
    fn resource(&self) -> &Resource {
        &self.0
    }
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.1.iter().find(|object| object.key() == key.borrowed())?.clone()))
    }
    fn children(&self, _: &str, _: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(self.1.iter().map(|object| (object.key().to_key(), Box::new(object.clone()) as _)).collect())
    }
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        let controlled = self.1.iter().filter(|object| !parent.leaves(object.metadata())).map(|object| Unwanted {
            key: key(object.key().name()),
            uid: object.uid().to_string(),
            cached: Some(Box::new(object.clone())),
        });
        Ok(controlled.filter(|child| !is_wanted(&child.key)).collect())
    }
    fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure> {
        Ok(Readiness::of(&*child.object()?))
    }
    fn orphans(&self, _: &Key, _: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(Vec::new())
    }
    fn can_share(&self, _: &Key) -> bool {
        false
    }
    fn shared(&self, _: &str) -> Result<Vec<Key>, Failure> {
        Ok(Vec::new())
    }
    fn covers(&self, _: &str) -> bool {
        true
    }
    fn label_selector(&self) -> Option<&str> {
        None
    }
    fn field_selector(&self) -> Option<&str> {
        None
    }
    fn is_absent(&self) -> bool {
        false
    }
    fn is_metadata_only(&self) -> bool {
        false
    }
    fn lists(&self) -> u64 {
        1
    }
    fn is_undecodable(&self, _: &Key) -> bool {
        false
    }
    fn watch(&self, _: &Key, _: &Key) {}
    fn changed(&self, _: &ChildState) {}
    fn is_schema_due(&self, _: Time) -> bool {
        false
    }
    fn is_schema_wanted(&self) -> bool {
        false
    }
    fn immutable_fields(&self) -> Option<Vec<ImmutableField>> {
        None
    }
}
