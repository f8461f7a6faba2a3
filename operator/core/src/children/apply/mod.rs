//! [`Apply`]: the state machine that brings one child to its desired state.
//!
//! Each [`State`] awaits the response to one request. After most responses, the machine decides again from the stored
//! object. The names are those of the modules:
//!
//! ```text
//!           ┌─► read the child or its schema, or patch it before an apply ─┐
//!           ├─► adoption: check the former parent and this one ────────────┤
//!           ├─► job: read or write the note of its success ────────────────┤
//!           ├─► creation: check that a missing child is not lost ──────────┤
//!           ├─► removal: take additions out of an exact part ──────────────┤
//! decide ◄──┴──────────────────────────────────────────────────────────────┘
//!    ├─► unchanged ─► done
//!    └─► write ─────► removal, if the result has additions ─► done
//!          └─ refused ─► diagnosis ─┬─► repair ───► decide
//!                                   ├─► recreate ─► decide
//!                                   └─► error
//! ```
//!
//! In a [plan], dry runs take the place of the writes to the child.

mod adoption;
mod creation;
mod decide;
mod diagnosis;
mod history;
mod io;
mod job;
mod plan;
mod recreate;
mod removal;
mod state;
mod unchanged;
mod write;

pub(crate) use io::{Alteration, Applied, ApplyEvent, ApplyFailure, ChildObject};
pub use io::{ApplyMode, ApplyRequest, ApplyResponse, ApplyStep, CacheEntry};
pub use io::{PatchFormat, PlannedWrite, Purpose, Setting};

use super::annotations::{Annotations, Schema};
use super::desired::Desired;
use super::memory::{ChildMemory, Exactness};
use super::note::{Note, Notes, has_room};
use super::refusal::Refusal;
use super::render::Baseline;
use super::rival::Rival;
use super::step::Stored;
use alloc::string::String;
use alloc::vec::Vec;
use history::ChildHistory;
use informer_core::__private::number::parse_value;
use informer_core::time::Time;
use serde_json::Value;
use state::{RefusedApply, State};

/// One call of `apply_child`. Call [`start`](Self::start), and then [`resume`](Self::resume) with each response.
pub struct Apply<'a> {
    setting: Setting<'a>,
    desired: Desired,
    history: ChildHistory<'a>,
    state: State,
    /// The child as it was last seen.
    stored: Stored,
    /// In a plan, the object on the server, once `stored` has the patches that would have been sent.
    unpatched: Option<Value>,
    schema: Schema,
    /// The content hash as `start` has rendered the child: as a new one, or for its last state if it was deleted.
    hash: u64,
    /// The parent permits a new child in place of a lost one.
    pub(crate) is_renewal: bool,
    progress: Progress,
    events: Vec<ApplyEvent>,
    now: Time,
}

#[derive(Default)]
struct Progress {
    decisions: u32,
    writes: Writes,
    /// At most one repair is made.
    has_repaired: bool,
    /// The change of another client that this call undoes, or would undo if that were not delayed.
    rival: Option<Rival>,
    /// No further removal of additions precedes the apply.
    is_removal_settled: bool,
    /// A removal has changed the child.
    has_removed: bool,
    /// An exact part has additions that this call leaves.
    keeps_additions: bool,
    /// Why this call adopts the object.
    adoption: Option<String>,
    /// The server has the parent as the reconciler saw it.
    is_parent_confirmed: bool,
    /// The uid of a former parent that the server no longer has.
    deleted_parent: Option<String>,
}

/// How far the writes to the child have come.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Writes {
    #[default]
    None,
    Sent,
    /// One has changed the child.
    Effective,
}

impl<'a> Apply<'a> {
    /// Prepares a call. Store the [`memory`](Self::memory) again after each step, because the call may be cancelled.
    pub fn new(setting: Setting<'a>, desired: Desired, memory: ChildMemory) -> Self {
        Apply {
            history: ChildHistory::new(setting, &desired, memory),
            schema: if desired.is_built_in() { Schema::Fields(Vec::new()) } else { Schema::Unread },
            hash: desired.hash(),
            setting,
            desired,
            state: State::Idle,
            stored: Stored::Missing,
            unpatched: None,
            is_renewal: false,
            progress: Progress::default(),
            events: Vec::new(),
            now: Time::ZERO,
        }
    }

    /// Decides from the cache, unless that is known to be behind.
    pub fn start(&mut self, now: Time, cached: CacheEntry<'_>) -> ApplyStep {
        self.now = now;
        if let CacheEntry::Present { uid, .. } = &cached {
            self.desired.recognize_source(*uid);
        }
        if self.is_unchanged(&cached) {
            return self.succeed(ChildObject::Cached);
        }
        self.desired.render_for(self.setting.parent, Baseline::New);
        self.hash = self.desired.hash();
        if let CacheEntry::Deleted(last_state) = &cached {
            self.follow_deleted(last_state);
        }

        // The apply is likely to be refused again, and only an object from the server can be diagnosed.
        if self.history.memory.diagnosis.is_some() {
            return self.read();
        }
        match cached {
            CacheEntry::Missing | CacheEntry::Deleted(_) => self.decide(),
            CacheEntry::Unknown => self.read(),
            CacheEntry::Present { version, .. } => {
                let is_behind = self.history.memory.up_to_date().is_some_and(|last| version.is_before(&last.version));
                if is_behind { self.read() } else { self.send(State::Reading, ApplyRequest::ReadCache) }
            }
        }
    }

    /// Takes from the last state of a deleted child what its successor needs.
    fn follow_deleted(&mut self, last_state: &Value) {
        // Rendered for that state, an unchanged child has the hash that it was deleted with. A rollout compares the
        // two, and so does `remember_deleted_job`.
        self.desired.render_for(self.setting.parent, Baseline::of(last_state));
        self.hash = self.desired.hash();
        self.remember_deleted_values(last_state);
        self.remember_deleted_job(last_state);

        // The successor is rendered without the old metadata. `self.hash` stays.
        self.desired.render_for(self.setting.parent, Baseline::Replaces(last_state));
    }

    /// Continues with the response to the last request.
    pub fn resume(&mut self, now: Time, response: ApplyResponse) -> ApplyStep {
        self.now = now;
        match (core::mem::replace(&mut self.state, State::Idle), response) {
            (State::Reading, ApplyResponse::Cached(object)) => self.decide_on(Stored::Cached(object)),
            (State::ReadingSchema(refused), ApplyResponse::Schema(fields)) => {
                self.schema = fields.map_or(Schema::Unavailable, Schema::Fields);
                self.schema_read(refused)
            }
            // The response to an apply is returned as bytes, so it is not parsed here.
            (State::Applying(target), ApplyResponse::Server(result)) => self.applied(result, target),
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
        &self.history.memory
    }

    /// Takes the events since the last call. Handle them before the next request is sent.
    pub fn take_events(&mut self) -> Vec<ApplyEvent> {
        core::mem::take(&mut self.events)
    }

    fn dispatch(&mut self, state: State, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (State::Adoption(state), result) => self.resume_adoption(state, result),
            (State::Job(state), result) => self.resume_job(state, result),
            (State::Unchanged(state), result) => self.resume_unchanged(state, result),
            (State::Diagnosis(state), result) => self.resume_diagnosis(state, result),
            (State::Removal(state), result) => self.resume_removal(state, result),
            (State::Recreate(state), result) => self.resume_recreate(state, result),
            (State::Plan(state), result) => self.resume_plan(state, result),

            (State::Reading, Ok(object)) => self.decide_on(Stored::Read(object)),
            (State::Reading, Err(Refusal::NotFound)) => self.decide_on(Stored::Missing),
            (State::CheckingCreation, Ok(parent)) => self.creation_checked(&parent),
            (State::CheckingCreation, Err(Refusal::NotFound)) => ApplyStep::Fail(ApplyFailure::ParentChanged),
            (State::Patching, Ok(object)) => self.patched(object),
            (State::Patching, Err(Refusal::Conflict)) => self.retry_after_conflict(),
            (State::NotingValues, Ok(_)) => ApplyStep::Fail(ApplyFailure::Terminating),
            (State::UpdatingNote(applied), Ok(_)) => ApplyStep::Done(applied),
            (State::Idle | State::ReadingSchema(_) | State::Applying(_), Ok(_)) => {
                ApplyStep::Fail(ApplyFailure::BadResponse)
            }
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    fn schema_read(&mut self, refused: Option<RefusedApply>) -> ApplyStep {
        if let Some(refused) = refused {
            return self.diagnose(refused);
        }
        if !self.annotations().has_fields() {
            // The schema is unavailable. Unless that is remembered, each change of the child's status asks again.
            self.history.memory.refuses_fields_annotation = true;
        }
        self.decide()
    }

    /// True if the cached object is the one that was last found to match this desired object.
    fn is_unchanged(&self, cached: &CacheEntry<'_>) -> bool {
        let (CacheEntry::Present { uid, version }, Some(last)) = (cached, self.history.memory.up_to_date()) else {
            return false;
        };
        if !self.desired.exact.is_empty() && self.history.memory.exactness == Exactness::InDoubt {
            return false;
        }
        let is_same_object = *uid == last.uid && *version == last.version && last.lists == self.setting.lists;
        is_same_object && last.verified.fingerprint == self.desired.fingerprint && !self.desired.runs_once()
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

    /// Ends the call, after bringing the parent's note up to date.
    fn succeed(&mut self, object: ChildObject) -> ApplyStep {
        let is_repair_delayed = self.progress.rival.is_some() && self.progress.writes == Writes::None;
        let applied = Applied {
            object,
            was_changed: self.progress.writes == Writes::Effective || self.progress.has_removed,
            is_contested: is_repair_delayed || self.progress.keeps_additions,
        };
        // The parent keeps released values only until the child is up to date again.
        let has_obsolete_note = self.history.has_noted_values() && self.setting.mode != ApplyMode::ReadOnly;
        let patch = match self.note_existence() {
            Some(patch) => patch,
            None if has_obsolete_note => self.note_removal(),
            None => return ApplyStep::Done(applied),
        };
        self.send(State::UpdatingNote(applied), ApplyRequest::PatchParent(patch))
    }

    fn annotations(&self) -> Annotations<'_> {
        let Setting { parent, parent_resource, .. } = self.setting;
        Annotations { desired: &self.desired, parent, parent_resource, schema: &self.schema }
    }

    /// The child as it would be created now.
    fn new_object(&self) -> Value {
        let mut object = self.desired.new_object(self.history.carried());
        self.annotations().add_to(&mut object);
        object
    }

    fn note_name(&self) -> String {
        Note::name(self.setting.parent, self.setting.resource, &self.desired.key)
    }

    fn note_in(&self, notes: &Notes) -> Option<Note> {
        notes.get(self.setting.parent, self.setting.resource, &self.desired.key)
    }

    /// True if `note` can be written to `parent`, an object from the server.
    fn can_note(&self, parent: &Value, note: &Note) -> bool {
        let text = note.text(&self.setting.parent.manager, self.setting.resource, &self.desired.key);
        has_room(parent, &self.note_name(), &text)
    }

    fn note_patch(&self, note: &Note) -> Value {
        note.patch(self.setting.parent, self.setting.resource, &self.desired.key)
    }

    fn note_removal(&self) -> Value {
        Note::removal(self.setting.parent, [self.note_name().as_str()])
    }
}
