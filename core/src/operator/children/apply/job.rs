//! A Job that runs once.
//!
//! ```text
//! create without the TTL ─► it succeeds ─► note that on the parent ─► set the TTL ─► the Job is deleted
//! ```
//!
//! Nothing deletes the Job before the note exists, so the result is not missed even if the controller is down.

use super::JobHistory;
use super::{Apply, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, ChildObject, PatchFormat, Purpose, State};
use crate::object::Version;
use crate::operator::children::marker::{Marker, content_hash};
use crate::operator::children::memory::Success;
use crate::operator::children::note::{Note, Notes};
use crate::operator::children::relation::Relation;
use crate::operator::json::hash;
use crate::operator::view::{WorkloadView, conditions, metadata};
use alloc::boxed::Box;
use serde_json::{Value, json};

impl Apply<'_> {
    /// Looks for the note without a request.
    pub(super) fn recall_job(&mut self) {
        let parent = self.setting.parent;
        if let Some(note) = self.success_among(&parent.notes) {
            self.remember_success(note);
        } else if self.remembered_success().is_some_and(|success| success.parent_version == parent.version) {
            self.job = JobHistory::HasRun;
        }
    }

    /// The next step if the child runs once, and has succeeded or is gone. `None` if it is applied like any other.
    pub(super) fn decide_about_job(&mut self) -> Option<ApplyStep> {
        if !self.desired.runs_once() {
            return None;
        }
        let live = self.stored.object();
        let has_succeeded = self.has_succeeded(live);
        let is_applied = self.is_applied(live);
        let is_gone = live.is_null() || metadata(live).is_terminating();
        if !has_succeeded && !is_gone {
            return None;
        }
        if let Some(note) = self.corrected_note() {
            return Some(self.note_success(note));
        }
        let may_patch = !is_gone && self.setting.mode != ApplyMode::ReadOnly;
        Some(match self.job {
            _ if has_succeeded && is_applied && self.setting.mode == ApplyMode::ReadOnly => self.return_stored(),
            JobHistory::Unknown => self.send(State::ReadingNotes, ApplyRequest::GetParent),
            JobHistory::HasNotRun if has_succeeded && is_applied => self.note_success(self.success_note()),
            JobHistory::HasNotRun => return None,
            // Only its metadata is patched.
            JobHistory::HasRun if may_patch && self.has_other_lifetime(live) => return None,
            JobHistory::HasRun if self.unpatched.is_some() => self.rehearse_change(None),
            // A change that keeps the Pod template does not run it again.
            JobHistory::HasRun if has_succeeded => match self.ttl_patch() {
                Some(body) => self.send(
                    State::SettingTtl,
                    ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body },
                ),
                None if is_applied => self.rest(),
                None => self.return_stored(),
            },
            JobHistory::HasRun => self.succeed(ChildObject::Parsed(self.completed_job())),
        })
    }

    /// The reconciler may not have reached the Job between its success and its deletion.
    pub(super) fn remember_deleted_job(&mut self, job: &Value) {
        if self.desired.runs_once()
            && self.job == JobHistory::Unknown
            && self.has_succeeded(job)
            && self.is_applied(job)
        {
            let parent_uid = self.setting.parent.reference.uid.clone();
            // No version of the parent is known to have the note.
            let success = Success { note: self.success_note(), parent_uid, parent_version: Version::new("") };
            self.memory.success = Some(Box::new(success));
        }
    }

    /// True if the stored object is the Job whose success is noted.
    pub(super) fn has_finished_job(&self) -> bool {
        self.job == JobHistory::HasRun && self.has_succeeded(self.stored.object())
    }

    fn has_succeeded(&self, job: &Value) -> bool {
        Relation::of(job, self.setting.parent, false) == Relation::Marked
            && conditions(job).iter().any(|condition| condition.has_type("Complete") && condition.is_true())
    }

    fn is_applied(&self, job: &Value) -> bool {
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
        let Note::Succeeded { template, keep } = self.remembered_success()?.note else { return None };
        let may_write = self.job == JobHistory::HasRun && self.setting.mode == ApplyMode::Write;
        (may_write && keep != self.desired.is_kept()).then_some(Note::Succeeded { template, keep: !keep })
    }

    fn success_note(&self) -> Note {
        Note::Succeeded { template: self.templates.without_copies, keep: self.desired.is_kept() }
    }

    /// `parent` is from the server, or null.
    pub(super) fn notes_read(&mut self, parent: &Value) -> ApplyStep {
        if !metadata(parent).has_uid(&self.setting.parent.reference.uid) {
            return ApplyStep::Fail(ApplyFailure::TryAgain("its parent was deleted".into()));
        }
        match (self.success_in(parent), self.remembered_success()) {
            (Some(note), _) => self.remember_success(note),
            // The note is not written yet, or `kubectl replace` of the parent has removed it.
            (None, Some(success)) => return self.note_success(success.note.clone()),
            (None, None) => self.job = JobHistory::HasNotRun,
        }
        self.decide()
    }

    fn note_success(&mut self, note: Note) -> ApplyStep {
        let patch = self.note_patch(&note);
        self.send(State::NotingSuccess(note), ApplyRequest::PatchParent(patch))
    }

    pub(super) fn success_noted(&mut self, note: Note) -> ApplyStep {
        // It has replaced any note of released values.
        self.noted = None;
        self.remember_success(note);
        self.decide()
    }

    /// The note on `parent`, an object from the server, that the desired Job has succeeded.
    pub(super) fn success_in(&self, parent: &Value) -> Option<Note> {
        self.success_among(&Notes::of_json(parent, &self.setting.parent.manager))
    }

    fn success_among(&self, notes: &Notes) -> Option<Note> {
        notes.get(self.setting.parent, self.setting.resource, &self.desired.key).filter(|note| self.has_run(note))
    }

    fn remembered_success(&self) -> Option<&Success> {
        let success = self.memory.success.as_deref()?;
        (success.parent_uid == self.setting.parent.reference.uid && self.has_run(&success.note)).then_some(success)
    }

    fn remember_success(&mut self, note: Note) {
        let parent = self.setting.parent;
        let success =
            Success { note, parent_uid: parent.reference.uid.clone(), parent_version: parent.version.clone() };
        self.memory.success = Some(Box::new(success));
        self.job = JobHistory::HasRun;
    }

    /// True if `note` means that the desired Job need not run.
    fn has_run(&self, note: &Note) -> bool {
        let Note::Succeeded { template, .. } = note else { return false };
        let is_same = [self.templates.with_copies, self.templates.without_copies].contains(template);
        self.desired.runs_once() && (self.desired.options.create_only || is_same)
    }

    pub(super) fn template_hash(&self) -> u64 {
        if self.desired.runs_once() { hash(WorkloadView(self.desired.stated()).template()) } else { 0 }
    }

    /// The merge patch that gives the Job its TTL, unless it has one.
    fn ttl_patch(&self) -> Option<Value> {
        let live = self.stored.object();
        let ttl = self.desired.ttl.as_ref().filter(|_| self.setting.mode != ApplyMode::ReadOnly)?;
        let patch = json!({"metadata": {"uid": metadata(live).uid()}, "spec": {"ttlSecondsAfterFinished": ttl}});
        live["spec"]["ttlSecondsAfterFinished"].is_null().then_some(patch)
    }

    /// What the reconciler receives in place of a Job that has succeeded and is gone.
    fn completed_job(&self) -> Value {
        let mut job = self.desired.initial().clone();
        let succeeded = job["spec"]["completions"].as_i64().unwrap_or(1);
        job["status"] = json!({"succeeded": succeeded, "conditions": [{"type": "Complete", "status": "True"}]});
        job
    }
}
