//! Which objects of a managed kind are cached.

use super::distant::DistantChild;
use super::marker::ANNOTATION;
use super::shared;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::decode::Encoded;
use informer_core::object::{Meta, OwnerRef, Resource};
use serde::Deserialize;
use serde::de::IgnoredAny;

/// True if the object can be a child of an object of one of the resources `parents`. Any other becomes one only through a write.
pub fn can_be_child(object: &Encoded<'_>, parents: &[Resource]) -> bool {
    let metadata = object.metadata();
    // A resource that was parsed from its name has no kind.
    let is_parent = |owner: OwnerRef<'_>| {
        parents.iter().any(|parent| parent.group == owner.group() && ["", owner.kind].contains(&&*parent.kind))
    };
    // Without a controller, a child outlives its parent, was restored from a backup, or has lost its owner in an edit.
    let is_free = !metadata.owners().any(|owner| owner.controller);
    if metadata.owners().any(is_parent) || (is_free && metadata.annotation(ANNOTATION).is_some()) {
        return true;
    }
    if DistantChild::of(&metadata).is_some_and(|child| parents.iter().any(|parent| child.is_of(parent))) {
        return true;
    }
    let entries = object.metadata_as::<Entries>().unwrap_or_default().managed_fields;
    entries.iter().any(|entry| entry.manager.starts_with(shared::PREFIX) || (is_free && entry.has_anchor()))
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Entries {
    managed_fields: Vec<Entry>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Entry {
    manager: String,
    operation: String,
    fields_v1: FieldSet,
}

#[derive(Default, Deserialize)]
struct FieldSet {
    #[serde(default, rename = "f:metadata")]
    metadata: MetadataSet,
}

#[derive(Default, Deserialize)]
struct MetadataSet {
    #[serde(rename = "f:generateName")]
    anchor: Option<IgnoredAny>,
}

impl Entry {
    /// The [anchor](super::step::ANCHOR) is all that `kubectl replace` may leave of a child.
    fn has_anchor(&self) -> bool {
        self.operation == "Apply" && self.fields_v1.metadata.anchor.is_some()
    }
}
