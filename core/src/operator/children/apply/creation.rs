//! Prevents two creations that nothing would undo:
//!
//! - An empty claim or a new password in place of one that was deleted, or is not restored yet. A note on the parent records that
//!   the child has existed.
//! - A child without an owner reference, for a parent that only the cache still has.

use super::{Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, State};
use crate::operator::children::memory::Existence;
use crate::operator::children::note::{Note, Notes};
use alloc::boxed::Box;
use alloc::format;
use serde_json::Value;

/// An administrator allows a new child by setting its note to this. A removal does not, because `kubectl replace` removes notes.
const PERMISSION: &str = "renew";

/// What the parent on the server says about creating the child.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Creation {
    Unchecked,
    Allowed,
    /// The child has existed before, and has had data.
    Forbidden,
}

impl Apply<'_> {
    /// The step that precedes or replaces the creation of the child. `None` if it exists, or may be created.
    pub(super) fn decide_about_creation(&mut self) -> Option<ApplyStep> {
        let may_be_orphaned = !self.desired.has_owner() && self.setting.mode == ApplyMode::Write;
        if !self.stored.object().is_null() || !(may_be_orphaned || self.is_irreplaceable()) {
            return None;
        }
        match self.creation {
            Creation::Unchecked => Some(self.send(State::CheckingCreation, ApplyRequest::GetParent)),
            Creation::Allowed => None,
            Creation::Forbidden => {
                // The change of a note runs no reconcile.
                self.events.push(ApplyEvent::NameNotWatched);
                let note = Note::name(self.setting.parent, self.setting.resource, &self.desired.key);
                Some(ApplyStep::Fail(ApplyFailure::Lost { permission: format!("{note}={PERMISSION}") }))
            }
        }
    }

    /// `parent` is from the server.
    pub(super) fn creation_checked(&mut self, parent: &Value) -> ApplyStep {
        if parent["metadata"]["uid"] != self.setting.parent.reference.uid {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        }
        let note = Note::name(self.setting.parent, self.setting.resource, &self.desired.key);
        let is_noted = self.is_noted_in(&Notes::of_json(parent, &self.setting.parent.manager));
        let is_permitted = parent["metadata"]["annotations"][note] == PERMISSION;
        if is_permitted || !(is_noted || self.existence().is_some()) {
            self.creation = Creation::Allowed;
            return self.decide();
        }
        self.creation = Creation::Forbidden;
        self.remember_existence();
        if !is_noted && self.setting.mode == ApplyMode::Write {
            return self.send(State::RestoringNote, ApplyRequest::PatchParent(self.note_patch(&Note::Created)));
        }
        // The child may only be missing from the cache.
        self.read()
    }

    /// True if the child cannot be replaced, and the parent is known to have had it.
    pub(super) fn has_existed(&self) -> bool {
        self.is_noted_in(&self.setting.parent.notes) || self.existence().is_some()
    }

    /// Call it when the child is up to date. Returns the patch of the parent if that lacks the note of its creation.
    pub(super) fn record_existence(&mut self) -> Option<Value> {
        if self.setting.mode != ApplyMode::Write || !self.is_irreplaceable() {
            return None;
        }
        self.remember_existence();
        let parent = self.setting.parent;
        let was_just_noted = self.existence().is_some_and(|known| known.noted_for.as_ref() == Some(&parent.version));
        let is_noted = match self.creation {
            Creation::Unchecked => was_just_noted || self.is_noted_in(&parent.notes),
            Creation::Allowed => false,
            Creation::Forbidden => true,
        };
        (!is_noted).then(|| self.note_patch(&Note::Created))
    }

    pub(super) fn creation_noted(&mut self, applied: Applied) -> ApplyStep {
        if let Some(existence) = &mut self.memory.existence {
            existence.noted_for = Some(self.setting.parent.version.clone());
        }
        ApplyStep::Done(applied)
    }

    fn is_noted_in(&self, notes: &Notes) -> bool {
        self.is_irreplaceable()
            && notes.get(self.setting.parent, self.setting.resource, &self.desired.key) == Some(Note::Created)
    }

    fn existence(&self) -> Option<&Existence> {
        let existence = self.memory.existence.as_deref().filter(|_| self.is_irreplaceable())?;
        (existence.parent_uid == self.setting.parent.reference.uid).then_some(existence)
    }

    fn remember_existence(&mut self) {
        if self.existence().is_none() {
            let parent_uid = self.setting.parent.reference.uid.clone();
            self.memory.existence = Some(Box::new(Existence { parent_uid, noted_for: None }));
        }
    }

    /// True if the child has data that the reconciler cannot state again, and `Child::recreate` does not allow its loss.
    fn is_irreplaceable(&self) -> bool {
        let resource = self.setting.resource;
        let has_data = match (&*resource.group, &*resource.plural) {
            ("", "persistentvolumeclaims") => true,
            ("", "secrets" | "configmaps") => self.desired.options.create_only,
            _ => false,
        };
        self.setting.protects_data && has_data && self.desired.options.recreate.is_none()
    }
}
