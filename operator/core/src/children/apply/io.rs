//! The inputs and outputs of [`Apply`](super::Apply).

use crate::children::child::Dependents;
use crate::children::created::Past;
use crate::children::deletion::Deletion;
use crate::children::former_parent::FormerParent;
use crate::children::immutable::ImmutableField;
use crate::children::parent::Parent;
use crate::children::refusal::Refusal;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Resource, UidRef, VersionRef};
use informer_core::time::Duration;
use serde_json::Value;

/// Where a child is applied.
#[derive(Clone, Copy)]
pub struct Setting<'a> {
    /// The parent as the reconciler saw it.
    pub parent: &'a Parent,
    /// The resource of the parent.
    pub parent_resource: &'a Resource,
    /// The resource of the child.
    pub resource: &'a Resource,
    /// What the call may do.
    pub mode: ApplyMode,
    /// How often the child's informer has listed.
    pub lists: u64,
    /// Whether the child has existed. `None` leaves out the protection of data, as the pinned transcripts do.
    pub created: Option<Past>,
}

/// What a call may do to a child that is not up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApplyMode {
    /// Write it.
    Write,
    /// Show with dry runs what would be written.
    Plan,
    /// Nothing, because the parent is being deleted.
    ReadOnly,
}

/// What the cache has under the child's key.
pub enum CacheEntry<'a> {
    /// Nothing.
    Missing,
    /// Nothing, but it has reported the deletion of this object since the last call.
    Deleted(Value),
    /// Only the server can tell: the object does not decode, or the cache's filter may hide it.
    Unknown,
    /// An object.
    #[allow(missing_docs)]
    Present { uid: UidRef<'a>, version: VersionRef<'a> },
}

/// What comes next.
#[derive(Debug, PartialEq)]
pub enum ApplyStep {
    /// Send this request.
    Send(ApplyRequest),
    /// The call has succeeded.
    Done(Applied),
    /// The call has failed.
    Fail(ApplyFailure),
}

/// A request. Unless it says otherwise, it is about the child, and its response is an [`ApplyResponse::Server`].
#[derive(Debug, PartialEq)]
#[allow(missing_docs)]
pub enum ApplyRequest {
    /// Respond with [`ApplyResponse::Cached`].
    ReadCache,
    GetChild,
    GetParent,
    GetFormerParent(FormerParent),
    /// Respond as to a GET of the parent with this uid. Only a consistent list can show that there is none.
    FindFormerParent(String),
    /// Respond with [`ApplyResponse::Schema`], from a document that was requested at most this long ago.
    GetSchema {
        max_age: Duration,
    },
    Patch {
        format: PatchFormat,
        purpose: Purpose,
        body: Value,
    },
    /// A dry run that fails for an unknown field, as an apply would.
    DryRunCreate(Value),
    /// A merge patch.
    PatchParent(Value),
    Delete(Deletion),
    DryRunDelete(Deletion),
}

/// The format of a patch. An apply is forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum PatchFormat {
    Apply,
    Merge,
    Json,
}

/// How a patch is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// As the controller's field manager.
    Write,
    /// As the parent's `repair_manager`.
    Repair,
    /// As a dry run that fails for an unknown field, because it stands in for an apply or a removal.
    Rehearsal,
    /// As a dry run that ignores unknown fields.
    Probe,
    /// As a [`Probe`](Self::Probe) by the `repair_manager`. That has never applied a field, so its apply removes none.
    Addition,
}

/// The response to an [`ApplyRequest`].
pub enum ApplyResponse {
    /// The response body, or why the request has failed.
    Server(Result<Vec<u8>, Refusal>),
    /// The object that [`CacheEntry::Present`] has described.
    Cached(Value),
    /// The immutable fields in the schema of the child's kind; `None` if that could not be read.
    Schema(Option<Vec<ImmutableField>>),
}

/// A child that is up to date, or whose repair is delayed.
#[derive(Debug, PartialEq)]
pub struct Applied {
    /// The child.
    pub object: ChildObject,
    /// This call has created or changed it.
    pub was_changed: bool,
    /// Another client or admission has changed it, and its repair is delayed.
    pub is_contested: bool,
}

/// A child in the form that is at hand.
#[derive(Debug, PartialEq)]
pub enum ChildObject {
    /// The object that [`CacheEntry::Present`] has described.
    Cached,
    /// From the cache or the server.
    Parsed(Value),
    /// The response to an apply.
    Response(Vec<u8>),
}

/// Why a call has failed.
#[derive(Debug, PartialEq, Eq)]
pub enum ApplyFailure {
    /// The last request has failed.
    Request,
    /// The server has refused the apply. Holds advice, if there is any.
    Refused(Option<String>),
    /// The server has refused the apply, and the child is not recreated for this reason.
    NotRecreated(&'static str),
    /// The server has refused the apply, and then the dry run of a replacement.
    InvalidReplacement,
    /// An object of this name is not this parent's, for this reason.
    NameTaken(String),
    /// An object of this name is being deleted. The child can be created once it is gone.
    Terminating,
    /// The child has had data and is missing. It is created again once the annotation of this name allows that.
    #[allow(missing_docs)]
    Lost { note: String },
    /// The child needs a note, which would exceed the limit of its parent's annotations.
    NoRoomForNote,
    /// The server has a newer parent, or none.
    ParentChanged,
    /// Something else has changed, or has to.
    TryAgain(String),
    /// The response is not what was requested.
    BadResponse,
}

/// Something to report or to arrange.
#[derive(Debug, PartialEq)]
pub enum ApplyEvent {
    /// The child's contents are about to be written.
    Writing(Alteration),
    /// The object was adopted, for this reason.
    Adopted(String),
    /// These fields of other clients were removed.
    Repaired(String),
    /// A NetworkPolicy has another effect, although its rules are the same. Record this as an Event.
    PolicyTypesCorrected(String),
    /// The object was deleted, for this reason.
    Recreated(String),
    /// The child is written again and again. Describes the rival, if there is one.
    Rewritten(Option<String>),
    /// Log this mistake of the reconciler.
    Warning(String),
    /// Run the parent again after this delay at the latest.
    RunAfter(Duration),
    /// No event will show that the name has become free.
    NameNotWatched,
    /// The parent has had the child, which this annotation records. Add it to the parent's `CreatedChildren`.
    #[allow(missing_docs)]
    HasExisted { name: String, text: String },
    /// A plan has this write.
    Planned(PlannedWrite),
    /// A plan shows this warning about the child.
    PlanWarning(String),
    /// A plan is incomplete, because the last request was refused.
    Unchecked,
    /// A plan is incomplete, because a dry run cannot show how nulls are stored.
    UncheckedNulls,
}

/// What a write does to a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alteration {
    /// It undoes another client's edit, changes only our metadata, or is one that never waits for a rollout.
    Repair,
    /// It creates the child.
    Create,
    /// It gives the child other contents than were last applied.
    Change,
}

/// What a run would do to the child.
#[derive(Debug, PartialEq)]
#[allow(missing_docs)]
pub enum PlannedWrite {
    Create { after: Value },
    Change { before: Value, after: Value },
    UnknownChange,
    Recreate { before: Value, after: Value, dependents: Dependents },
}
