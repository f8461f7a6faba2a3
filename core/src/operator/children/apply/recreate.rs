//! Deletes a child whose immutable field we have changed. The following steps create it, in this call if it is gone at once.

use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, JobHistory, State};
use crate::operator::children::child::Dependents;
use crate::operator::children::deletion::{Deletion, Proof, ValidReplacement};
use crate::operator::children::note::Note;
use crate::operator::children::refusal::Refusal;
use crate::operator::children::repair::ImmutableChange;
use crate::operator::children::selector::{adds_claim, stranded_pods};
use alloc::string::String;
use serde_json::Value;

impl Apply<'_> {
    pub(super) fn recreate(&mut self, change: ImmutableChange, dependents: Dependents) -> ApplyStep {
        if let Some(why) =
            stranded_pods(&change.selector, self.stored.object()).filter(|_| dependents == Dependents::Orphan)
        {
            return ApplyStep::Fail(ApplyFailure::NotRecreated(why));
        }
        let replacement = self.desired.new_object(self.carried());
        self.send(State::CheckingReplacement(change, dependents), ApplyRequest::DryRunCreate(replacement))
    }

    pub(super) fn replacement_checked(
        &mut self,
        change: ImmutableChange,
        dependents: Dependents,
        result: Result<Value, Refusal>,
    ) -> ApplyStep {
        match ValidReplacement::of(&result) {
            Some(valid) => self
                .send(State::ConfirmingDeletion(Proof::Replaced(change, valid, dependents)), ApplyRequest::GetParent),
            None => ApplyStep::Fail(ApplyFailure::InvalidReplacement),
        }
    }

    /// `parent` is from the server.
    pub(super) fn confirm_deletion(&mut self, proof: Proof, parent: &Value) -> ApplyStep {
        let Some(confirmed) = self.setting.parent.confirm(parent) else {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        };
        let mut deletion = Deletion::new(self.stored.object(), proof, confirmed);
        if deletion.dependents == Dependents::Orphan && adds_claim(self.desired.stated(), self.stored.object()) {
            deletion.reason +=
                "; a Pod cannot gain a claim, so the StatefulSet makes no progress until you delete each of its Pods";
        }
        if self.setting.mode == ApplyMode::Plan {
            return self.send(State::RehearsingDeletion(deletion.dependents), ApplyRequest::DryRunDelete(deletion));
        }
        // A Job is replaced in order to run, even if its new template once succeeded.
        let has_succeeded = self.job == JobHistory::HasRun || self.success_in(parent).is_some();
        let patch = match self.values_note() {
            Some(note) => self.note_patch(&note),
            None if has_succeeded => self.note_removal(),
            None => return self.deletion_noted(deletion),
        };
        self.send(State::NotingDeletion(deletion), ApplyRequest::PatchParent(patch))
    }

    /// The note that the parent lacks. Only the parent can keep the values over a restart between the delete and the create.
    pub(super) fn values_note(&self) -> Option<Note> {
        let carried = self.memory.carried.as_ref().filter(|carried| self.noted.as_ref() != Some(*carried))?;
        self.desired.carrying_note(carried)
    }

    pub(super) fn deletion_noted(&mut self, deletion: Deletion) -> ApplyStep {
        if let Some(Note::Released(carried)) = self.values_note() {
            self.noted = Some(carried);
        }
        self.job = JobHistory::HasNotRun;
        self.memory.success = None;
        self.send(State::Deleting(deletion.reason.clone()), ApplyRequest::Delete(deletion))
    }

    pub(super) fn deleted(&mut self, reason: String) -> ApplyStep {
        self.events.push(ApplyEvent::Recreated(reason));
        self.read()
    }
}
