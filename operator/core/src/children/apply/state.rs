//! [`State`]: the response that a call awaits. Each group of states has the file of its name, which handles them.

use super::io::Applied;
use crate::children::child::Dependents;
use crate::children::deletion::{Deletion, Proof};
use crate::children::memory::DiagnosisKey;
use crate::children::note::Note;
use crate::children::refusal::Refusal;
use crate::children::repair::{Additions, Diagnoser, ImmutableChange, Repair};
use crate::children::rival::Rival;
use alloc::boxed::Box;
use alloc::string::String;
use serde_json::Value;

pub(super) enum State {
    /// The call has not started, or has ended.
    Idle,
    /// Reads the child from the cache or the server.
    Reading,
    /// Holds the apply to diagnose, unless the schema is read for the fields annotation.
    ReadingSchema(Option<RefusedApply>),
    /// Reads the parent, because the child is about to be created.
    CheckingCreation,
    /// A patch that precedes the apply, or replaces it.
    Patching,
    Applying(Target),
    /// Another client is deleting the child, and its released values are being noted.
    NotingValues,
    /// The child is up to date, and the parent gets the note that it has existed, or loses that of its released values.
    UpdatingNote(Applied),

    Adoption(AdoptionState),
    Job(JobState),
    Unchanged(UnchangedState),
    Diagnosis(DiagnosisState),
    Removal(RemovalState),
    Recreate(RecreateState),
    Plan(PlanState),
}

/// The object that an apply was decided on.
pub(super) enum Target {
    Missing,
    Cached,
    /// An object from the server. Holds the body of the apply, because a refusal can then be diagnosed.
    Read(Value),
}

pub(super) struct RefusedApply {
    pub(super) body: Value,
    pub(super) refusal: Refusal,
}

pub(super) enum AdoptionState {
    /// Asks for the parent with this uid, for which the child was applied.
    CheckingFormerParent(String),
    ConfirmingParent,
}

pub(super) enum JobState {
    /// Reads the parent.
    ReadingNote,
    NotingSuccess(Note),
    SettingTtl,
}

pub(super) enum UnchangedState {
    /// A dry run of this patch, which adds the fields annotation.
    CheckingAnnotation(Value),
    Annotating,
}

pub(super) enum DiagnosisState {
    Diagnosing(OpenDiagnosis),
    Repairing(Repair),
    /// The repair has met a conflict, and may still fit the newer object, which is being read.
    RebasingRepair(Repair),
}

/// A diagnosis in progress, and what its outcome is cached under.
pub(super) struct OpenDiagnosis {
    pub(super) diagnoser: Box<Diagnoser>,
    pub(super) key: DiagnosisKey,
}

pub(super) enum RemovalState {
    /// A dry run of the patch.
    Checking(Box<Removal>),
    Removing(Box<Removal>),
}

/// The removal of the additions to the stored object.
pub(super) struct Removal {
    pub(super) additions: Additions,
    pub(super) rival: Rival,
    pub(super) moment: Moment,
}

/// When in a call a removal is made.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Moment {
    /// The child needs no other write.
    Unchanged,
    BeforeWrite,
    AfterApply,
}

pub(super) enum RecreateState {
    /// A dry run of the new object.
    CheckingReplacement(ImmutableChange, Dependents),
    ConfirmingParent(Proof),
    /// Writes what has to survive a restart between the delete and the create.
    UpdatingNote(Deletion),
    /// Holds the reason.
    Deleting(String),
}

/// Each is a dry run.
pub(super) enum PlanState {
    /// Holds the body of the apply, unless the run would send only patches.
    Writing(Option<Value>),
    Deleting(Dependents),
    Replacing(Dependents),
}
