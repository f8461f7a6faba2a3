//! [`Parent`]: the state that a set of children was computed from, and which children may be deleted for it.

use super::marker::{ANNOTATION, Marker};
use crate::object::{
    Key, LossyObjectMeta, Meta, Obj, Object, OwnerError, OwnerReference, Version, controller_reference,
};
use alloc::sync::Arc;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;

/// The object that is being reconciled, as the reconciler saw it.
pub struct Parent {
    /// Its key.
    pub key: Key,
    /// The owner reference for its children.
    pub reference: OwnerReference,
    /// The controller's field manager.
    pub manager: Arc<str>,
    /// Its `metadata.generation`.
    pub generation: Option<i64>,
    /// It has a deletion timestamp.
    pub is_terminating: bool,
    is_orphaning: bool,
    version: Version,
    labels_and_annotations: u64,
}

impl Parent {
    /// Fails if the object was not read from a server.
    pub fn new<T: Object>(object: &Obj<T>, manager: Arc<str>) -> Result<Self, OwnerError> {
        let metadata = object.metadata();
        Ok(Parent {
            key: object.key().to_key(),
            reference: controller_reference(object)?,
            manager,
            generation: metadata.generation(),
            is_terminating: metadata.is_terminating(),
            is_orphaning: metadata.finalizers().any(|name| name == "orphan"),
            version: object.version().to_version(),
            labels_and_annotations: labels_and_annotations(metadata),
        })
    }

    /// True if `live` is not being deleted, and differs at most in its status and finalizers.
    pub fn is_current(&self, live: &LossyObjectMeta) -> bool {
        let has_same_inputs = self.generation.is_some()
            && self.generation == live.generation
            && self.labels_and_annotations == labels_and_annotations(live);
        live.uid == self.reference.uid
            && !live.is_terminating()
            && (self.version == *live.resource_version || has_same_inputs)
    }

    /// True if this controller may delete `child` when it is not wanted. A terminating parent deletes a terminating
    /// child again, to learn whether it is gone.
    pub fn may_delete(&self, child: &impl Meta) -> bool {
        let is_owned = child.owners().any(|owner| owner.controller && owner.uid == self.reference.uid);
        let is_ours = match child.annotation(ANNOTATION) {
            Some(text) => Marker::parse(text).is_some_and(|marker| self.wrote(&marker) && !marker.keep),
            // The garbage collector is about to delete it anyway.
            None => self.is_terminating,
        };
        is_owned && is_ours && (self.is_terminating || !child.is_terminating()) && !self.is_orphaning
    }

    pub(super) fn wrote(&self, marker: &Marker<'_>) -> bool {
        marker.parent_uid == self.reference.uid && marker.manager == &*self.manager
    }
}

fn labels_and_annotations(metadata: &impl Meta) -> u64 {
    let pairs = metadata.labels().chain([("", "")]).chain(metadata.annotations());
    pairs.fold(0, |hash, pair| FixedState::default().hash_one((hash, pair)))
}
