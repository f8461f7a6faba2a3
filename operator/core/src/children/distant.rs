//! [`DistantChild`]: a child of a namespaced parent that is in another namespace, or is cluster-scoped.
//!
//! Its parent cannot own it: Kubernetes would delete a namespaced child at once, and a cluster-scoped one never. So the
//! parent's Namespace is its controlling owner, and its [marker](super::marker) has the parent's key. Kubernetes then
//! deletes the child with that Namespace, and a release that does not know the marker takes it for another's object.
//!
//! The child belongs to whichever parent has that key, so a parent that is created again takes it over.

use super::child::Options;
use super::is_built_in_group;
use super::marker::{ANNOTATION, Marker, Origin};
use super::parent::Parent;
use super::retention::{Retention, is_workload};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Meta, OwnerReference, Resource};
use serde_json::Value;

/// The resource of the owners of distant children.
pub const NAMESPACES: Resource = Resource::cluster("", "v1", "namespaces", "Namespace");

/// An object that claims to be a distant child. Anyone who may edit it can make that claim.
pub struct DistantChild<'a> {
    marker: Marker<'a>,
    origin: Origin<'a>,
    /// False after a restore from a backup.
    has_owner: bool,
}

impl<'a> DistantChild<'a> {
    /// `None` unless `object` has such a marker, and no other controlling owner than its parent's Namespace.
    pub fn of(object: &'a impl Meta) -> Option<Self> {
        let marker = Marker::parse(object.annotation(ANNOTATION)?)?;
        let origin = marker.origin?;
        let owner = object.owners().find(|owner| owner.controller);
        let has_owner = owner.is_some();
        let is_claim = owner.is_none_or(|owner| origin.is_in(owner.api_version, owner.kind, owner.name));
        is_claim.then_some(DistantChild { marker, origin, has_owner })
    }

    /// True if its parent is an object of `parents`.
    pub(super) fn is_of(&self, parents: &Resource) -> bool {
        parents.group == self.origin.group && parents.kind == self.origin.kind
    }

    /// The key of its parent, if that is an object of `parents`, and `manager` has applied the child.
    pub fn parent(&self, parents: &Resource, manager: &str) -> Option<Key> {
        (self.is_of(parents) && self.marker.manager == manager).then(|| self.origin.key())
    }

    /// The [value for its parent's key](distant_index_value), and the uid under which that parent's other children are.
    pub fn index_values(&self) -> Vec<String> {
        let mut values = Vec::from([index_value(self.origin, self.marker.manager)]);
        values.extend(self.has_owner.then(|| self.marker.parent_uid.into()));
        values
    }
}

/// The index value of the distant children that `manager` has applied for any object of `parents` with this key.
pub fn distant_index_value(parents: &Resource, parent: &Key, manager: &str) -> String {
    let origin =
        Origin { group: &parents.group, kind: &parents.kind, namespace: parent.namespace(), name: parent.name() };
    index_value(origin, manager)
}

fn index_value(origin: Origin<'_>, manager: &str) -> String {
    format!("distant/{origin} {manager}")
}

/// The key of the parent of `child`, if that is a distant child.
pub(crate) fn distant_parent(child: &Value) -> Option<Key> {
    Some(Marker::of(child)?.origin?.key())
}

/// Checks that the objects of `parents` can have distant children of the resource `children`.
///
/// # Errors
///
/// If they cannot. The message has the cause and the cure.
pub fn check_distant_kind(parents: &Resource, children: &Resource) -> Result<(), String> {
    let runs_pods = is_workload(children) && is_built_in_group(&children.group);
    if parents.kind.is_empty() {
        Err(format!("children elsewhere record their parent's kind, which {parents} lacks; use Resource::dynamic"))
    } else if runs_pods || Retention::of(children) == Retention::HoldsData {
        Err(format!(
            "{children} run Pods or hold data, so they cannot be outside their parent's namespace; declare them with \
             Controller::manages_kind, or make the parents' kind cluster-scoped"
        ))
    } else {
        Ok(())
    }
}

/// Checks that `parent` can have a distant child with these `options`. The error completes a sentence about that child.
pub(super) fn check_distant_child(parent: &Parent, options: &Options) -> Result<(), String> {
    let refused = [
        (options.adopt, "adopt, which would let one tenant take another's object"),
        (options.create_only, "create_only, because it may be deleted and created again during a restore"),
        (options.keep, "keep, because it may be deleted and created again during a restore"),
        (options.outlive_parent, "outlive_parent, because only its owner keeps other parents from adopting it"),
    ];
    match refused.iter().find(|(is_set, _)| *is_set) {
        Some((_, option)) => Err(format!("it cannot have the option {option}")),
        None if parent.key.name().contains(' ') => Err("its parent's name must not have a space".into()),
        None => Ok(()),
    }
}

/// The controlling owner of the distant children of `parent`, whose Namespace has this `uid`.
///
/// It lacks `blockOwnerDeletion`, for which some clusters require a permission on the Namespace's finalizers.
pub(super) fn namespace_reference(parent: &Parent, uid: &str) -> OwnerReference {
    OwnerReference {
        api_version: NAMESPACES.api_version(),
        kind: (*NAMESPACES.kind).into(),
        name: parent.key.namespace().into(),
        uid: uid.into(),
        controller: Some(true),
        block_owner_deletion: None,
    }
}
