//! The writes of a plan, which are *rehearsed*: dry runs are sent in their place.
//!
//! Dry runs do not see each other. So a patch that would precede the apply changes only our copy of the child, and the
//! call goes on as if the server had stored it. One merge patch then has the effect of all of them and of the apply.

use super::state::{PlanState, RefusedApply};
use super::{Apply, ApplyEvent, ApplyRequest, ApplyStep, ChildObject, PatchFormat, PlannedWrite, Purpose};
use super::{ApplyFailure, State, Writes};
use crate::children::child::Dependents;
use crate::children::refusal::Refusal;
use crate::children::repair::{applied, editable, renamed};
use crate::children::step::{Stored, guarded};
use crate::json::{difference, items, merge, text};
use crate::plan::mark_changed;
use serde_json::Value;

impl Apply<'_> {
    /// Takes the place of a write.
    pub(super) fn rehearse(&mut self, format: PatchFormat, body: Value) -> ApplyStep {
        match (&self.stored, format) {
            // The fields that a cache omits would look like changes.
            (Stored::Cached(_), _) => self.read(),
            (Stored::Missing, _) | (Stored::Read(_), PatchFormat::Apply) => self.rehearse_change(Some(body)),
            (Stored::Read(_), PatchFormat::Merge | PatchFormat::Json) => {
                self.rehearse_patch(format, &body);
                self.decide()
            }
        }
    }

    /// Continues as if the server had stored this patch.
    pub(super) fn rehearse_patch(&mut self, format: PatchFormat, patch: &Value) {
        let mut object = self.stored.object().clone();
        self.unpatched.get_or_insert_with(|| object.clone());
        if format == PatchFormat::Json {
            replace(&mut object, patch);
        } else {
            merge(&mut object, patch);
        }
        self.stored = Stored::Read(object);
    }

    /// Sends the dry run of the patches so far, and of an apply of `body` to their result.
    pub(super) fn rehearse_change(&mut self, body: Option<Value>) -> ApplyStep {
        let (format, patch) = match &self.unpatched {
            Some(unpatched) => (PatchFormat::Merge, self.folded_patch(unpatched, body.as_ref())),
            None => (PatchFormat::Apply, body.clone().unwrap_or_default()),
        };
        let request = ApplyRequest::Patch { format, purpose: Purpose::Rehearsal, body: patch };
        self.send(State::Plan(PlanState::Writing(body)), request)
    }

    /// The merge patch of `unpatched` that has the effect of all patches, followed by an apply of `body`, if any.
    fn folded_patch(&self, unpatched: &Value, body: Option<&Value>) -> Value {
        let wanted = match body {
            Some(body) => applied(body, self.stored.object(), &self.setting.parent.manager),
            None => editable(self.stored.object()),
        };
        guarded(difference(&editable(unpatched), &wanted).into(), unpatched)
    }

    pub(super) fn resume_plan(&mut self, state: PlanState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (PlanState::Writing(_) | PlanState::Deleting(_), Err(Refusal::Conflict)) => self.retry_after_conflict(),
            (PlanState::Writing(_), result) if self.stored().is_null() => self.creation_rehearsed(result),
            (PlanState::Writing(_), Ok(after)) => self.plan_change(after),
            (PlanState::Writing(apply), Err(refusal)) => self.change_refused(refusal, apply),
            (PlanState::Deleting(dependents), Ok(_)) => self.rehearse_replacement(dependents),
            (PlanState::Replacing(dependents), Ok(after)) => self.replacement_rehearsed(dependents, after),
            (PlanState::Deleting(_) | PlanState::Replacing(_), Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    fn creation_rehearsed(&mut self, result: Result<Value, Refusal>) -> ApplyStep {
        match result {
            Ok(created) => self.plan_creation(created),
            // The object exists after all.
            Err(Refusal::DroppedVersion) => self.read(),
            // The namespace may be one that the plan creates.
            Err(refusal) if refusal.has_code(403) || refusal.has_code(404) => {
                self.events.push(ApplyEvent::Unchecked);
                self.plan_creation(self.new_object())
            }
            Err(refusal) => self.give_up(&refusal),
        }
    }

    fn change_refused(&mut self, refusal: Refusal, apply: Option<Value>) -> ApplyStep {
        if refusal.has_code(403) && !self.may_resolve(&refusal) {
            self.events.push(ApplyEvent::Unchecked);
            return self.plan(PlannedWrite::UnknownChange, self.stored().clone());
        }
        match apply {
            Some(body) => self.resolve(RefusedApply { body, refusal }),
            None => self.give_up(&refusal),
        }
    }

    fn plan_creation(&mut self, created: Value) -> ApplyStep {
        self.plan(PlannedWrite::Create { after: created.clone() }, created)
    }

    fn plan_change(&mut self, after: Value) -> ApplyStep {
        if self.unpatched.is_some() && self.desired.has_nulls() {
            self.events.push(ApplyEvent::UncheckedNulls);
        }
        let before = self.before().clone();
        let after = self.warn_of_lasting_additions(&before, after);
        // The version stays the same in a dry run.
        if before == after {
            return self.succeed(ChildObject::Parsed(after));
        }
        self.plan(PlannedWrite::Change { before, after: after.clone() }, after)
    }

    /// Under its own name, the server would not return the new object.
    fn rehearse_replacement(&mut self, dependents: Dependents) -> ApplyStep {
        let replacement = renamed(self.new_object());
        self.send(State::Plan(PlanState::Replacing(dependents)), ApplyRequest::DryRunCreate(replacement))
    }

    /// Ends the call, because further steps would find the old object again.
    fn replacement_rehearsed(&mut self, dependents: Dependents, mut after: Value) -> ApplyStep {
        if let Some(metadata) = after.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.remove("generateName");
            metadata.insert("name".into(), self.desired.key.name().into());
        }
        self.plan(PlannedWrite::Recreate { before: self.before().clone(), after: after.clone(), dependents }, after)
    }

    /// The object on the server.
    fn before(&self) -> &Value {
        self.unpatched.as_ref().unwrap_or(self.stored.object())
    }

    /// Reports `write`, and ends the call with `child` as its result.
    fn plan(&mut self, write: PlannedWrite, mut child: Value) -> ApplyStep {
        mark_changed(self.before(), &mut child);
        self.events.push(ApplyEvent::Planned(write));
        self.progress.writes = Writes::Effective;
        self.succeed(ChildObject::Parsed(child))
    }
}

/// Applies a JSON patch, all of whose operations are `replace`.
fn replace(object: &mut Value, patch: &Value) {
    for operation in items(patch) {
        if let Some(value) = object.pointer_mut(text(&operation["path"])) {
            value.clone_from(&operation["value"]);
        }
    }
}
