//! [`Deletion`]: the only way to delete a child. It can be made only from a [`Proof`].
//!
//! Each part of a proof is a type that only the code which has checked it can construct.

use super::child::Dependents;
use super::leftover::Prunable;
use super::marker::Marker;
use super::parent::ConfirmedParent;
use super::refusal::Refusal;
use super::repair::ImmutableChange;
use crate::rollout::StuckPod;
use crate::view::metadata;
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// Why a child may be deleted.
#[derive(Debug)]
pub enum Proof {
    /// The object is a child that the reconciler does not want.
    Unwanted(Prunable),
    /// Only a new object can be what the reconciler wants, and the server would create it.
    Replaced(ImmutableChange, ValidReplacement, Dependents),
    /// The object is a Pod that keeps a child from being updated.
    Stuck(StuckPod),
}

/// The object that would be created in place of a child has passed a dry run.
#[derive(Debug)]
pub struct ValidReplacement(());

impl ValidReplacement {
    /// Reads the result of that dry run. The server finds that the name is taken only after validation and admission.
    pub(super) fn of<T>(dry_run: &Result<T, Refusal>) -> Option<Self> {
        matches!(dry_run, Ok(_) | Err(Refusal::AlreadyExists)).then_some(ValidReplacement(()))
    }
}

/// A request to delete one state of one child.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deletion {
    /// A precondition.
    pub uid: String,
    /// A precondition, so that any change since the proof makes the request fail.
    pub version: String,
    /// What happens to the objects that the child owns.
    pub dependents: Dependents,
    /// For the log.
    pub reason: String,
}

impl Deletion {
    /// Deletes `live`, the state that `proof` is about, for a `parent` that the server still has.
    pub fn new(live: &Value, proof: Proof, parent: ConfirmedParent) -> Self {
        let (dependents, reason) = match proof {
            Proof::Unwanted(_) if parent.is_terminating() => (Dependents::Delete, "its parent is being deleted".into()),
            Proof::Unwanted(_) => (Dependents::Delete, "the reconciler no longer applies it".into()),
            Proof::Stuck(_) => (Dependents::Delete, "it is not ready, and its StatefulSet has a newer template".into()),
            Proof::Replaced(change, _, dependents) => {
                let orphans = if dependents == Dependents::Orphan { "; its dependents stay" } else { "" };
                (dependents, format!("the desired object has changed the immutable {change}{orphans}"))
            }
        };
        Deletion::of(live, dependents, reason)
    }

    /// Deletes the distant child `live`, if the parent in its marker is gone. `parent` is what the server has under that
    /// parent's key, from a read after that of `live`. It is `None` if the server has said that there is no such object.
    pub(crate) fn after_parent(live: &Value, _: Prunable, parent: Option<&Value>) -> Option<Self> {
        let uid = Marker::of(live)?.parent_uid;
        let is_gone = parent.is_none_or(|parent| metadata(parent).uid().is_some_and(|other| other != uid));
        is_gone.then(|| Deletion::of(live, Dependents::Delete, "its parent was deleted".into()))
    }

    fn of(live: &Value, dependents: Dependents, reason: String) -> Self {
        let uid = metadata(live).uid().unwrap_or_default().into();
        let version = metadata(live).resource_version().unwrap_or_default().into();
        Deletion { uid, version, dependents, reason }
    }
}
