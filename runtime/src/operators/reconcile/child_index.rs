//! [`Objects`]: finds the children of a parent in an informer's cache, through one index.
//!
//! The index has six sorts of values. The first four rows exclude each other, and the first that applies decides. The
//! values of the last two rows are added to those.
//!
//! | The object | Its values | Queried by |
//! |---|---|---|
//! | is a distant child | `distant/…` with its parent's key, and that parent's uid | `distant`, `children` |
//! | has a controlling owner | the owner's uid | `children`, `possible_children`, `unwanted` |
//! | is a prunable child, as after a restore from a backup | `restored…`, with parts of its key | `orphans` |
//! | is a kept child that does not record where its parent is | `unlocated/NAMESPACE` | `unlocated_parents` |
//! | is any other child without an owner | `ownerless/NAMESPACE/`, and its parent's name if it has that | `possible_children` |
//! | is a `DynamicObject` with shared fields | the field manager of each parent that has some | `shared` |

use crate::base::error::Error;
use crate::informers::informer::InformerHandle;
use informer_core::object::Meta;
use informer_core::{DynamicObject, Key, LossyObjectMeta, Obj, Object};
use informer_operator::__private::children::{
    DistantChild, Parent, is_child_of, is_prunable_child_of, ownerless_index_value, shared_managers, unlocated_parent,
};
use informer_operator::__private::reconcile::{Cached, KeyAndObject, Unwanted};
use informer_operator::__private::rollout::{is_restored_child_of, restored_index_query, restored_index_values};
use serde::Serialize;
use std::any::Any;
use std::collections::BTreeSet;

/// Shared by all controllers and shards that manage the informer's kind.
const OWNER_INDEX: &str = "informer:controller-uid";

/// The queries of a kind of children that are compiled for each object type. The core's `ChildCache` documents those
/// of the same name.
pub(super) trait Objects: Send + Sync {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error>;
    fn possible_children(&self, parent: &Parent, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<Key>, Error>;
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error>;
    fn distant(&self, index_value: &str, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error>;
    /// True if [`distant`](Self::distant) has a child that decodes. It is safe to call under a lock.
    fn has_distant(&self, index_value: &str) -> bool;
    fn shared(&self, manager: &str) -> Result<Vec<Key>, Error>;
    /// The uids that the kept children in this namespace name without saying where to find them.
    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error>;
    /// Takes an object of this kind, as `Obj<K>`, out of `object`.
    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>>;
}

/// Adds the index that [`Objects`] needs.
pub(super) fn add_index<K: Object>(informer: &InformerHandle<K>) {
    // This fails if the index exists. After any other failure, `unwanted` reports that it is missing.
    _ = informer.try_index(OWNER_INDEX, index_values::<K>);
}

fn index_values<K: Object>(child: &Obj<K>) -> Vec<String> {
    let metadata = child.metadata();
    let owner = metadata.owners().find(|owner| owner.controller);
    let distant = DistantChild::of(metadata);
    let mut values = match (&distant, &owner) {
        (Some(distant), _) => distant.index_values(),
        (None, Some(owner)) => vec![owner.uid.to_string()],
        (None, None) if is_prunable_child_of(metadata, None) => restored_index_values(child.key()),
        (None, None) if unlocated_parent(metadata).is_some() => vec![unlocated(child.key().namespace())],
        (None, None) => Vec::new(),
    };
    if owner.is_none() && distant.is_none() {
        values.extend(ownerless_index_value(child.key().namespace(), metadata));
    }
    if let Some(object) = (&**child as &dyn Any).downcast_ref::<DynamicObject>() {
        values.extend(shared_managers(object));
    }
    values
}

/// Removes the outdated state of an object that does not decode, and adds the object if it has this `index_value`.
fn replace_with_undecodable(
    unwanted: &mut Vec<Unwanted>,
    key: &Key,
    metadata: &LossyObjectMeta,
    index_value: &str,
    is_wanted: &dyn Fn(&Key) -> bool,
) {
    unwanted.retain(|outdated| outdated.key != *key);
    let is_found = DistantChild::of(metadata).is_some_and(|it| it.index_values().iter().any(|it| it == index_value));
    if is_found && !is_wanted(key) {
        unwanted.push(Unwanted { key: key.clone(), uid: metadata.uid.clone(), cached: None });
    }
}

fn unlocated(namespace: &str) -> String {
    format!("unlocated/{namespace}")
}

impl<K: Object + Serialize> Objects for InformerHandle<K> {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.0.store.get(key)?))
    }

    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let controlled = self.by_index_of::<String>(OWNER_INDEX)?.try_get(parent_uid)?;
        let children = controlled.iter().filter(|child| is_child_of(child.metadata(), manager));
        Ok(children.map(|child| (child.key().to_key(), Box::new(child.clone()) as _)).collect())
    }

    fn orphans(&self, parent: &Key, manager: &str) -> Result<Vec<KeyAndObject>, Error> {
        let index = self.by_index_of::<String>(OWNER_INDEX)?;
        // The query only narrows the search, by the rarest part of the parent's key.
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

    fn possible_children(&self, parent: &Parent, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<Key>, Error> {
        let index = self.by_index_of::<String>(OWNER_INDEX)?;
        let mut keys = BTreeSet::new();
        for query in parent.index_queries(namespaces) {
            for child in index.try_get(&query)?.iter() {
                if parent.may_have(child.metadata()) {
                    keys.insert(child.key().to_key());
                }
            }
        }
        for child in self.0.store.undecodable().iter() {
            if parent.may_have(child.metadata()) {
                keys.insert(child.key().clone());
            }
        }
        Ok(keys)
    }

    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error> {
        let undecodable = self.0.store.undecodable();
        let mut unwanted = Vec::new();
        for child in self.by_index_of::<String>(OWNER_INDEX)?.try_get(&parent.reference.uid)?.iter() {
            let key = child.key().to_key();
            // If the latest state does not decode, the index has an outdated one.
            let is_outdated = || undecodable.iter().any(|bad| *bad.key() == key);
            if !is_wanted(&key) && !parent.leaves(child.metadata()) && !is_outdated() {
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

    fn distant(&self, index_value: &str, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Error> {
        let mut unwanted = Vec::new();
        for child in self.by_index_of::<String>(OWNER_INDEX)?.try_get(index_value)?.iter() {
            let key = child.key().to_key();
            if !is_wanted(&key) {
                unwanted.push(Unwanted { key, uid: child.uid().to_string(), cached: Some(Box::new(child.clone())) });
            }
        }
        for child in self.0.store.undecodable().iter() {
            replace_with_undecodable(&mut unwanted, child.key(), child.metadata(), index_value, is_wanted);
        }
        Ok(unwanted)
    }

    fn has_distant(&self, index_value: &str) -> bool {
        self.by_index_of::<String>(OWNER_INDEX).is_ok_and(|index| index.count(index_value) > 0)
    }

    fn shared(&self, manager: &str) -> Result<Vec<Key>, Error> {
        Ok(self
            .by_index_of::<String>(OWNER_INDEX)?
            .try_get(manager)?
            .iter()
            .map(|object| object.key().to_key())
            .collect())
    }

    fn as_cached(&self, object: &dyn Any) -> Option<Box<dyn Cached>> {
        Some(Box::new(object.downcast_ref::<Obj<K>>()?.clone()))
    }

    fn unlocated_parents(&self, namespace: &str) -> Result<Vec<String>, Error> {
        let children = self.by_index_of::<String>(OWNER_INDEX)?.try_get(&unlocated(namespace))?;
        Ok(children.iter().filter_map(|child| unlocated_parent(child.metadata()).map(String::from)).collect())
    }
}
