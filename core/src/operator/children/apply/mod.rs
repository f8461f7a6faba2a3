//! [`Apply`]: the state machine that brings one child to its desired state.
//!
//! Each state awaits the response to one request. After most responses, the machine decides again from the stored object.
//!
//! ```text
//!           ┌─► Reading, ReadingSchema, ConfirmingParent, CheckingFormerParent, Patching ─┐
//!           ├─► ReadingNotes, NotingSuccess                      (a Job that runs once) ─┤
//!           ├─► CheckingCreation                         (a child with data or no owner) ─┤
//! decide ◄──┴────────────────────────────────────────────────────────────────────────────┘
//!    ├─ up to date ─► CheckingRecord ─► Recording ─► done
//!    └─► Applying ─► done
//!           └─ refused ─► Diagnosing ─┬─► Repairing ─► decide
//!                                     ├─► CheckingReplacement ─► ConfirmingDeletion ─► NotingDeletion ─► Deleting ─► Reading
//!                                     └─► error
//! ```
//!
//! A plan sends one dry run, in the state `Rehearsing`, in place of `Patching`, `Applying` and `Repairing`.

mod copies;
mod creation;
mod decide;
mod io;
mod job;
mod recreate;
mod rehearse;
mod rejection;
mod write;

pub(crate) use io::Alteration;
pub(crate) use io::{Applied, ApplyEvent, ApplyFailure, ChildObject};
pub use io::{ApplyRequest, ApplyResponse, ApplyStep, CacheEntry};
pub use io::{PatchFormat, PlannedWrite, Purpose};

use super::child::Dependents;
use super::created::Past;
use super::deletion::{Deletion, Proof};
use super::desired::Desired;
use super::fight::Rival;
use super::immutable::ImmutableField;
use super::memory::{ChildMemory, Circumstances};
use super::note::{Carried, Note};
use super::parent::Parent;
use super::refusal::Refusal;
use super::repair::{Diagnoser, ImmutableChange, Repair};
use super::step::{Known, Stored};
use crate::object::Resource;
use crate::object::number::parse_value;
use crate::time::Time;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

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
    /// If this is set, a claim, or a create-only Secret or ConfigMap, is not created a second time.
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

/// One call of `apply_child`. Call [`start`](Self::start), and then [`resume`](Self::resume) with the response to each request.
pub struct Apply<'a> {
    setting: Setting<'a>,
    desired: Desired,
    memory: ChildMemory,
    state: State,
    /// The child as it was last seen.
    stored: Stored,
    known: Known,
    schema: Schema,
    hash: u64,
    job: JobHistory,
    templates: TemplateHashes,
    creation: Creation,
    /// The Unix time of the parent's creation, once that of the child is allowed.
    parent_created: Option<u64>,
    /// The child is created in place of a lost one.
    pub(crate) is_renewal: bool,
    /// The values in the parent's note about the child.
    noted: Option<Carried>,
    effort: Effort,
    /// In a plan, the object on the server, once `stored` has the patches that would have been sent.
    unpatched: Option<Value>,
    events: Vec<ApplyEvent>,
    now: Time,
}

/// The response that the machine awaits.
enum State {
    /// It has not started, or has ended.
    Idle,
    Reading,
    /// The schema is needed for a record, or for the diagnosis of this refusal.
    ReadingSchema(Option<RefusedApply>),
    /// The child is about to be adopted.
    ConfirmingParent,
    /// Asks for the parent with this uid, for which the child was applied.
    CheckingFormerParent(String),
    /// Reads the parent, because the child is about to be created.
    CheckingCreation,

    ReadingNotes,
    NotingSuccess(Note),
    SettingTtl,

    /// A dry run of this patch, which adds the record of the immutable fields to an unchanged child.
    CheckingRecord(Value),
    Recording,
    /// A patch that precedes the apply, or replaces it.
    Patching,
    /// Holds the body if a refusal of it can be diagnosed.
    Applying(Option<Value>),
    /// Holds the body of the apply, unless the dry run has only patches.
    Rehearsing(Option<Value>),

    Diagnosing(Box<Diagnoser>, Circumstances, Refusal),
    Repairing(Repair),
    /// The repair has met a conflict, and may still fit the newer object.
    RebasingRepair(Repair),

    CheckingReplacement(ImmutableChange, Dependents),
    ConfirmingDeletion(Proof),
    /// Writes what has to survive a restart between the delete and the create.
    NotingDeletion(Deletion),
    /// Holds the reason.
    Deleting(String),
    RehearsingDeletion(Dependents),
    RehearsingReplacement(Dependents),
    /// Another client is deleting the child, and its released values are being noted.
    NotingValues,

    /// The child is up to date. Either the parent does not show yet that it has existed, or the note of its released
    /// values is no longer needed.
    UpdatingNote(Applied),
}

/// An apply that the server has refused.
struct RefusedApply {
    body: Value,
    refusal: Refusal,
}

/// What is known about the immutable fields in the schema of the child's kind.
enum Schema {
    Unread,
    Unavailable,
    /// A built-in kind has none there.
    Fields(Vec<ImmutableField>),
}

/// What the parent on the server says about creating the child.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Creation {
    Unchecked,
    Allowed,
    /// The child has existed before, and has had data.
    Forbidden,
}

/// Whether the parent has a note that the desired Job has succeeded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JobHistory {
    /// The cached parent shows none, but it may be behind, or may drop annotations.
    Unknown,
    HasRun,
    HasNotRun,
}

/// The hashes of the desired Pod template, with and without the marks that it copies from the parent.
#[derive(Default)]
struct TemplateHashes {
    /// Release 2aa2b9c has noted this one.
    with_copies: u64,
    without_copies: u64,
}

/// What this call has done so far.
#[derive(Default)]
struct Effort {
    decisions: u32,
    writes: Writes,
    /// At most one repair is made.
    has_repaired: bool,
    /// The change of another client that this call repairs.
    rival: Option<Rival>,
    /// Why this call adopts the object.
    adoption: Option<String>,
}

/// How far the writes to the child have come.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Writes {
    #[default]
    None,
    Sent,
    Effective,
}

impl<'a> Apply<'a> {
    /// Prepares a call. Store the [`memory`](Self::memory) again after each step, because the call may be cancelled.
    pub fn new(setting: Setting<'a>, desired: Desired, memory: ChildMemory) -> Self {
        let parent = setting.parent;
        let noted = match parent.notes.get(parent, setting.resource, &desired.key) {
            Some(Note::Released(carried)) => Some(carried),
            Some(Note::Succeeded { .. } | Note::Created) | None => None,
        };
        Apply {
            schema: if desired.is_built_in() { Schema::Fields(Vec::new()) } else { Schema::Unread },
            hash: desired.hash(),
            templates: TemplateHashes::default(),
            setting,
            desired,
            memory,
            state: State::Idle,
            stored: Stored::Missing,
            known: Known::default(),
            job: JobHistory::Unknown,
            creation: Creation::Unchecked,
            parent_created: None,
            is_renewal: false,
            noted,
            effort: Effort::default(),
            unpatched: None,
            events: Vec::new(),
            now: Time::ZERO,
        }
    }

    /// Decides from the cache, unless that is known to be behind.
    pub fn start(&mut self, now: Time, cached: CacheEntry<'_>) -> ApplyStep {
        self.now = now;
        if self.is_unchanged(&cached) {
            return self.succeed(ChildObject::Cached);
        }
        self.templates.with_copies = self.template_hash();
        self.desired.match_some(self.setting.parent, &Value::Null, |_| true);
        self.templates.without_copies = self.template_hash();
        self.desired.match_copies(self.setting.parent, &Value::Null);
        self.hash = self.desired.hash();
        self.recall_job();
        if let CacheEntry::Deleted(last_state) = &cached {
            self.desired.match_copies(self.setting.parent, last_state);
            self.hash = self.desired.hash();
            self.remember_deleted(last_state);
            self.remember_deleted_job(last_state);
            // The new object may adopt the Pods of the old one, so its templates keep their copies.
            self.desired.match_copies(self.setting.parent, &json!({"spec": last_state["spec"]}));
        }
        self.prepare_records();
        let settled = self.memory.last.as_ref().filter(|_| !self.memory.is_unsettled);
        match cached {
            _ if self.memory.rejection.is_some() => self.read(),
            CacheEntry::Missing | CacheEntry::Deleted(_) => self.decide(),
            CacheEntry::Present { version, .. } if settled.is_none_or(|last| !version.is_before(&last.version)) => {
                self.send(State::Reading, ApplyRequest::ReadCache)
            }
            CacheEntry::Present { .. } | CacheEntry::Undecodable => self.read(),
        }
    }

    /// Continues with the response to the last request.
    pub fn resume(&mut self, now: Time, response: ApplyResponse) -> ApplyStep {
        self.now = now;
        match (core::mem::replace(&mut self.state, State::Idle), response) {
            (State::Reading, ApplyResponse::Cached(object)) => self.decide_on(Stored::Cached(object)),
            (State::ReadingSchema(refused), ApplyResponse::Schema(fields)) => self.schema_read(fields, refused),
            (State::Applying(body), ApplyResponse::Server(result)) => self.applied(result, body),
            (state, ApplyResponse::Server(result)) => match result.map(parse_value) {
                Ok(Ok(object)) => self.dispatch(state, Ok(object)),
                Ok(Err(_)) => ApplyStep::Fail(ApplyFailure::BadResponse),
                Err(refusal) => self.dispatch(state, Err(refusal)),
            },
            (_, ApplyResponse::Cached(_) | ApplyResponse::Schema(_)) => ApplyStep::Fail(ApplyFailure::BadResponse),
        }
    }

    /// The child that is applied.
    pub fn desired(&self) -> &Desired {
        &self.desired
    }

    /// The child as it was last seen, or null.
    pub(crate) fn stored(&self) -> &Value {
        self.stored.object()
    }

    /// The hash by which a rollout recognizes the desired contents. Call it after [`start`](Self::start).
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// What to remember for the next call.
    pub fn memory(&self) -> &ChildMemory {
        &self.memory
    }

    /// Takes the events since the last call. Handle them before the next request is sent.
    pub fn take_events(&mut self) -> Vec<ApplyEvent> {
        core::mem::take(&mut self.events)
    }

    fn dispatch(&mut self, state: State, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            // These states go on after some refusals.
            (State::CheckingFormerParent(uid), result) => self.former_parent_checked(uid, result),
            (State::CheckingRecord(patch), result) => self.record_checked(patch, result),
            (State::Recording, result) => self.recorded(result),
            (State::Rehearsing(body), result) => self.rehearsed(result, body),
            (State::Diagnosing(diagnoser, circumstances, refusal), result) => {
                self.continue_diagnosis(diagnoser, circumstances, refusal, result)
            }
            (State::CheckingReplacement(change, dependents), result) => {
                self.replacement_checked(change, dependents, result)
            }
            (State::Repairing(repair), Err(Refusal::Conflict)) => self.read_for_repair(repair),
            (State::Patching | State::Deleting(_) | State::RehearsingDeletion(_), Err(Refusal::Conflict)) => {
                self.retry_after_conflict()
            }
            (State::Reading | State::RebasingRepair(_), Err(Refusal::NotFound)) => self.decide_on(Stored::Missing),
            (State::Deleting(_), Err(Refusal::NotFound)) => self.read(),
            (State::SettingTtl, Ok(_) | Err(Refusal::NotFound)) => self.return_stored(),
            (
                State::ConfirmingParent | State::ConfirmingDeletion(_) | State::CheckingCreation,
                Err(Refusal::NotFound),
            ) => ApplyStep::Fail(ApplyFailure::ParentChanged),
            (State::ReadingNotes, Err(Refusal::NotFound)) => self.notes_read(&Value::Null),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),

            (State::Reading, Ok(object)) => self.decide_on(Stored::Read(object)),
            (State::ConfirmingParent, Ok(parent)) => self.parent_read(&parent),
            (State::CheckingCreation, Ok(parent)) => self.creation_checked(&parent),
            (State::ReadingNotes, Ok(parent)) => self.notes_read(&parent),
            (State::NotingSuccess(note), Ok(_)) => self.success_noted(note),
            (State::Patching, Ok(object)) => self.patched(object),
            (State::Repairing(repair), Ok(object)) => self.repaired(repair, object),
            (State::RebasingRepair(repair), Ok(object)) => self.rebase_repair(repair, object),
            (State::ConfirmingDeletion(proof), Ok(parent)) => self.confirm_deletion(proof, &parent),
            (State::NotingDeletion(deletion), Ok(_)) => self.deletion_noted(deletion),
            (State::Deleting(reason), Ok(_)) => self.deleted(reason),
            (State::RehearsingDeletion(dependents), Ok(_)) => self.rehearse_replacement(dependents),
            (State::RehearsingReplacement(dependents), Ok(object)) => self.replacement_rehearsed(dependents, object),
            (State::NotingValues, Ok(_)) => ApplyStep::Fail(ApplyFailure::Terminating),
            (State::UpdatingNote(applied), Ok(_)) => ApplyStep::Done(applied),
            (State::Idle | State::ReadingSchema(_) | State::Applying(_), Ok(_)) => {
                ApplyStep::Fail(ApplyFailure::BadResponse)
            }
        }
    }

    /// True if the cached object is the one that was last found to match this desired object.
    fn is_unchanged(&self, cached: &CacheEntry<'_>) -> bool {
        let (CacheEntry::Present { uid, version }, Some(last)) = (cached, &self.memory.last) else { return false };
        let is_same_object = *uid == last.uid && *version == last.version && last.lists == self.setting.lists;
        is_same_object
            && last.verified.fingerprint == self.desired.fingerprint
            && !self.memory.is_unsettled
            && !self.desired.runs_once()
    }

    fn send(&mut self, state: State, request: ApplyRequest) -> ApplyStep {
        self.state = state;
        ApplyStep::Send(request)
    }

    fn read(&mut self) -> ApplyStep {
        self.send(State::Reading, ApplyRequest::GetChild)
    }

    fn return_stored(&mut self) -> ApplyStep {
        let object = core::mem::replace(&mut self.stored, Stored::Missing).into_object();
        self.succeed(ChildObject::Parsed(object))
    }

    fn succeed(&mut self, object: ChildObject) -> ApplyStep {
        let applied = Applied {
            object,
            was_changed: self.effort.writes == Writes::Effective,
            is_contested: self.effort.rival.is_some() && self.effort.writes == Writes::None,
        };
        if let Some(patch) = self.record_existence() {
            return self.send(State::UpdatingNote(applied), ApplyRequest::PatchParent(patch));
        }
        if self.noted.is_none() || self.setting.mode == ApplyMode::ReadOnly {
            return ApplyStep::Done(applied);
        }
        self.send(State::UpdatingNote(applied), ApplyRequest::PatchParent(self.note_removal()))
    }

    fn note_patch(&self, note: &Note) -> Value {
        note.patch(self.setting.parent, self.setting.resource, &self.desired.key)
    }

    fn note_removal(&self) -> Value {
        Note::removal(self.setting.parent, [self.note_name().as_str()])
    }
}
