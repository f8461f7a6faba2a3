//! [`ChildHistory`]: what one call knows about its child's past, which matters when the child is missing.
//!
//! The parent has at most one [`Note`] about the child. The cached parent may be behind, and `kubectl replace` removes
//! notes, so each fact has further sources:
//!
//! | Fact | Note | Other sources | Effect on a missing child |
//! |---|---|---|---|
//! | The Job has succeeded | `Succeeded` | [`ChildMemory`] | It does not run again. |
//! | Released fields had these values | `Released` | [`ChildMemory`], which is preferred | It is created with them. |
//! | Irreplaceable data has existed | `Created` | [`Past`], and the parent's status | It is reported as lost. |

use super::io::Setting;
use crate::object::Version;
use crate::operator::children::created::Past;
use crate::operator::children::desired::Desired;
use crate::operator::children::memory::{ChildMemory, Success};
use crate::operator::children::note::{Carried, Note};
use crate::operator::children::parent::Parent;
use crate::operator::children::retention::has_irreplaceable_data;
use crate::operator::json::hash;
use crate::operator::view::WorkloadView;
use alloc::boxed::Box;
use serde_json::Value;

pub(super) struct ChildHistory<'a> {
    parent: &'a Parent,
    /// `None` unless the child is a Job that runs once.
    job: Option<DesiredJob>,
    job_run: JobRun,
    /// The values in the parent's `Released` note.
    noted_values: Option<Carried>,
    /// What the controller remembers of an irreplaceable child. `None` for any other.
    past: Option<Past>,
    creation: Creation,
}

/// What decides whether a noted success is that of the desired Job.
struct DesiredJob {
    /// The hash of its Pod template without inherited keys, which is what gets noted.
    template: u64,
    /// The hash with them, which an older note may have.
    stated_template: u64,
    /// A success with any template counts.
    is_create_only: bool,
}

/// Whether the parent has a note that the desired Job has succeeded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum JobRun {
    /// The cached parent shows none, but it may be behind, or may drop annotations.
    Unknown,
    Noted,
    NotNoted,
}

/// What the parent on the server says about creating the child.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Creation {
    Unchecked,
    /// Holds the Unix time of the parent's creation.
    Allowed {
        parent_created: Option<u64>,
    },
    /// The child is irreplaceable, and has existed before.
    Forbidden,
}

impl<'a> ChildHistory<'a> {
    /// Reads the note of the cached parent. `desired.render_for` must not have been called yet.
    pub(super) fn new(setting: Setting<'a>, desired: &Desired, memory: &mut ChildMemory) -> Self {
        let Setting { parent, resource, created, .. } = setting;
        let has_data = has_irreplaceable_data(resource, desired.is_create_only()) && !desired.policy.is_disposable();
        let mut history = ChildHistory {
            parent,
            job: desired.runs_once().then(|| DesiredJob::of(desired, parent)),
            job_run: JobRun::Unknown,
            noted_values: None,
            past: created.filter(|_| has_data),
            creation: Creation::Unchecked,
        };
        match parent.notes.get(parent, resource, &desired.key) {
            Some(Note::Released(values)) => history.noted_values = Some(values),
            Some(note) if history.is_success(&note) => history.success_is_noted(note, memory),
            Some(Note::Succeeded { .. } | Note::Created) | None => {}
        }
        // The cache may still have the version of the parent on which an earlier call wrote the note.
        if history.success(memory).is_some_and(|success| success.noted_at.as_ref() == Some(&parent.version)) {
            history.job_run = JobRun::Noted;
        }
        history
    }

    pub(super) fn job_run(&self) -> JobRun {
        self.job_run
    }

    /// True if `note` means that the desired Job need not run.
    pub(super) fn is_success(&self, note: &Note) -> bool {
        let (Note::Succeeded { template, .. }, Some(job)) = (note, &self.job) else { return false };
        job.is_create_only || [job.template, job.stated_template].contains(template)
    }

    /// The success of the desired Job for this parent, if the controller remembers one.
    pub(super) fn success<'m>(&self, memory: &'m ChildMemory) -> Option<&'m Success> {
        let success = memory.success.as_deref()?;
        (success.parent_uid == self.parent.reference.uid && self.is_success(&success.note)).then_some(success)
    }

    /// The note that the desired Job has succeeded. `None` for any other child.
    pub(super) fn success_note(&self, keep: bool) -> Option<Note> {
        self.job.as_ref().map(|job| Note::Succeeded { template: job.template, keep })
    }

    /// The Job has succeeded and was deleted, perhaps before its success was noted.
    pub(super) fn succeeded_job_was_deleted(&self, keep: bool, memory: &mut ChildMemory) {
        if let (JobRun::Unknown, Some(note)) = (self.job_run, self.success_note(keep)) {
            self.remember_success(note, None, memory);
        }
    }

    /// The parent was seen with this note of a success.
    pub(super) fn success_is_noted(&mut self, note: Note, memory: &mut ChildMemory) {
        self.remember_success(note, Some(self.parent.version.clone()), memory);
        self.job_run = JobRun::Noted;
    }

    fn remember_success(&self, note: Note, noted_at: Option<Version>, memory: &mut ChildMemory) {
        memory.success = Some(Box::new(Success { note, parent_uid: self.parent.reference.uid.clone(), noted_at }));
    }

    /// This call has written this note of a success, which has replaced any other.
    pub(super) fn success_was_written(&mut self, note: Note, memory: &mut ChildMemory) {
        self.noted_values = None;
        self.success_is_noted(note, memory);
    }

    /// Neither the parent on the server nor the controller's memory has a success.
    pub(super) fn has_no_success(&mut self) {
        self.job_run = JobRun::NotNoted;
    }

    /// The values that a new object gets.
    pub(super) fn carried<'m>(&'m self, memory: &'m ChildMemory) -> Option<&'m Carried> {
        memory.carried.as_ref().or(self.noted_values.as_ref())
    }

    pub(super) fn has_noted_values(&self) -> bool {
        self.noted_values.is_some()
    }

    /// The note of the values that the parent lacks. Only the parent can keep them over a restart.
    pub(super) fn values_note(&self, desired: &Desired, memory: &ChildMemory) -> Option<Note> {
        let values = memory.carried.as_ref().filter(|values| self.noted_values.as_ref() != Some(*values))?;
        desired.carrying_note(values)
    }

    /// The child is about to be deleted and created again. By now the parent notes no success, and notes the released
    /// values, except for a Secret's, which are only kept in memory.
    pub(super) fn begin_recreation(&mut self, desired: &Desired, memory: &mut ChildMemory) {
        if let Some(Note::Released(values)) = self.values_note(desired, memory) {
            self.noted_values = Some(values);
        }
        self.job_run = JobRun::NotNoted;
        memory.forget_success();
    }

    /// True if the child has data that the reconciler cannot state again, and the controller protects that.
    pub(super) fn is_irreplaceable(&self) -> bool {
        self.past.is_some()
    }

    /// True if the child is irreplaceable, and the parent is known to have had it.
    pub(super) fn has_existed(&self) -> bool {
        self.past == Some(Past::Existed) || self.creation == Creation::Forbidden
    }

    pub(super) fn creation(&self) -> Creation {
        self.creation
    }

    pub(super) fn allow_creation(&mut self, parent_created: Option<u64>) {
        self.creation = Creation::Allowed { parent_created };
    }

    pub(super) fn forbid_creation(&mut self) {
        self.creation = Creation::Forbidden;
    }
}

impl DesiredJob {
    fn of(desired: &Desired, parent: &Parent) -> Self {
        let template_hash = |job: &Value| hash(WorkloadView(job).template());
        let stated_template = template_hash(desired.stated());
        let plain = desired.renderer(parent).without_inherited_keys();
        let template = plain.map_or(stated_template, |plain| template_hash(plain.body()));
        DesiredJob { template, stated_template, is_create_only: desired.is_create_only() }
    }
}
