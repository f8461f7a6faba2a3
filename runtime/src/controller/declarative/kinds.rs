//! [`ChildKind`]: the cache of one kind of children, without its object type.

use crate::error::Error;
use crate::informer::{AnyCache, InformerHandle};
use informer_core::__private::Parent;
use informer_core::object::{DecodeError, Meta};
use informer_core::{DynamicObject, Key, Obj, Object, Resource, UidRef, VersionRef};
use serde::Serialize;
use serde_json::Value;
use std::any::Any;

/// Shared by all controllers and shards that manage the informer's kind.
const OWNER_INDEX: &str = "informer:controller-uid";

/// A cached object of any type.
pub(crate) trait Cached: Send + Sync {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>);
    fn to_json(&self) -> Result<Value, Error>;
}

impl<K: Object + Serialize> Cached for Obj<K> {
    fn identity(&self) -> (UidRef<'_>, VersionRef<'_>) {
        (self.uid(), self.version())
    }

    fn to_json(&self) -> Result<Value, Error> {
        let json = match (&**self as &dyn Any).downcast_ref::<DynamicObject>() {
            Some(object) => serde_json::from_str(object.json()),
            None => serde_json::to_value(&**self),
        };
        let mut json: Value = json
            .map_err(DecodeError::from)
            .map_err(|error| Error::Context(format!("cannot serialize {}: {error}", self.key())))?;
        // Writes need these as preconditions, even if a transform has removed them.
        let metadata = json.get_mut("metadata").filter(|metadata| metadata.is_object());
        let metadata =
            metadata.ok_or_else(|| Error::Context(format!("{} is serialized without metadata", self.key())))?;
        (metadata["uid"], metadata["resourceVersion"]) =
            (self.uid().to_string().into(), self.version().as_str().into());
        Ok(json)
    }
}

/// An object, and the preconditions for deleting it.
pub(crate) struct Target {
    pub(super) key: Key,
    pub(super) uid: String,
    pub(super) version: String,
}

pub(crate) trait ChildKind: Send + Sync {
    fn resource(&self) -> &Resource;
    fn cache(&self) -> &(dyn AnyCache + 'static);
    fn is_metadata_only(&self) -> bool;
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    /// The children that may be deleted for `parent` and are not wanted, including those that do not decode.
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Target>, Error>;
}

pub(crate) fn child_kind<K: Object + Serialize>(informer: &InformerHandle<K>) -> Box<dyn ChildKind> {
    let owner =
        |child: &Obj<K>| child.metadata().owners().find(|owner| owner.controller).map(|owner| owner.uid.to_string());
    // This fails if the index exists. After any other failure, `unwanted` reports that it is missing.
    _ = informer.try_index(OWNER_INDEX, owner);
    Box::new(informer.clone())
}

impl<K: Object + Serialize> ChildKind for InformerHandle<K> {
    fn resource(&self) -> &Resource {
        &self.0.resource
    }

    fn cache(&self) -> &(dyn AnyCache + 'static) {
        &*self.0
    }

    fn is_metadata_only(&self) -> bool {
        K::is_metadata_only()
    }

    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.0.store.get(key)?))
    }

    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Target>, Error> {
        let (mut targets, undecodable) = (Vec::new(), self.0.store.undecodable());
        for child in self.by_index(OWNER_INDEX).try_get(&parent.reference.uid)?.iter() {
            let key = child.key().to_key();
            if !is_wanted(&key)
                && parent.may_delete(child.metadata())
                && undecodable.iter().all(|bad| *bad.key() != key)
            {
                targets.push(Target { key, uid: child.uid().to_string(), version: child.version().to_string() });
            }
        }
        for child in undecodable.iter().filter(|child| !is_wanted(child.key()) && parent.may_delete(child.metadata())) {
            targets.push(Target {
                key: child.key().clone(),
                uid: child.metadata().uid.clone(),
                version: child.version().to_string(),
            });
        }
        // An owner reference does not reach across namespaces.
        targets.retain(|target| ["", target.key.namespace()].contains(&parent.key.namespace()));
        Ok(targets)
    }
}
