//! Ends the call for a child that needs no write.
//!
//! A child that may be recreated, but lacks the fields annotation, first gets that if a dry run shows that nothing else
//! would change. The child is up to date either way, so a refusal of the annotation does not fail the call.
//! A ConfigMap or a Secret does not get the annotation here, nor does any child in a plan or a read-only call.

use super::state::UnchangedState;
use super::write::Revision;
use super::{Apply, ApplyMode, ApplyRequest, ApplyStep, PatchFormat, Purpose, State};
use crate::children::marker::FIELDS_ANNOTATION;
use crate::children::refusal::Refusal;
use crate::children::repair::editable;
use crate::children::step::{Stored, guarded};
use crate::json::managed_fields;
use crate::view::metadata;
use serde_json::{Value, json};

impl Apply<'_> {
    pub(super) fn finish_unchanged(&mut self) -> ApplyStep {
        if !self.needs_fields_annotation() {
            self.remember_up_to_date(&Revision::of(self.stored()));
            return self.return_stored();
        }
        if self.annotations().needs_schema() {
            return self.read_schema_for_annotation();
        }
        let Stored::Read(live) = &self.stored else { return self.read() };
        let patch =
            guarded(json!({"metadata": {"annotations": {FIELDS_ANNOTATION: self.annotations().fields()}}}), live);
        let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Probe, body: patch.clone() };
        self.send(State::Unchanged(UnchangedState::CheckingAnnotation(patch)), request)
    }

    fn needs_fields_annotation(&self) -> bool {
        let resource = self.setting.resource;
        // A Pod template may contain the version of a ConfigMap or a Secret, so writing one could restart Pods.
        let is_configuration = resource.group.is_empty() && matches!(&*resource.kind, "ConfigMap" | "Secret");
        if is_configuration || self.setting.mode != ApplyMode::Write || self.history.memory.refuses_fields_annotation {
            return false;
        }
        let annotations = self.annotations();
        annotations.has_fields() && !self.desired.is_recorded_in(self.stored(), &annotations.immutable_fields())
    }

    pub(super) fn resume_unchanged(&mut self, state: UnchangedState, result: Result<Value, Refusal>) -> ApplyStep {
        let revision = match (state, result) {
            (UnchangedState::CheckingAnnotation(patch), Ok(after)) if self.changes_only_annotation(&patch, &after) => {
                let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body: patch };
                return self.send(State::Unchanged(UnchangedState::Annotating), request);
            }
            (UnchangedState::CheckingAnnotation(_), Ok(_)) => {
                self.history.memory.refuses_fields_annotation = true;
                Revision::of(self.stored())
            }
            (UnchangedState::Annotating, Ok(annotated)) => Revision::of(&annotated),
            (_, Err(refusal)) => {
                self.history.memory.refuses_fields_annotation = refusal.is_judgement();
                Revision::of(self.stored())
            }
        };
        self.remember_up_to_date(&revision);
        self.return_stored()
    }

    /// `after` is the result of a dry run of `patch`. A mutating webhook acts on any update, and so could restart Pods.
    fn changes_only_annotation(&self, patch: &Value, after: &Value) -> bool {
        let mut expected = editable(self.stored());
        expected["metadata"]["annotations"][FIELDS_ANNOTATION] = metadata(patch).annotation(FIELDS_ANNOTATION).into();
        // The server erases all `managedFields` if one names an API version that was dropped.
        editable(after) == expected && !managed_fields(after).is_empty()
    }
}
