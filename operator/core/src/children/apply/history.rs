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
use crate::children::created::Past;
use crate::children::desired::Desired;
use crate::children::memory::{ChildMemory, Success};
use crate::children::note::{Carried, Note};
use crate::children::parent::Parent;
use crate::children::retention::has_irreplaceable_data;
use crate::json::hash;
use crate::view::WorkloadView;
use alloc::boxed::Box;
use informer_core::object::Version;
use serde_json::Value;

pub(super) struct ChildHistory<'a> {
    parent: &'a Parent,
    /// What the next call starts from.
    pub(super) memory: ChildMemory,
    /// `None` unless the child is a Job that runs once.
    job: Option<DesiredJob>,
    success_note: SuccessNote,
    /// The values in the parent's `Released` note.
    noted_values: Option<Carried>,
    /// What the controller remembers of an irreplaceable child. `None` for any other.
    past: Option<Past>,
    /// Only `Apply::creation_checked` sets it.
    pub(super) creation: Creation,
}

/// What decides whether a noted success is that of the desired Job.
struct DesiredJob {
    /// The hash of its Pod template without inherited keys, which is what gets noted.
    template: u64,
    /// The hash with them, which an older note may have.
    stated_template: u64,
    /// A success with any template counts.
    is_create_only: bool,
    is_kept: bool,
}

/// Whether the parent has a note that the desired Job has succeeded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SuccessNote {
    /// The cached parent shows none, but it may be behind, or may drop annotations.
    Unknown,
    Present,
    Absent,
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
    /// Starts from `memory` and the note of the cached parent. `desired` is as the reconciler has stated it.
    pub(super) fn new(setting: Setting<'a>, desired: &Desired, memory: ChildMemory) -> Self {
        let Setting { parent, resource, created, .. } = setting;
        let has_data = has_irreplaceable_data(resource, desired.is_create_only()) && !desired.policy.is_disposable();
        let mut history = ChildHistory {
            parent,
            memory,
            job: desired.runs_once().then(|| DesiredJob::of(desired, parent)),
            success_note: SuccessNote::Unknown,
            noted_values: None,
            past: created.filter(|_| has_data),
            creation: Creation::Unchecked,
        };
        match parent.notes.get(parent, resource, &desired.key) {
            Some(Note::Released(values)) => history.noted_values = Some(values),
            Some(note) if history.is_success(&note) => history.found_success(note),
            Some(Note::Succeeded { .. } | Note::Created) | None => {}
        }
        // The cache may still have the version of the parent on which an earlier call wrote the note.
        if history.remembered_success().is_some_and(|success| success.noted_at.as_ref() == Some(&parent.version)) {
            history.success_note = SuccessNote::Present;
        }
        history
    }

    pub(super) fn success_note(&self) -> SuccessNote {
        self.success_note
    }

    /// True if `note` means that the desired Job need not run.
    pub(super) fn is_success(&self, note: &Note) -> bool {
        let (Note::Succeeded { template, .. }, Some(job)) = (note, &self.job) else { return false };
        job.is_create_only || [job.template, job.stated_template].contains(template)
    }

    /// The success in memory, unless it is of another Job or an earlier parent.
    pub(super) fn remembered_success(&self) -> Option<&Success> {
        let success = self.memory.success.as_deref()?;
        (success.parent_uid == self.parent.reference.uid && self.is_success(&success.note)).then_some(success)
    }

    /// The note to write once the desired Job has succeeded. `None` for any other child.
    pub(super) fn note_for_success(&self) -> Option<Note> {
        self.job.as_ref().map(|job| Note::Succeeded { template: job.template, keep: job.is_kept })
    }

    /// The desired Job has succeeded and was deleted, perhaps before its success was noted.
    pub(super) fn found_deleted_success(&mut self) {
        if let (SuccessNote::Unknown, Some(note)) = (self.success_note, self.note_for_success()) {
            self.remember_success(note, None);
        }
    }

    /// The parent was seen with this note of a success.
    pub(super) fn found_success(&mut self, note: Note) {
        self.remember_success(note, Some(self.parent.version.clone()));
        self.success_note = SuccessNote::Present;
    }

    /// Neither the parent on the server nor the controller's memory has a success.
    pub(super) fn found_no_success(&mut self) {
        self.success_note = SuccessNote::Absent;
    }

    /// This call has written this note of a success, which has replaced any note of released values.
    pub(super) fn wrote_success(&mut self, note: Note) {
        self.noted_values = None;
        self.found_success(note);
    }

    fn remember_success(&mut self, note: Note, noted_at: Option<Version>) {
        let parent_uid = self.parent.reference.uid.clone();
        self.memory.success = Some(Box::new(Success { note, parent_uid, noted_at }));
    }

    /// The released values that a new object gets.
    pub(super) fn carried(&self) -> Option<&Carried> {
        self.memory.carried.as_ref().or(self.noted_values.as_ref())
    }

    pub(super) fn has_noted_values(&self) -> bool {
        self.noted_values.is_some()
    }

    /// The note that keeps the released values over a restart. `None` if the parent has it, or the child gets none.
    pub(super) fn values_note(&self, desired: &Desired) -> Option<Note> {
        let values = self.memory.carried.as_ref()?;
        if self.noted_values.as_ref() == Some(values) { None } else { desired.carrying_note(values) }
    }

    /// True if the parent notes values, although the child has none to carry over. Call it after the child was read.
    pub(super) fn has_outdated_values(&self) -> bool {
        self.noted_values.is_some() && self.memory.carried.is_none()
    }

    /// The child is about to be deleted and created again. The parent has its `values_note`, and no other note.
    pub(super) fn begin_recreation(&mut self, desired: &Desired) {
        if self.has_outdated_values() {
            self.noted_values = None;
        }
        if let Some(Note::Released(values)) = self.values_note(desired) {
            self.noted_values = Some(values);
        }
        self.success_note = SuccessNote::Absent;
        self.memory.forget_success();
    }

    /// True if the child has data that the reconciler cannot state again, and the controller protects that.
    pub(super) fn is_irreplaceable(&self) -> bool {
        self.past.is_some()
    }

    /// True if the child is irreplaceable, and the parent is known to have had it.
    pub(super) fn has_existed(&self) -> bool {
        self.past == Some(Past::Existed) || self.creation == Creation::Forbidden
    }
}

impl DesiredJob {
    fn of(desired: &Desired, parent: &Parent) -> Self {
        let template_hash = |job: &Value| hash(WorkloadView(job).template());
        let stated_template = template_hash(desired.stated());
        let template = desired.without_inherited_keys(parent).map_or(stated_template, |job| template_hash(&job));
        DesiredJob { template, stated_template, is_create_only: desired.is_create_only(), is_kept: desired.is_kept() }
    }
}
