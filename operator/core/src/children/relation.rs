//! [`Relation`]: who a stored object belongs to.

use super::marker::{Marker, Origin};
use super::parent::Parent;
use crate::view::{OwnerView, metadata};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

const ADVICE: &str = "use Child::shared to set only some of its fields, or use Child::adopt to take it over, which \
                      deletes it with its parent or when it is no longer applied";

/// How an object with a child's name relates to the parent and its controller.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Relation<'a> {
    /// The object has this parent's marker.
    Marked,
    /// We have applied it, but an edit such as `kubectl replace` has removed the marker.
    Unmarked,
    /// The parent controls it without a marker of its own, as after an upgrade from hand-written code.
    Legacy,
    /// This controller applied it for another uid: it was restored from a backup, or has outlived its parent.
    EarlierParent(Marker<'a>),
    /// The object has the marker of another field manager.
    OtherManager(&'a str),
    /// The object has neither a marker nor a controlling owner.
    Unowned,
    /// The object has this other controlling owner.
    Controlled(OwnerView<'a>),
    /// The object is a distant child of this other parent, or of another field manager.
    OtherOrigin(Origin<'a>),
}

impl<'a> Relation<'a> {
    /// Classifies `live`. `is_known_child` makes an object without a marker or an owner count as the parent's.
    pub(super) fn of(live: &'a Value, parent: &Parent, is_known_child: bool) -> Self {
        let owner = metadata(live).controller();
        let marker = Marker::of(live);
        if let Some(marker @ Marker { origin: Some(origin), .. }) = marker {
            return match owner.filter(|owner| !origin.is_in_owner(*owner)) {
                Some(owner) => Relation::Controlled(owner),
                None if !parent.is_origin_of(&marker) => Relation::OtherOrigin(origin),
                None if parent.wrote(&marker) => Relation::Marked,
                None => Relation::EarlierParent(marker),
            };
        }
        if let Some(owner) = owner.filter(|owner| !owner.has_uid(&parent.reference.uid)) {
            return Relation::Controlled(owner);
        }
        let has_our_entry = || metadata(live).apply_of(&parent.manager).is_some();
        match marker {
            Some(marker) if parent.wrote(&marker) => Relation::Marked,
            Some(marker) if marker.manager == &*parent.manager => Relation::EarlierParent(marker),
            Some(marker) if marker.parent_uid == parent.reference.uid || owner.is_none() => {
                Relation::OtherManager(marker.manager)
            }
            Some(_) | None if owner.is_some() => Relation::Legacy,
            Some(_) | None if is_known_child || has_our_entry() => Relation::Unmarked,
            Some(_) | None => Relation::Unowned,
        }
    }

    /// True if `live` has this parent's marker, and no other controlling owner.
    pub(super) fn is_marked(live: &'a Value, parent: &Parent) -> bool {
        Relation::of(live, parent, false) == Relation::Marked
    }

    /// Why the object may not be written, if it may not.
    pub(super) fn conflict(&self, may_adopt: bool) -> Option<String> {
        match self {
            Relation::Controlled(owner) => Some(format!(
                "it is controlled by the {} {} with uid {}",
                owner.kind().unwrap_or_default(),
                Value::from(owner.name()),
                Value::from(owner.uid())
            )),
            Relation::OtherOrigin(origin) => Some(format!("it belongs to the {} {}", origin.kind, origin.key())),
            Relation::OtherManager(manager) if !may_adopt => Some(format!("it is managed by {manager:?}; {ADVICE}")),
            Relation::Unowned if !may_adopt => Some(format!("it exists without an owner; {ADVICE}")),
            Relation::Marked
            | Relation::Unmarked
            | Relation::Legacy
            | Relation::EarlierParent(_)
            | Relation::OtherManager(_)
            | Relation::Unowned => None,
        }
    }

    /// Why writing the object adopts it, if it does.
    pub(super) fn adoption(&self, lacks_owner: bool) -> Option<String> {
        match self {
            Relation::Marked if lacks_owner => Some("its owner reference was removed".into()),
            Relation::Marked | Relation::Controlled(_) | Relation::OtherOrigin(_) => None,
            Relation::Unmarked => Some("its owner reference and annotation were removed".into()),
            Relation::Legacy => Some("its parent controlled it, but it had no annotation".into()),
            Relation::EarlierParent(marker) => {
                Some(format!("it was applied for an earlier parent with uid {}", marker.parent_uid))
            }
            Relation::OtherManager(manager) => Some(format!("it was managed by {manager:?}")),
            Relation::Unowned => Some("it had no owner".into()),
        }
    }
}
