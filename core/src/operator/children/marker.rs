//! [`Marker`]: the annotation that identifies a child. It is a stored format; see `INTERNALS.md`.

use crate::object::Meta;
use crate::operator::view::metadata;
use core::fmt;
use serde_json::Value;

pub(super) const ANNOTATION: &str = "informer-child";
pub(super) const FIELDS_ANNOTATION: &str = "informer-child-fields";
pub(super) const PARENT_ANNOTATION: &str = "informer-child-parent";
pub(super) const LEASE_ANNOTATION: &str = "informer-child-lease";
/// The child was created again with another client's count of zero. Its next update removes the annotation.
pub(super) const CARRIED_ZERO_ANNOTATION: &str = "informer-child-carried-zero";

/// The annotations that the library writes on a child.
pub(in crate::operator) const OWN_ANNOTATIONS: [&str; 5] =
    [ANNOTATION, FIELDS_ANNOTATION, PARENT_ANNOTATION, LEASE_ANNOTATION, CARRIED_ZERO_ANNOTATION];

/// The content hash of a create-only child, whose contents are never compared.
pub(super) const CREATE_ONLY_HASH: u64 = 0;

/// The parsed annotation: the child's parent, content hash and field manager.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Marker<'a> {
    pub(super) parent_uid: &'a str,
    /// Of the applied body, or [`CREATE_ONLY_HASH`].
    pub(super) hash: u64,
    /// The child is never pruned. It has `Child::keep` or `Child::outlive_parent`.
    pub(super) keep: bool,
    pub(super) manager: &'a str,
}

impl<'a> Marker<'a> {
    pub(super) fn of(object: &'a Value) -> Option<Self> {
        Marker::parse(metadata(object).annotation(ANNOTATION)?)
    }

    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.strip_prefix("1 ")?.splitn(4, ' ');
        Some(Marker {
            parent_uid: parts.next()?,
            hash: u64::from_str_radix(parts.next()?, 16).ok()?,
            keep: parts.next()? != "prune",
            manager: parts.next()?,
        })
    }
}

/// Whether an object that a parent controls may be a child of `manager`. False if its marker names another manager.
pub fn is_child_of(object: &impl Meta, manager: &str) -> bool {
    object.annotation(ANNOTATION).and_then(Marker::parse).is_none_or(|marker| marker.manager == manager)
}

/// True if an object has the marker of a child that may be pruned. `None` matches any field manager.
pub fn is_prunable_child_of(object: &impl Meta, manager: Option<&str>) -> bool {
    let marker = object.annotation(ANNOTATION).and_then(Marker::parse);
    marker.is_some_and(|marker| !marker.keep && manager.is_none_or(|manager| marker.manager == manager))
}

/// The hash of what was last applied to a child.
pub(in crate::operator) fn content_hash(object: &Value) -> Option<u64> {
    Marker::of(object).map(|marker| marker.hash)
}

impl fmt::Display for Marker<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "1 {} {:016x} {} {}",
            self.parent_uid,
            self.hash,
            if self.keep { "keep" } else { "prune" },
            self.manager
        )
    }
}
