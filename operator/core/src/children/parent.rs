//! [`Parent`]: the state that a set of children was computed from.

use super::marker::{Marker, Origin};
use super::note::{NOTE_PREFIX, Note, Notes};
use super::tracking::TrackingKeys;
use crate::json::hash;
use crate::view::metadata;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::hash::BuildHasher;
use foldhash::quality::FixedState;
use informer_core::__private::informer::stored_version;
use informer_core::object::{
    Key, LossyObjectMeta, Meta, Obj, Object, OwnerError, OwnerReference, Resource, Version, controller_reference,
};
use serde_json::{Value, json};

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
    /// The parent's `metadata.resourceVersion`. In a plan it is the stored one, and not a placeholder.
    pub version: Version,
    /// What this controller has recorded on it.
    pub notes: Notes,
    pub(super) tracking_keys: TrackingKeys,
    /// The parent is being deleted with the orphan policy, so its children stay.
    pub(super) is_orphaning: bool,
    /// A hash of the parent's labels and annotations, without the notes.
    labels_and_annotations: u64,
}

/// The proof that what the reconciler wants follows from the parent that the server has.
#[derive(Clone, Copy, Debug)]
pub struct ConfirmedParent {
    is_terminating: bool,
}

impl ConfirmedParent {
    pub(super) fn is_terminating(self) -> bool {
        self.is_terminating
    }
}

impl Parent {
    /// Describes the parent `object` of a reconcile. Fails if the object was not read from a server.
    pub fn new<T: Object>(object: &Obj<T>, manager: Arc<str>) -> Result<Self, OwnerError> {
        let metadata = object.metadata();
        Ok(Parent {
            key: object.key().to_key(),
            reference: controller_reference(object)?,
            notes: Notes::of(metadata, &manager),
            tracking_keys: TrackingKeys::of(metadata),
            manager,
            generation: metadata.generation(),
            is_terminating: metadata.is_terminating(),
            is_orphaning: metadata.finalizers().any(|name| name == "orphan"),
            version: Version::new(stored_version(object.version().as_str())),
            labels_and_annotations: labels_and_annotations(metadata),
        })
    }

    /// Checks the parent against `live`, the object on the server. `None` if that is being deleted, or differs in more than its
    /// status, finalizers and notes.
    pub fn confirm(&self, live: &Value) -> Option<ConfirmedParent> {
        // Only text keeps the fields that are stored as raw JSON.
        let metadata = serde_json::from_str(&live["metadata"].to_string()).ok()?;
        self.is_current(&metadata).then_some(ConfirmedParent { is_terminating: false })
    }

    /// Checks a parent that is being deleted against `live`, the server's object with its uid. `None` if that object is not
    /// being deleted, because a restore of etcd has undone the deletion.
    pub fn confirm_deletion(&self, live: Option<&Value>) -> Option<ConfirmedParent> {
        let is_restored = live.is_some_and(|live| !metadata(live).is_terminating());
        (self.is_terminating && !is_restored).then_some(ConfirmedParent { is_terminating: true })
    }

    /// True if `live` is this parent, is not being deleted, and would give the same children.
    pub(super) fn is_current(&self, live: &LossyObjectMeta) -> bool {
        // Without a generation, only the version shows that the spec is unchanged.
        let has_same_inputs = self.generation.is_some()
            && self.generation == live.generation
            && self.labels_and_annotations == labels_and_annotations(live);
        live.uid == self.reference.uid
            && !live.is_terminating()
            && (self.version == *live.resource_version || has_same_inputs)
    }

    /// A hash that changes with each edit of the spec, the labels or the annotations.
    pub(crate) fn edition(&self) -> u64 {
        // The version stands in for a missing generation.
        let contents = self.generation.ok_or(self.version.as_str());
        FixedState::default().hash_one((contents, self.labels_and_annotations))
    }

    /// The field manager of the update that precedes an apply in a repair.
    pub fn repair_manager(&self) -> String {
        format!("{}-repair", self.manager)
    }

    /// What the markers of its distant children say about it.
    pub(super) fn origin(&self) -> Origin<'_> {
        let (group, _) = self.reference.api_version.split_once('/').unwrap_or_default();
        Origin { group, kind: &self.reference.kind, namespace: self.key.namespace(), name: self.key.name() }
    }

    /// True if `marker` is that of a distant child which this controller has applied for any parent with this key.
    pub(super) fn is_origin_of(&self, marker: &Marker<'_>) -> bool {
        marker.origin == Some(self.origin()) && marker.manager == &*self.manager
    }

    /// True if the object with this key is out of reach of an owner reference to the parent.
    pub(crate) fn is_distant_from(&self, child: &Key) -> bool {
        !["", child.namespace()].contains(&self.key.namespace())
    }

    /// True if `marker` names this parent and this controller.
    pub(super) fn wrote(&self, marker: &Marker<'_>) -> bool {
        marker.parent_uid == self.reference.uid && marker.manager == &*self.manager
    }
}

fn labels_and_annotations(metadata: &impl Meta) -> u64 {
    let annotations = metadata.annotations().filter(|(name, _)| !name.starts_with(NOTE_PREFIX));
    let separator = ("", "");
    let pairs = metadata.labels().chain([separator]).chain(annotations);
    pairs.fold(0, |hash, pair| FixedState::default().hash_one((hash, pair)))
}

impl Note {
    /// The name of the annotation for a child.
    pub fn name(parent: &Parent, resource: &Resource, child: &Key) -> String {
        // A parent may be restored into another namespace.
        let child = if child.namespace() == parent.key.namespace() { child.name() } else { child.as_str() };
        let identity = json!([*parent.manager, resource.group, resource.kind, child]);
        format!("{NOTE_PREFIX}{:016x}", hash(&identity))
    }

    /// The merge patch of the parent that records this note.
    pub fn patch(&self, parent: &Parent, resource: &Resource, child: &Key) -> Value {
        annotations_patch(
            parent,
            json!({Note::name(parent, resource, child): self.text(&parent.manager, resource, child)}),
        )
    }

    /// The merge patch of the parent that removes the notes with these names.
    pub fn removal<'a>(parent: &Parent, names: impl IntoIterator<Item = &'a str>) -> Value {
        annotations_patch(parent, names.into_iter().map(|name| (name, Value::Null)).collect())
    }
}

impl Notes {
    /// The note about a child of `parent`.
    pub fn get(&self, parent: &Parent, resource: &Resource, child: &Key) -> Option<Note> {
        if self.is_empty() {
            return None;
        }
        self.named(&Note::name(parent, resource, child)).cloned()
    }
}

/// The merge patch of these annotations. Its uid keeps it from changing a later parent of the same name.
pub(super) fn annotations_patch(parent: &Parent, annotations: Value) -> Value {
    json!({"metadata": {"uid": parent.reference.uid, "annotations": annotations}})
}
