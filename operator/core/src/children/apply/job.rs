//! A Job that runs once.
//!
//! ```text
//! create without the TTL ─► it succeeds ─► note that on the parent ─► set the TTL ─► the Job is deleted
//! ```
//!
//! Nothing deletes the Job before the note exists, so the result is not missed even if the controller is down.
//!
//! A Job is *gone* if it is missing or being deleted. The next step depends on the Job, and on the note of its success:
//!
//! | The Job | The note is unknown | Absent | Present |
//! |---|---|---|---|
//! | Has not succeeded, and is not gone | Apply | Apply | Apply |
//! | Has succeeded, with the desired contents | Read the note | Write the note | Set the TTL, and return the Job |
//! | Has succeeded, with other contents | Read the note | Apply | Set the TTL, and return the Job |
//! | Is gone, and shows no success | Read the note | Apply | Return a completed Job in its place |
//!
//! A read-only call writes nothing, and needs no note in the second row. If `keep` or `outlive_parent` was added or
//! removed after the success, the note and the Job's metadata are corrected first.

use super::history::SuccessNote;
use super::state::JobState;
use super::{Apply, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, ChildObject, PatchFormat, Purpose, State};
use crate::children::marker::{Marker, content_hash};
use crate::children::note::{Note, Notes};
use crate::children::refusal::Refusal;
use crate::children::relation::Relation;
use crate::view::{conditions, metadata};
use serde_json::{Value, json};

impl Apply<'_> {
    /// Follows the module's table. `None` leaves the step to `next_step`, as for any child.
    pub(super) fn decide_about_job(&mut self) -> Option<ApplyStep> {
        let note = self.history.note_for_success()?;
        let live = self.stored();
        let has_succeeded = self.has_succeeded(live);
        if !has_succeeded && !is_gone(live) {
            return None;
        }
        if let Some(corrected) = self.corrected_note() {
            return Some(self.write_success(corrected));
        }
        let is_desired_success = has_succeeded && self.is_current(live);
        if is_desired_success && self.setting.mode == ApplyMode::ReadOnly {
            return Some(self.return_stored());
        }
        match self.history.success_note() {
            SuccessNote::Unknown => Some(self.send(State::Job(JobState::ReadingNote), ApplyRequest::GetParent)),
            SuccessNote::Absent if is_desired_success => Some(self.write_success(note)),
            SuccessNote::Absent => None,
            SuccessNote::Present => self.decide_after_noted_success(),
        }
    }

    /// The table's last column. The Job does not run again, and at most its metadata and its TTL are written.
    fn decide_after_noted_success(&mut self) -> Option<ApplyStep> {
        let live = self.stored();
        let may_write = self.setting.mode != ApplyMode::ReadOnly;
        // Given `is_finished_job`, `next_step` does not apply. It only patches the owner reference and the marker.
        if may_write && !is_gone(live) && self.has_other_lifetime(live) {
            return None;
        }
        // A plan has made that patch on its copy of the Job, and ends with the dry run.
        if self.unpatched.is_some() {
            return Some(self.rehearse_change(None));
        }
        if !self.has_succeeded(live) {
            return Some(self.succeed(ChildObject::Parsed(self.completed_job())));
        }
        if let Some(body) = self.ttl_patch().filter(|_| may_write) {
            let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
            return Some(self.send(State::Job(JobState::SettingTtl), request));
        }
        // A change that keeps the Pod template does not run the Job again, and is not written.
        Some(if self.is_current(live) { self.finish_unchanged() } else { self.return_stored() })
    }

    pub(super) fn resume_job(&mut self, state: JobState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (JobState::ReadingNote, Ok(parent)) if metadata(&parent).has_uid(&self.setting.parent.reference.uid) => {
                self.note_read(&parent)
            }
            (JobState::ReadingNote, Ok(_) | Err(Refusal::NotFound)) => {
                ApplyStep::Fail(ApplyFailure::TryAgain("its parent was deleted".into()))
            }
            (JobState::NotingSuccess(note), Ok(_)) => {
                self.history.wrote_success(note);
                self.decide()
            }
            (JobState::SettingTtl, Ok(_) | Err(Refusal::NotFound)) => self.return_stored(),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    /// `parent` is from the server.
    fn note_read(&mut self, parent: &Value) -> ApplyStep {
        let lacks_room = self.history.note_for_success().is_some_and(|note| !self.can_note(parent, &note));
        match (self.success_in(parent), self.history.remembered_success()) {
            (Some(note), _) => self.history.found_success(note),
            (None, _) if lacks_room => return ApplyStep::Fail(ApplyFailure::NoRoomForNote),
            // The note is not written yet, or `kubectl replace` of the parent has removed it.
            (None, Some(remembered)) => return self.write_success(remembered.note.clone()),
            (None, None) => self.history.found_no_success(),
        }
        self.decide()
    }

    fn write_success(&mut self, note: Note) -> ApplyStep {
        let patch = self.note_patch(&note);
        self.send(State::Job(JobState::NotingSuccess(note)), ApplyRequest::PatchParent(patch))
    }

    /// The note on `parent`, an object from the server, that the desired Job has succeeded.
    pub(super) fn success_in(&self, parent: &Value) -> Option<Note> {
        let notes = Notes::of_json(parent, &self.setting.parent.manager);
        self.note_in(&notes).filter(|note| self.history.is_success(note))
    }

    /// The reconciler may not have reached the Job between its success and its deletion.
    pub(super) fn remember_deleted_job(&mut self, job: &Value) {
        if self.desired.runs_once() && self.has_succeeded(job) && self.is_current(job) {
            self.history.found_deleted_success();
        }
    }

    pub(super) fn is_finished_job(&self) -> bool {
        self.history.success_note() == SuccessNote::Present && self.has_succeeded(self.stored())
    }

    fn has_succeeded(&self, job: &Value) -> bool {
        Relation::is_marked(job, self.setting.parent)
            && conditions(job).iter().any(|condition| condition.has_type("Complete") && condition.is_true())
    }

    /// True if `job` was applied with the desired contents.
    fn is_current(&self, job: &Value) -> bool {
        content_hash(job) == Some(self.desired.hash())
    }

    /// True if `keep` or `outlive_parent` was added or removed since `job` was written.
    fn has_other_lifetime(&self, job: &Value) -> bool {
        let is_kept = Marker::of(job).is_some_and(|marker| marker.keep);
        let has_owner = metadata(job).is_owned_by(&self.setting.parent.reference.uid);
        is_kept != self.desired.is_kept() || (is_kept && has_owner != self.desired.has_owner())
    }

    /// The note to write if `keep` or `outlive_parent` was added or removed since the success was noted.
    fn corrected_note(&self) -> Option<Note> {
        let Note::Succeeded { template, keep } = self.history.remembered_success()?.note else { return None };
        let may_write = self.history.success_note() == SuccessNote::Present && self.setting.mode == ApplyMode::Write;
        let is_kept = self.desired.is_kept();
        (may_write && keep != is_kept).then_some(Note::Succeeded { template, keep: is_kept })
    }

    fn ttl_patch(&self) -> Option<Value> {
        let live = self.stored();
        let ttl = self.desired.ttl.as_ref().filter(|_| live["spec"]["ttlSecondsAfterFinished"].is_null())?;
        Some(json!({"metadata": {"uid": metadata(live).uid()}, "spec": {"ttlSecondsAfterFinished": ttl}}))
    }

    /// What the reconciler receives in place of a Job that has succeeded and is gone.
    fn completed_job(&self) -> Value {
        let mut job = self.desired.initial().clone();
        let succeeded = job["spec"]["completions"].as_i64().unwrap_or(1);
        job["status"] = json!({"succeeded": succeeded, "conditions": [{"type": "Complete", "status": "True"}]});
        job
    }
}

fn is_gone(job: &Value) -> bool {
    job.is_null() || metadata(job).is_terminating()
}
