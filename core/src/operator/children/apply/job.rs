//! A Job that runs once.
//!
//! ```text
//! create without the TTL ─► it succeeds ─► note that on the parent ─► set the TTL ─► the Job is deleted
//! ```
//!
//! Nothing deletes the Job before the note exists, so the result is not missed even if the controller is down.
//!
//! A Job is *gone* if it is missing or being deleted, and *current* if it has the desired content hash. The first row
//! that fits decides:
//!
//! | The Job | Its success is | Other condition | [`JobCase`] |
//! |---|---|---|---|
//! | Has not succeeded, and is not gone | | | `Ordinary` |
//! | | noted | The note has the wrong `keep`, and the mode is `Write` | `WriteNote` |
//! | Has succeeded, and is current | | The call is read-only | `AsStored` |
//! | | unknown | | `ReadNote` |
//! | Has succeeded, and is current | not noted | | `WriteNote` |
//! | | not noted | | `Ordinary`, so it runs |
//! | Has succeeded, and is not gone | noted | Its lifetime has changed, and the call may write | `Ordinary` |
//! | | noted | A plan has such a patch | `FinishPlan` |
//! | Is gone, without showing a success | noted | | `Gone` |
//! | Has succeeded | noted | It lacks its TTL, and the call may write | `SetTtl` |
//! | Has succeeded, and is current | noted | | `UpToDate` |
//! | Has succeeded | noted | | `AsStored` |

use super::history::JobRun;
use super::state::JobState;
use super::{Apply, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, ChildObject, PatchFormat, Purpose, State};
use crate::operator::children::marker::{Marker, content_hash};
use crate::operator::children::note::{Note, Notes};
use crate::operator::children::refusal::Refusal;
use crate::operator::children::relation::Relation;
use crate::operator::view::{conditions, metadata};
use serde_json::{Value, json};

enum JobCase {
    /// It is applied like any other child, except that only the metadata of a Job with a noted success is patched.
    Ordinary,
    ReadNote,
    WriteNote(Note),
    /// Holds the merge patch.
    SetTtl(Value),
    FinishPlan,
    UpToDate,
    /// It is returned without being compared. A change that keeps the Pod template does not run it again.
    AsStored,
    Gone,
}

impl Apply<'_> {
    /// The next step for a Job that runs once. `None` if the child is applied like any other.
    pub(super) fn decide_about_job(&mut self) -> Option<ApplyStep> {
        Some(match self.job_case() {
            JobCase::Ordinary => return None,
            JobCase::ReadNote => self.send(State::Job(JobState::ReadingNote), ApplyRequest::GetParent),
            JobCase::WriteNote(note) => self.write_success(note),
            JobCase::SetTtl(body) => {
                let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                self.send(State::Job(JobState::SettingTtl), request)
            }
            JobCase::FinishPlan => self.rehearse_change(None),
            JobCase::UpToDate => self.finish_unchanged(),
            JobCase::AsStored => self.return_stored(),
            JobCase::Gone => self.succeed(ChildObject::Parsed(self.completed_job())),
        })
    }

    fn job_case(&self) -> JobCase {
        let Some(note) = self.history.success_note(self.desired.is_kept()) else { return JobCase::Ordinary };
        let live = self.stored();
        let has_succeeded = self.has_succeeded(live);
        let is_gone = live.is_null() || metadata(live).is_terminating();
        if !has_succeeded && !is_gone {
            return JobCase::Ordinary;
        }
        if let Some(corrected) = self.corrected_note() {
            return JobCase::WriteNote(corrected);
        }

        let is_current_success = has_succeeded && self.is_current(live);
        let is_read_only = self.setting.mode == ApplyMode::ReadOnly;
        match self.history.job_run() {
            _ if is_current_success && is_read_only => JobCase::AsStored,
            JobRun::Unknown => JobCase::ReadNote,
            JobRun::NotNoted if is_current_success => JobCase::WriteNote(note),
            JobRun::NotNoted => JobCase::Ordinary,
            JobRun::Noted if !is_gone && !is_read_only && self.has_other_lifetime(live) => JobCase::Ordinary,
            JobRun::Noted if self.unpatched.is_some() => JobCase::FinishPlan,
            JobRun::Noted if !has_succeeded => JobCase::Gone,
            JobRun::Noted => match self.ttl_patch() {
                Some(patch) if !is_read_only => JobCase::SetTtl(patch),
                Some(_) | None if is_current_success => JobCase::UpToDate,
                Some(_) | None => JobCase::AsStored,
            },
        }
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
                self.history.success_was_written(note, &mut self.memory);
                self.decide()
            }
            (JobState::SettingTtl, Ok(_) | Err(Refusal::NotFound)) => self.return_stored(),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    /// `parent` is from the server.
    fn note_read(&mut self, parent: &Value) -> ApplyStep {
        match (self.success_in(parent), self.history.success(&self.memory)) {
            (Some(note), _) => self.history.success_is_noted(note, &mut self.memory),
            // The note is not written yet, or `kubectl replace` of the parent has removed it.
            (None, Some(remembered)) => return self.write_success(remembered.note.clone()),
            (None, None) => self.history.has_no_success(),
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
            self.history.succeeded_job_was_deleted(self.desired.is_kept(), &mut self.memory);
        }
    }

    /// True if the stored object is the Job whose success is noted.
    pub(super) fn is_finished_job(&self) -> bool {
        self.history.job_run() == JobRun::Noted && self.has_succeeded(self.stored())
    }

    fn has_succeeded(&self, job: &Value) -> bool {
        Relation::is_marked(job, self.setting.parent)
            && conditions(job).iter().any(|condition| condition.has_type("Complete") && condition.is_true())
    }

    fn is_current(&self, job: &Value) -> bool {
        content_hash(job) == Some(self.desired.hash())
    }

    /// True if `keep` or `outlive_parent` was added or removed since `job` was written.
    fn has_other_lifetime(&self, job: &Value) -> bool {
        let is_kept = Marker::of(job).is_some_and(|marker| marker.keep);
        let has_owner = metadata(job).is_owned_by(&self.setting.parent.reference.uid);
        is_kept != self.desired.is_kept() || (is_kept && has_owner != self.desired.has_owner())
    }

    /// The note to write if the stored one differs in whether it outlasts pruning.
    fn corrected_note(&self) -> Option<Note> {
        let Note::Succeeded { template, keep } = self.history.success(&self.memory)?.note else { return None };
        let may_write = self.history.job_run() == JobRun::Noted && self.setting.mode == ApplyMode::Write;
        (may_write && keep != self.desired.is_kept()).then_some(Note::Succeeded { template, keep: !keep })
    }

    /// The merge patch that gives the Job its TTL, unless it has one.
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
