//! Prevents two creations that nothing would undo:
//!
//! - An empty claim or a new password in place of one that was deleted, or is not restored yet. A note on the parent records that
//!   the child has existed.
//! - A child without an owner reference, for a parent that only the cache still has.

use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, Creation, Setting, State};
use crate::operator::children::created::Past;
use crate::operator::children::note::{Note, Notes};
use crate::operator::ready_notes::ReadyNotes;
use crate::operator::view::metadata;
use alloc::string::String;
use serde_json::Value;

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
        let is_lost = self.has_existed() || self.is_noted_in(&notes) || self.is_reported_lost(parent);
        self.is_renewal = notes.permits_creation(&self.note_name());
        if !is_lost || self.is_renewal {
            self.creation = Creation::Allowed;
            self.parent_created = metadata(parent).created().seconds();
            return self.decide();
        }
        self.creation = Creation::Forbidden;
        self.remember_existence();
        // The child may only be missing from the cache.
        self.read()
    }

    /// The Unix time of the parent's creation, if the next apply creates a Secret that cannot be generated again.
    pub(crate) fn generates_secret_for(&self) -> Option<u64> {
        self.parent_created.filter(|_| self.stored().is_null() && self.desired.is_secret() && self.is_irreplaceable())
    }

    /// True if the child cannot be replaced, and the parent is known to have had it.
    pub(super) fn has_existed(&self) -> bool {
        self.is_irreplaceable() && (self.creation == Creation::Forbidden || self.setting.created == Some(Past::Existed))
    }

    /// Call it when the child is up to date. Returns the patch of the parent if that lacks the note of its creation.
    pub(super) fn record_existence(&mut self) -> Option<Value> {
        let Setting { parent, mode, .. } = self.setting;
        if mode != ApplyMode::Write || !self.is_irreplaceable() {
            return None;
        }
        let is_noted = match self.creation {
            Creation::Unchecked => self.has_existed() && !parent.notes.permits_creation(&self.note_name()),
            Creation::Allowed => false,
            Creation::Forbidden => true,
        };
        if is_noted {
            return None;
        }
        self.remember_existence();
        Some(self.note_patch(&Note::Created))
    }

    fn remember_existence(&mut self) {
        let text = Note::Created.text(&self.setting.parent.manager, self.setting.resource, &self.desired.key);
        self.events.push(ApplyEvent::HasExisted { name: self.note_name(), text });
    }

    /// Unlike the note, the status outlasts a replacement of the parent that no operator sees.
    fn is_reported_lost(&self, parent: &Value) -> bool {
        self.is_irreplaceable() && ReadyNotes::records_loss(parent, &self.note_name())
    }

    fn is_noted_in(&self, notes: &Notes) -> bool {
        self.is_irreplaceable()
            && notes.get(self.setting.parent, self.setting.resource, &self.desired.key) == Some(Note::Created)
    }

    /// True if the child has data that the reconciler cannot state again, and `Child::recreate` does not allow its loss.
    fn is_irreplaceable(&self) -> bool {
        let resource = self.setting.resource;
        let has_data = match (&*resource.group, &*resource.plural) {
            ("", "persistentvolumeclaims") => true,
            ("", "secrets" | "configmaps") => self.desired.options.create_only,
            _ => false,
        };
        self.setting.created.is_some() && has_data && self.desired.options.recreate.is_none()
    }

    pub(super) fn note_name(&self) -> String {
        Note::name(self.setting.parent, self.setting.resource, &self.desired.key)
    }
}
