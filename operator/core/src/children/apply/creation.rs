//! Reads the parent from the server before two creations that nothing would undo:
//!
//! - An empty claim or a new password in place of one that was deleted, or is not restored yet. A note on the parent
//!   records that the child has existed.
//! - A child without an owner reference, for a parent that only the cache still has.

use super::history::Creation;
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, Setting, State};
use crate::children::note::{Note, Notes};
use crate::ready_notes::ReadyNotes;
use crate::view::metadata;
use serde_json::Value;

impl Apply<'_> {
    /// The step that precedes or replaces the creation of the child. `None` if it exists, or may be created.
    pub(super) fn decide_about_creation(&mut self) -> Option<ApplyStep> {
        let may_be_orphaned = !self.desired.has_owner() && self.setting.mode == ApplyMode::Write;
        let needs_check = may_be_orphaned || self.history.is_irreplaceable();
        if !self.stored().is_null() || !needs_check {
            return None;
        }
        match self.history.creation {
            Creation::Unchecked => Some(self.send(State::CheckingCreation, ApplyRequest::GetParent)),
            Creation::Allowed { .. } => None,
            Creation::Forbidden => {
                // The controller's predicates may ignore the change of a note.
                self.events.push(ApplyEvent::NameNotWatched);
                Some(ApplyStep::Fail(ApplyFailure::Lost { note: self.note_name() }))
            }
        }
    }

    /// `parent` is from the server.
    pub(super) fn creation_checked(&mut self, parent: &Value) -> ApplyStep {
        if !metadata(parent).has_uid(&self.setting.parent.reference.uid) {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        }
        let notes = Notes::of_json(parent, &self.setting.parent.manager);
        self.is_renewal = notes.permits_creation(&self.note_name());
        if self.is_lost(parent, &notes) && !self.is_renewal {
            self.history.creation = Creation::Forbidden;
            self.remember_existence();
            // The child may only be missing from the cache.
            return self.read();
        }
        if self.history.is_irreplaceable() && !self.can_note(parent, &Note::Created) {
            return ApplyStep::Fail(ApplyFailure::NoRoomForNote);
        }
        self.history.creation = Creation::Allowed { parent_created: metadata(parent).created().seconds() };
        self.decide()
    }

    /// True if the missing child is irreplaceable, and any source shows that it has existed.
    fn is_lost(&self, parent: &Value, notes: &Notes) -> bool {
        if !self.history.is_irreplaceable() {
            return false;
        }
        let is_remembered = self.history.has_existed();
        let is_noted = self.note_in(notes) == Some(Note::Created);
        // Unlike the note, the status outlasts a replacement of the parent that no operator sees.
        let is_reported = ReadyNotes::records_loss(parent, &self.note_name());
        is_remembered || is_noted || is_reported
    }

    /// The Unix time of the parent's creation, if the next apply creates a Secret that cannot be generated again.
    pub(crate) fn generates_secret_for(&self) -> Option<u64> {
        let Creation::Allowed { parent_created } = self.history.creation else { return None };
        parent_created
            .filter(|_| self.stored().is_null() && self.desired.is_secret() && self.history.is_irreplaceable())
    }

    /// Call it when the child is up to date. Returns the patch of the parent if that lacks the note of its creation.
    pub(super) fn note_existence(&mut self) -> Option<Value> {
        let Setting { parent, mode, .. } = self.setting;
        if mode != ApplyMode::Write || !self.history.is_irreplaceable() {
            return None;
        }
        // The parent is only checked for a child that seems to be missing, so `creation` shows how this call went.
        let needs_note = match self.history.creation {
            // The child was found at once. The note records it, or replaces a permission to create it again, which
            // must not stay for a later loss.
            Creation::Unchecked => !self.history.has_existed() || parent.notes.permits_creation(&self.note_name()),
            // The child was missing, and this call was allowed to create it.
            Creation::Allowed { .. } => true,
            // The child was known to have existed, and was only missing from the cache.
            Creation::Forbidden => false,
        };
        if !needs_note {
            return None;
        }
        self.remember_existence();
        Some(self.note_patch(&Note::Created))
    }

    fn remember_existence(&mut self) {
        let text = Note::Created.text(&self.setting.parent.manager, self.setting.resource, &self.desired.key);
        self.events.push(ApplyEvent::HasExisted { name: self.note_name(), text });
    }
}
