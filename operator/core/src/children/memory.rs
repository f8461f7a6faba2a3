//! [`ChildMemory`]: what a controller remembers about one child between reconciles. It is lost in a restart.

use super::drift::Verified;
use super::fight::Rewrites;
use super::immutable::ImmutableField;
use super::note::{Carried, Note};
use super::refusal::Refusal;
use super::repair::Diagnosis;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Uid, Version};
use informer_core::time::Time;

/// What earlier calls have found out about a child.
#[derive(Clone, Default)]
pub struct ChildMemory {
    /// The latest state that was up to date.
    last: Option<UpToDate>,
    /// A write was sent since then, so the cache may still show that state wrongly.
    was_written_since: bool,
    /// The outcome of the last diagnosis, unless the child has been up to date since.
    pub(super) diagnosis: Option<Box<CachedDiagnosis>>,
    /// The child is a Job that runs once, and has succeeded. A call changes it through its `ChildHistory`.
    pub(super) success: Option<Box<Success>>,
    /// The values of its released fields when it was last seen.
    pub(super) carried: Option<Carried>,
    /// Adding the fields annotation has failed, or would have changed more, so it is not tried again.
    pub(super) refuses_fields_annotation: bool,
    /// A warning about the keys that it inherits from its parent was logged.
    pub(super) has_warned: bool,
    /// What the last search for additions has shown, if the child has an exact part.
    pub(super) exactness: Exactness,
    /// The latest writes in a row.
    pub writes: Option<Rewrites>,
}

/// A state of the child that matched the desired object.
#[derive(Clone)]
pub(super) struct UpToDate {
    pub(super) uid: Uid,
    pub(super) version: Version,
    /// How often the informer had listed. A restored server reuses versions, and makes it list again.
    pub(super) lists: u64,
    pub(super) verified: Verified,
}

/// Whether the exact parts of a child have additions.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Exactness {
    /// They have some, or were not searched. So even an unchanged child is searched again.
    #[default]
    InDoubt,
    NoAdditions,
    /// A dry run has shown that the values with this fingerprint are defaults.
    OnlyDefaults(u64),
}

/// Why an apply was refused, if no repair helps. It saves the dry runs when the same apply is refused again.
#[derive(Clone)]
pub(super) struct CachedDiagnosis {
    pub(super) key: DiagnosisKey,
    pub(super) refusal: Refusal,
    pub(super) diagnosis: Diagnosis,
    pub(super) expires: Time,
}

/// What a diagnosis depends on, besides the refusal.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct DiagnosisKey {
    pub(super) fingerprint: u64,
    pub(super) uid: String,
    /// The object's generation, or its version if it has none.
    pub(super) state: String,
    pub(super) immutable_fields: Vec<ImmutableField>,
}

#[derive(Clone)]
pub(super) struct Success {
    pub(super) note: Note,
    pub(super) parent_uid: String,
    /// The last version of the parent that was known to have the note. `None` if that is still to be written.
    pub(super) noted_at: Option<Version>,
}

impl ChildMemory {
    /// True if this process has applied the object with this uid.
    pub fn was_applied(&self, uid: &str) -> bool {
        self.last.as_ref().is_some_and(|last| last.uid == *uid)
    }

    /// True if the child was last up to date with the desired object of this fingerprint.
    pub(super) fn last_matched(&self, fingerprint: u64) -> bool {
        self.last.as_ref().is_some_and(|last| last.verified.fingerprint == fingerprint)
    }

    /// True if `version` is older than the last state that was up to date.
    pub(super) fn is_ahead_of(&self, version: &Version) -> bool {
        self.last.as_ref().is_some_and(|last| version.is_before(&last.version))
    }

    /// The last state that was up to date, unless the child has been written since.
    pub(super) fn up_to_date(&self) -> Option<&UpToDate> {
        self.last.as_ref().filter(|_| !self.was_written_since)
    }

    /// True if the child was up to date, and has not been written since.
    pub fn is_up_to_date(&self) -> bool {
        self.up_to_date().is_some()
    }

    /// Call it before a write is sent, because its outcome may stay unknown.
    pub(super) fn begin_write(&mut self) {
        self.was_written_since = true;
    }

    pub(super) fn set_up_to_date(&mut self, state: UpToDate) {
        self.last = Some(state);
        self.was_written_since = false;
        self.diagnosis = None;
    }

    /// True if the child is a Job that runs once and has succeeded.
    pub fn has_run(&self) -> bool {
        self.success.is_some()
    }

    /// True if it has something that is needed once the object is gone.
    pub fn outlasts_object(&self) -> bool {
        self.success.is_some() || self.carried.is_some()
    }

    /// Call it once the child is pruned.
    pub fn forget_object(&mut self) {
        self.last = None;
        self.carried = None;
    }

    /// Call it once the note of the Job's success is pruned, or the Job is to run again.
    pub fn forget_success(&mut self) {
        self.success = None;
    }
}
