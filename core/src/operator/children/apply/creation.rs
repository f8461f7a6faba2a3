//! Prevents two creations that nothing would undo:
//!
//! - An empty claim or a new password in place of one that was deleted, or is not restored yet. A note on the parent records that
//!   the child has existed.
//! - A child without an owner reference, for a parent that only the cache still has.

use super::{Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, State};
use crate::operator::children::note::{Note, Notes};
use serde_json::Value;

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
                // The removal of a note runs no reconcile.
                self.events.push(ApplyEvent::NameNotWatched);
                let note = Note::name(self.setting.parent, self.setting.resource, &self.desired.key);
                Some(ApplyStep::Fail(ApplyFailure::Lost { note }))
            }
        }
    }

    /// `parent` is from the server.
    pub(super) fn creation_checked(&mut self, parent: &Value) -> ApplyStep {
        if parent["metadata"]["uid"] != self.setting.parent.reference.uid {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        }
        if self.has_existed(&Notes::of_json(parent, &self.setting.parent.manager)) {
            self.creation = Creation::Forbidden;
            // The child may only be missing from the cache.
            return self.read();
        }
        self.creation = Creation::Allowed;
        self.decide()
    }

    /// True if the child cannot be replaced, and these notes show that the parent has had it.
    pub(super) fn has_existed(&self, notes: &Notes) -> bool {
        self.is_irreplaceable()
            && notes.get(self.setting.parent, self.setting.resource, &self.desired.key) == Some(Note::Created)
    }

    pub(super) fn needs_creation_note(&self) -> bool {
        if self.setting.mode != ApplyMode::Write || !self.is_irreplaceable() {
            return false;
        }
        let parent = self.setting.parent;
        match self.creation {
            Creation::Unchecked => {
                !self.has_existed(&parent.notes) && self.memory.noted_for.as_ref() != Some(&parent.version)
            }
            Creation::Allowed => true,
            Creation::Forbidden => false,
        }
    }

    pub(super) fn creation_noted(&mut self, applied: Applied) -> ApplyStep {
        self.memory.noted_for = Some(self.setting.parent.version.clone());
        ApplyStep::Done(applied)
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
