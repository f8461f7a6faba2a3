//! [`Parent`]: the state that a set of children was computed from.

use super::marker::Marker;
use super::note::{NOTE_PREFIX, Notes};
use crate::object::{
    Key, LossyObjectMeta, Meta, Obj, Object, OwnerError, OwnerReference, Version, controller_reference,
};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;

/// The object that is being reconciled, as the reconciler saw it.
pub struct Parent {
    /// The parent's key.
    pub key: Key,
    /// The owner reference for its children.
    pub reference: OwnerReference,
    /// The controller's field manager.
    pub manager: Arc<str>,
    /// The parent's `metadata.generation`.
    pub generation: Option<i64>,
    /// The parent has a deletion timestamp.
    pub is_terminating: bool,
    /// The parent's `metadata.resourceVersion`.
    pub version: Version,
    /// What this controller has recorded on it.
    pub notes: Notes,
    pub(super) is_orphaning: bool,
    labels_and_annotations: u64,
}

impl Parent {
    /// Describes the parent `object` of a reconcile. Fails if the object was not read from a server.
    pub fn new<T: Object>(object: &Obj<T>, manager: Arc<str>) -> Result<Self, OwnerError> {
        let metadata = object.metadata();
        Ok(Parent {
            key: object.key().to_key(),
            reference: controller_reference(object)?,
            notes: Notes::of(metadata, &manager),
            manager,
            generation: metadata.generation(),
            is_terminating: metadata.is_terminating(),
            is_orphaning: metadata.finalizers().any(|name| name == "orphan"),
            version: object.version().to_version(),
            labels_and_annotations: labels_and_annotations(metadata),
        })
    }

    /// True if `live` is not being deleted, and differs at most in its status, finalizers and notes.
    pub fn is_current(&self, live: &LossyObjectMeta) -> bool {
        let has_same_inputs = self.generation.is_some()
            && self.generation == live.generation
            && self.labels_and_annotations == labels_and_annotations(live);
        live.uid == self.reference.uid
            && !live.is_terminating()
            && (self.version == *live.resource_version || has_same_inputs)
    }

    /// The field manager of the update that precedes an apply in a repair.
    pub fn repair_manager(&self) -> String {
        format!("{}-repair", self.manager)
    }

    pub(super) fn wrote(&self, marker: &Marker<'_>) -> bool {
        marker.parent_uid == self.reference.uid && marker.manager == &*self.manager
    }
}

fn labels_and_annotations(metadata: &impl Meta) -> u64 {
    let annotations = metadata.annotations().filter(|(name, _)| !name.starts_with(NOTE_PREFIX));
    let pairs = metadata.labels().chain([("", "")]).chain(annotations);
    pairs.fold(0, |hash, pair| FixedState::default().hash_one((hash, pair)))
}
