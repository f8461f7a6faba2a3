//! Finds the children that have no owner reference: they outlive their parent, or were restored from a backup.
//!
//! The uid in such a child's marker may be that of an earlier parent. A child with `outlive_parent` also has the name
//! of its parent. Any other may belong to each parent that can have children in its namespace.

use super::former_parent::recorded_name;
use super::marker::{ANNOTATION, Marker};
use super::parent::Parent;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Meta;
use serde_json::Value;

/// The index value of an object in `namespace` that has no controlling owner. `None` if it is no child.
pub fn ownerless_index_value(namespace: &str, object: &impl Meta) -> Option<String> {
    let marker = Marker::parse(object.annotation(ANNOTATION)?)?;
    Some(index_value(namespace, recorded_name(object, marker.parent_uid).unwrap_or_default()))
}

fn index_value(namespace: &str, parent: &str) -> String {
    format!("ownerless/{namespace}/{parent}")
}

impl Parent {
    /// The index values of the objects that it [may have](Self::may_have): its uid, and those of the ownerless objects
    /// that are cluster-scoped or in one of `namespaces`.
    pub fn index_queries(&self, namespaces: &BTreeSet<&str>) -> Vec<String> {
        let mut queries = Vec::from([self.reference.uid.clone()]);
        for namespace in namespaces.iter().chain(&[""]) {
            queries.extend([self.key.name(), ""].map(|name| index_value(namespace, name)));
        }
        queries
    }

    /// True if it controls `object`, or if that has no owner, is this controller's, and names no other parent.
    pub fn may_have(&self, object: &impl Meta) -> bool {
        if let Some(owner) = object.owners().find(|owner| owner.controller) {
            return owner.uid == self.reference.uid;
        }
        let Some(marker) = object.annotation(ANNOTATION).and_then(Marker::parse) else { return false };
        let names_other = recorded_name(object, marker.parent_uid).is_some_and(|name| name != self.key.name());
        marker.manager == &*self.manager && !names_other
    }

    /// True if `live` has a marker of this controller, for whichever parent.
    pub(crate) fn has_manager_of(&self, live: &Value) -> bool {
        Marker::of(live).is_some_and(|marker| marker.manager == &*self.manager)
    }
}
