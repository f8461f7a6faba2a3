//! [`Marker`]: the annotation that identifies a child. It is a stored format; see `INTERNALS.md`.

use crate::view::{OwnerView, metadata};
use core::fmt;
use informer_core::object::{Key, Meta};
use serde_json::Value;

pub(super) const ANNOTATION: &str = "informer-child";
pub(super) const FIELDS_ANNOTATION: &str = "informer-child-fields";
pub(super) const PARENT_ANNOTATION: &str = "informer-child-parent";
pub(super) const LEASE_ANNOTATION: &str = "informer-child-lease";
pub(super) const STATED_ZERO_ANNOTATION: &str = "informer-child-stated-zero";

/// The annotations that the library writes on a child.
pub(crate) const OWN_ANNOTATIONS: [&str; 5] =
    [ANNOTATION, FIELDS_ANNOTATION, PARENT_ANNOTATION, LEASE_ANNOTATION, STATED_ZERO_ANNOTATION];

/// The content hash of a create-only child, whose contents are never compared.
pub(super) const CREATE_ONLY_HASH: u64 = 0;

/// The parsed annotation: the child's parent, content hash and field manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Marker<'a> {
    pub(super) parent_uid: &'a str,
    /// Of the applied body, or [`CREATE_ONLY_HASH`].
    pub(super) hash: u64,
    /// The child is never pruned. It has `Child::keep` or `Child::outlive_parent`.
    pub(super) keep: bool,
    pub(super) manager: &'a str,
    /// Set for a [distant](super::distant) child, whose marker has the format 2.
    pub(super) origin: Option<Origin<'a>>,
}

/// Where the parent of a distant child is. It is written as `example.com/Share/shop/token`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin<'a> {
    pub(super) group: &'a str,
    pub(super) kind: &'a str,
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
}

impl<'a> Origin<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let mut parts = text.split('/');
        let origin =
            Origin { group: parts.next()?, kind: parts.next()?, namespace: parts.next()?, name: parts.next()? };
        (parts.next().is_none() && !origin.namespace.is_empty() && !origin.name.is_empty()).then_some(origin)
    }

    pub(super) fn key(self) -> Key {
        Key::new(self.namespace, self.name)
    }

    /// True if the object of this type and name is the parent's Namespace.
    pub(super) fn is_in(self, api_version: &str, kind: &str, name: &str) -> bool {
        api_version == "v1" && kind == "Namespace" && name == self.namespace
    }

    /// True if `owner` is the parent's Namespace.
    pub(super) fn is_in_owner(self, owner: OwnerView<'_>) -> bool {
        let [api_version, kind, name] =
            [owner.api_version(), owner.kind(), owner.name()].map(Option::unwrap_or_default);
        self.is_in(api_version, kind, name)
    }
}

impl fmt::Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}/{}", self.group, self.kind, self.namespace, self.name)
    }
}

impl<'a> Marker<'a> {
    pub(super) fn of(object: &'a Value) -> Option<Self> {
        Marker::parse(metadata(object).annotation(ANNOTATION)?)
    }

    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (format, fields) = text.split_once(' ')?;
        let mut parts = fields.splitn(4, ' ');
        let parent_uid = parts.next()?;
        let hash = u64::from_str_radix(parts.next()?, 16).ok()?;
        let keep = parts.next()? != "prune";
        let rest = parts.next()?;
        match format {
            "1" => Some(Marker { parent_uid, hash, keep, manager: rest, origin: None }),
            "2" => {
                let (origin, manager) = rest.split_once(' ')?;
                Some(Marker { parent_uid, hash, keep, manager, origin: Some(Origin::parse(origin)?) })
            }
            _ => None,
        }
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
pub(crate) fn content_hash(object: &Value) -> Option<u64> {
    Marker::of(object).map(|marker| marker.hash)
}

impl fmt::Display for Marker<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Marker { parent_uid, hash, manager, .. } = self;
        let fate = if self.keep { "keep" } else { "prune" };
        match self.origin {
            None => write!(f, "1 {parent_uid} {hash:016x} {fate} {manager}"),
            Some(origin) => write!(f, "2 {parent_uid} {hash:016x} {fate} {origin} {manager}"),
        }
    }
}
