//! [`Leftover`]: what to do with an object that a parent controls, and that the reconciler has not applied.
//!
//! The first row that fits decides. *Delete* becomes `AwaitDeletion` for an object that is being deleted already.
//!
//! | The object | Other condition | Decision |
//! |---|---|---|
//! | Any | The parent is being deleted with the orphan policy | Leave |
//! | Is missing, or the parent does not control it | | Leave |
//! | Has no marker | It is cached, and its `managedFields` are missing or show our marker | Read |
//! | Has no marker | The parent is being deleted | **Delete** |
//! | Has no marker, or not ours | | Leave |
//! | Is kept | Its owner reference has the parent's API version | Leave |
//! | Is kept | It is cached | Read |
//! | Is kept | | Patch |
//! | Is prunable | This process has applied it, or the parent is being deleted | **Delete** |
//! | Is prunable | It is cached, and has no `managedFields` | Read |
//! | Is prunable | Its `managedFields` show that another client has created it | Copy |
//! | Is prunable | | **Delete** |
//!
//! An object with the marker of a [distant](super::distant) child is in another's namespace, and needs more proof:
//!
//! | The object | Decision |
//! |---|---|
//! | Has the marker of another key or field manager, is kept, or is not controlled by the parent's Namespace | Leave |
//! | Has the marker of another uid, and the parent is being deleted, so that a later one may exist | Leave |
//! | Is cached, and has no `managedFields` | Read |
//! | Has no entry in `managedFields` in which we own the marker | Copy |
//! | Is any other | **Delete** |

use super::desired::owners_with;
use super::marker::{ANNOTATION, Marker};
use super::parent::Parent;
use super::step::{Stored, guarded};
use crate::json::{field, managed_fields};
use crate::view::{OwnerView, metadata};
use informer_core::object::Meta;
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

/// What the marker of an object says about pruning it.
enum Marking {
    Missing,
    /// It is of another parent or field manager, or has an unknown format.
    Foreign,
    Kept,
    Prunable,
}

impl Parent {
    /// True if the metadata alone shows that [`leftover`](Self::leftover) would leave the object.
    pub fn leaves(&self, child: &impl Meta) -> bool {
        let owner = child.owners().find(|owner| owner.controller && owner.uid == self.reference.uid);
        let Some(owner) = owner.filter(|_| !self.is_orphaning) else { return true };
        match self.marking(child.annotation(ANNOTATION)) {
            Marking::Foreign => true,
            Marking::Kept => owner.api_version == self.reference.api_version,
            Marking::Missing | Marking::Prunable => false,
        }
    }

    /// True if `live` is a child of this parent that is never pruned, and is not being deleted.
    pub(crate) fn keeps(&self, live: &Value) -> bool {
        let is_kept = Marker::of(live).is_some_and(|marker| marker.keep && self.wrote(&marker));
        is_kept && !metadata(live).is_terminating()
    }

    /// Follows the module's table. `was_applied` is true if this process has applied the object, under the same uid.
    pub fn leftover(&self, stored: &Stored, was_applied: bool) -> Leftover {
        let live = stored.object();
        if Marker::of(live).is_some_and(|marker| marker.origin.is_some()) {
            return self.distant_leftover(stored);
        }
        let is_parent = |owner: &OwnerView<'_>| owner.has_uid(&self.reference.uid);
        let Some(owner) = metadata(live).controller().filter(is_parent) else { return Leftover::Leave };
        if self.is_orphaning {
            return Leftover::Leave;
        }

        let is_cached = matches!(stored, Stored::Cached(_));
        let has_managed_fields = !managed_fields(live).is_empty();
        match self.marking(metadata(live).annotation(ANNOTATION)) {
            // A transform may have removed the annotations.
            Marking::Missing if is_cached && (!has_managed_fields || self.has_written_marker(live)) => Leftover::Read,
            // The garbage collector is about to delete it anyway.
            Marking::Missing if self.is_terminating => deletion(live),
            Marking::Missing | Marking::Foreign => Leftover::Leave,

            Marking::Kept if owner.api_version() == Some(&self.reference.api_version) => Leftover::Leave,
            Marking::Kept if is_cached => Leftover::Read,
            Marking::Kept => {
                let patch = json!({"metadata": {"ownerReferences": owners_with(self, metadata(live))}});
                Leftover::Patch(guarded(patch, live))
            }

            Marking::Prunable if was_applied || self.is_terminating => deletion(live),
            Marking::Prunable if is_cached && !has_managed_fields => Leftover::Read,
            Marking::Prunable if has_managed_fields && self.is_copy(live) => Leftover::Copy,
            Marking::Prunable => deletion(live),
        }
    }

    /// Follows the module's second table.
    pub(crate) fn distant_leftover(&self, stored: &Stored) -> Leftover {
        let live = stored.object();
        let marker = Marker::of(live).filter(|marker| self.is_origin_of(marker) && !marker.keep);
        let is_ours = marker.is_some_and(|marker| self.wrote(&marker) || !self.is_terminating);
        let has_owner = metadata(live).controller().is_some_and(|owner| self.origin().is_in_owner(owner));
        if !is_ours || !has_owner || self.is_orphaning {
            Leftover::Leave
        } else if matches!(stored, Stored::Cached(_)) && managed_fields(live).is_empty() {
            Leftover::Read
        } else if self.has_written_marker(live) {
            deletion(live)
        } else {
            Leftover::Copy
        }
    }

    fn marking(&self, annotation: Option<&str>) -> Marking {
        let Some(annotation) = annotation else { return Marking::Missing };
        match Marker::parse(annotation).filter(|marker| self.wrote(marker)) {
            None => Marking::Foreign,
            Some(Marker { keep: true, .. }) => Marking::Kept,
            Some(Marker { keep: false, .. }) => Marking::Prunable,
        }
    }

    /// The client that creates an object owns all of its fields, whatever `managedFields` it has copied.
    fn is_copy(&self, live: &Value) -> bool {
        !self.has_written_marker(live) && !self.has_written(live, &["ownerReferences"])
    }

    fn has_written_marker(&self, live: &Value) -> bool {
        self.has_written(live, &["annotations", ANNOTATION])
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
