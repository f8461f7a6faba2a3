//! [`ChildMemory`]: what a controller remembers about one child between reconciles. It is lost in a restart.

use super::fight::Rewrites;
use super::immutable::ImmutableField;
use super::note::{Carried, Note};
use super::refusal::Refusal;
use super::repair::Diagnosis;
use super::step::Verified;
use crate::object::{Uid, Version};
use crate::time::Time;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

/// What earlier calls have found out about a child.
#[derive(Clone, Default)]
pub struct ChildMemory {
    /// The latest state that was up to date.
    pub(super) last: Option<UpToDate>,
    /// A write was sent since then, so the cache may still show that state wrongly.
    pub(super) is_unsettled: bool,
    /// Adding the record of its immutable fields has failed, or would have changed more.
    pub(super) refuses_record: bool,
    /// A warning about its copies of the parent's marks was logged.
    pub(super) has_warned: bool,
    /// The latest writes in a row.
    pub writes: Option<Rewrites>,
    pub(super) rejection: Option<Box<Rejection>>,
    pub(super) success: Option<Box<Success>>,
    /// The values of its released fields when it was last seen.
    pub(super) carried: Option<Carried>,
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

/// A rejected apply that could not be repaired.
#[derive(Clone)]
pub(super) struct Rejection {
    pub(super) circumstances: Circumstances,
    pub(super) refusal: Refusal,
    pub(super) diagnosis: Diagnosis,
    pub(super) expires: Time,
}

/// What a diagnosis depends on, besides the refusal.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Circumstances {
    pub(super) fingerprint: u64,
    pub(super) uid: String,
    /// The object's generation, or its version if it has none.
    pub(super) state: String,
    pub(super) immutable_fields: Vec<ImmutableField>,
}

/// The note of a Job that runs once, and the state of the parent when that was last known to have it.
#[derive(Clone)]
pub(super) struct Success {
    pub(super) note: Note,
    pub(super) parent_uid: String,
    pub(super) parent_version: Version,
}

impl ChildMemory {
    /// True if this process has applied the object with this uid.
    pub fn was_applied(&self, uid: &str) -> bool {
        self.last.as_ref().is_some_and(|last| last.uid == *uid)
    }

    /// True if the child was up to date, and has not been written since.
    pub fn is_up_to_date(&self) -> bool {
        self.last.is_some() && !self.is_unsettled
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

    /// Call it once the note of the Job's success is pruned.
    pub fn forget_success(&mut self) {
        self.success = None;
    }
}
