//! Deletes a child whose immutable field we have changed. The next decision creates it, if it is gone at once.
//!
//! 1. If its Pods are orphaned, the new object must select them all.
//! 2. The new object must pass a dry run.
//! 3. The server must have the parent as the reconciler saw it.
//! 4. The parent's note gets the child's released values, or loses outdated ones or the success of a Job.
//! 5. The child is deleted, provided that it has not changed since it was last read.

use super::history::SuccessNote;
use super::state::{PlanState, RecreateState};
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, State};
use crate::children::child::Dependents;
use crate::children::deletion::{Deletion, Proof, ValidReplacement};
use crate::children::refusal::Refusal;
use crate::children::repair::ImmutableChange;
use crate::children::selector::{adds_claim, stranded_pods};
use serde_json::Value;

impl Apply<'_> {
    pub(super) fn recreate(&mut self, change: ImmutableChange, dependents: Dependents) -> ApplyStep {
        if dependents == Dependents::Orphan
            && let Some(why) = stranded_pods(&change.selector, self.stored())
        {
            return ApplyStep::Fail(ApplyFailure::NotRecreated(why));
        }
        let state = RecreateState::CheckingReplacement(change, dependents);
        self.send(State::Recreate(state), ApplyRequest::DryRunCreate(self.new_object()))
    }

    pub(super) fn resume_recreate(&mut self, state: RecreateState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (RecreateState::CheckingReplacement(change, dependents), result) => {
                let Some(valid) = ValidReplacement::of(&result) else {
                    return ApplyStep::Fail(ApplyFailure::InvalidReplacement);
                };
                let proof = Proof::Replaced(change, valid, dependents);
                self.send(State::Recreate(RecreateState::ConfirmingParent(proof)), ApplyRequest::GetParent)
            }
            (RecreateState::ConfirmingParent(proof), Ok(parent)) => self.confirm_deletion(proof, &parent),
            (RecreateState::ConfirmingParent(_), Err(Refusal::NotFound)) => {
                ApplyStep::Fail(ApplyFailure::ParentChanged)
            }
            (RecreateState::UpdatingNote(deletion), Ok(_)) => self.delete(deletion),
            (RecreateState::Deleting(reason), Ok(_)) => {
                self.events.push(ApplyEvent::Recreated(reason));
                self.read()
            }
            (RecreateState::Deleting(_), Err(Refusal::NotFound)) => self.read(),
            (RecreateState::Deleting(_), Err(Refusal::Conflict)) => self.retry_after_conflict(),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    /// `parent` is from the server.
    fn confirm_deletion(&mut self, proof: Proof, parent: &Value) -> ApplyStep {
        let Some(confirmed) = self.setting.parent.confirm(parent) else {
            return ApplyStep::Fail(ApplyFailure::ParentChanged);
        };
        let mut deletion = Deletion::new(self.stored.object(), proof, confirmed);
        if deletion.dependents == Dependents::Orphan && adds_claim(self.desired.stated(), self.stored.object()) {
            deletion.reason +=
                "; a Pod cannot gain a claim, so the StatefulSet makes no progress until you delete each of its Pods";
        }
        if self.setting.mode == ApplyMode::Plan {
            return self
                .send(State::Plan(PlanState::Deleting(deletion.dependents)), ApplyRequest::DryRunDelete(deletion));
        }
        // A Job is replaced in order to run, even if its new template once succeeded.
        let has_succeeded = self.history.success_note() == SuccessNote::Present || self.success_in(parent).is_some();
        let patch = match self.history.values_note(&self.desired) {
            Some(note) => self.note_patch(&note),
            None if has_succeeded || self.history.has_outdated_values() => self.note_removal(),
            None => return self.delete(deletion),
        };
        self.send(State::Recreate(RecreateState::UpdatingNote(deletion)), ApplyRequest::PatchParent(patch))
    }

    fn delete(&mut self, deletion: Deletion) -> ApplyStep {
        self.history.begin_recreation(&self.desired);
        self.send(State::Recreate(RecreateState::Deleting(deletion.reason.clone())), ApplyRequest::Delete(deletion))
    }
}
