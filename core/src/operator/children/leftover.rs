//! [`Leftover`]: what to do with an object that a parent controls, and that the reconciler has not applied.

use super::desired::owners_with;
use super::marker::{ANNOTATION, Marker};
use super::parent::Parent;
use super::step::{Stored, guarded};
use crate::object::Meta;
use crate::operator::json::{field, managed_fields};
use crate::operator::view::metadata;
use serde_json::{Value, json};

/// The next request for a leftover object.
#[derive(Debug, PartialEq, Eq)]
pub enum Leftover {
    /// The object is gone, is kept, or is not this controller's.
    Leave,
    /// The object has a child's owner reference and marker, but another client created it. It stays.
    Copy,
    /// The cache does not show enough. Read the object from the server.
    Read,
    /// The object is being deleted already.
    AwaitDeletion,
    /// The object is kept. Send this merge patch, without which the garbage collector may not find its owner.
    Patch(Value),
    /// The object is shared. Withdraw our fields.
    Withdraw,
    /// Delete it.
    Delete(Prunable),
}

/// The proof that an object is a child of this parent and this controller, and may be pruned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prunable(());

impl Parent {
    /// True if the metadata alone shows that [`leftover`](Self::leftover) would leave the object.
    pub fn leaves(&self, child: &impl Meta) -> bool {
        let Some(owner) = child.owners().find(|owner| owner.controller && owner.uid == self.reference.uid) else {
            return true;
        };
        let Some(annotation) = child.annotation(ANNOTATION) else { return self.is_orphaning };
        let marker = Marker::parse(annotation).filter(|marker| self.wrote(marker));
        self.is_orphaning || marker.is_none_or(|marker| marker.keep && owner.api_version == self.reference.api_version)
    }

    /// True if `live` is a child of this parent that is never pruned, and is not being deleted.
    pub(crate) fn keeps(&self, live: &Value) -> bool {
        let is_kept = Marker::of(live).is_some_and(|marker| marker.keep && self.wrote(&marker));
        is_kept && !metadata(live).is_terminating()
    }

    /// Decides about one object. `was_applied` is true if this process has applied it, under the same uid.
    pub fn leftover(&self, stored: &Stored, was_applied: bool) -> Leftover {
        let live = stored.object();
        let metadata = metadata(live);
        let owner = metadata.controller().filter(|owner| owner.has_uid(&self.reference.uid));
        if self.is_orphaning {
            return Leftover::Leave;
        }
        let Some(owner) = owner else { return Leftover::Leave };

        let is_cached = matches!(stored, Stored::Cached(_));
        let has_entries = !managed_fields(live).is_empty();
        if metadata.annotation(ANNOTATION).is_none() {
            // A transform may have removed the annotations.
            if is_cached && (!has_entries || self.has_written(live, &["annotations", ANNOTATION])) {
                return Leftover::Read;
            }
            // The garbage collector is about to delete it anyway.
            return if self.is_terminating { deletion(live) } else { Leftover::Leave };
        }
        match Marker::of(live).filter(|marker| self.wrote(marker)) {
            None => Leftover::Leave,
            Some(Marker { keep: true, .. }) if owner.api_version() == Some(&self.reference.api_version) => {
                Leftover::Leave
            }
            Some(Marker { keep: true, .. }) if is_cached => Leftover::Read,
            Some(Marker { keep: true, .. }) => {
                Leftover::Patch(guarded(json!({"metadata": {"ownerReferences": owners_with(self, metadata)}}), live))
            }
            Some(_) if was_applied || self.is_terminating => deletion(live),
            Some(_) if is_cached && !has_entries => Leftover::Read,
            Some(_) if has_entries && self.is_copy(live) => Leftover::Copy,
            Some(_) => deletion(live),
        }
    }

    /// The client that creates an object owns all of its fields, whatever `managedFields` it has copied.
    fn is_copy(&self, live: &Value) -> bool {
        !self.has_written(live, &["annotations", ANNOTATION]) && !self.has_written(live, &["ownerReferences"])
    }

    /// True if our field manager owns this part of the metadata.
    fn has_written(&self, live: &Value, path: &[&str]) -> bool {
        let owns = |set| !path.iter().fold(set, |set, name| field(set, name)).is_null();
        metadata(live).managed_fields().any(|entry| entry.is_of(&self.manager) && owns(entry.metadata_fields()))
    }
}

fn deletion(live: &Value) -> Leftover {
    if metadata(live).is_terminating() { Leftover::AwaitDeletion } else { Leftover::Delete(Prunable(())) }
}
