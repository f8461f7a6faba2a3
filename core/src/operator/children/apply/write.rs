//! Writes the child, and records that it is up to date.

use super::{Alteration, PatchFormat, Purpose, RefusedApply, State, Writes};
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, ChildObject};
use crate::object::{Uid, Version};
use crate::operator::children::fight::Rewrites;
use crate::operator::children::marker::{FIELDS_ANNOTATION, content_hash};
use crate::operator::children::memory::UpToDate;
use crate::operator::children::refusal::Refusal;
use crate::operator::children::repair::editable;
use crate::operator::children::step::{Stored, Verified, guarded};
use crate::operator::json::managed_fields;
use crate::operator::view::metadata;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde::Deserialize;
use serde_json::{Value, json};

/// All that is decoded of the response to an apply.
#[derive(Deserialize)]
struct Header {
    metadata: Revision,
}

/// Identifies one state of an object.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Revision {
    uid: String,
    resource_version: String,
    generation: Option<i64>,
}

impl Revision {
    fn of(object: &Value) -> Self {
        let metadata = metadata(object);
        Revision {
            uid: metadata.uid().unwrap_or_default().into(),
            resource_version: metadata.resource_version().unwrap_or_default().into(),
            generation: metadata.generation(),
        }
    }
}

impl Apply<'_> {
    pub(super) fn write(&mut self, format: PatchFormat, body: Value) -> ApplyStep {
        let exists = !self.stored.object().is_null();
        if exists {
            // The object may be one that this write adopts.
            self.remember_released_values();
        }
        if self.setting.mode == ApplyMode::Plan {
            return self.rehearse(format, body);
        }
        if self.effort.writes == Writes::None {
            if let Some(step) = self.delay_repair() {
                return step;
            }
        }
        if exists && self.effort.adoption.is_none() {
            self.effort.adoption =
                self.desired.adoption(self.setting.parent, self.stored.object(), self.known.was_applied);
        }
        self.effort.writes = self.effort.writes.max(Writes::Sent);
        // The outcome may stay unknown.
        self.memory.is_unsettled = true;
        self.events.push(ApplyEvent::Writing(self.alteration()));
        let state = match format {
            PatchFormat::Apply => State::Applying(matches!(self.stored, Stored::Read(_)).then(|| body.clone())),
            PatchFormat::Merge | PatchFormat::Json => State::Patching,
        };
        self.send(state, ApplyRequest::Patch { format, purpose: Purpose::Write, body })
    }

    pub(crate) fn alteration(&self) -> Alteration {
        let live = self.stored.object();
        let is_applied =
            content_hash(live) == Some(self.desired.hash()) && self.desired.changed_secret_key(live).is_none();
        match &self.desired.options {
            options if options.never_wait => Alteration::Repair,
            _ if live.is_null() => Alteration::Create,
            options if options.create_only || is_applied => Alteration::Repair,
            _ => Alteration::Change,
        }
    }

    /// Ends the call if another client keeps undoing this repair. The parent then runs again when the next one is due.
    fn delay_repair(&mut self) -> Option<ApplyStep> {
        let live = self.stored.object();
        let last = self.memory.last.as_ref().filter(|_| live.is_null() || self.known.was_applied)?;
        if last.verified.fingerprint != self.desired.fingerprint {
            return None;
        }
        let rival = self.effort.rival.insert(self.desired.rival(self.setting.parent, live));
        let delay = self.memory.writes.as_ref()?.delay(self.now, rival)?;
        self.events.push(ApplyEvent::RunAfter(delay));
        if live.is_null() {
            let why = format!("{rival} again and again, so it is created after a delay");
            return Some(ApplyStep::Fail(ApplyFailure::TryAgain(why)));
        }
        Some(self.return_stored())
    }

    pub(super) fn patched(&mut self, object: Value) -> ApplyStep {
        self.effort.writes = Writes::Effective;
        self.decide_on(Stored::Read(object))
    }

    pub(super) fn applied(&mut self, result: Result<Vec<u8>, Refusal>, body: Option<Value>) -> ApplyStep {
        let response = match (result, body) {
            (Ok(response), _) => response,
            (Err(Refusal::Conflict), _) => return self.retry_after_conflict(),
            (Err(refusal), Some(body)) => return self.resolve(RefusedApply { body, refusal }),
            // A create that was meant to meet no object can fail on one too.
            (Err(Refusal::DroppedVersion), None) => return self.read(),
            (Err(refusal), None) if matches!(self.stored, Stored::Cached(_)) && self.may_resolve(&refusal) => {
                return self.read();
            }
            (Err(refusal), None) => return self.give_up(&refusal),
        };
        let Ok(Header { metadata: written }) = serde_json::from_slice(&response) else {
            return ApplyStep::Fail(ApplyFailure::BadResponse);
        };
        if metadata(self.stored.object()).resource_version() != Some(&written.resource_version) {
            self.effort.writes = Writes::Effective;
        }
        self.settle(&written);
        self.succeed(ChildObject::Response(response))
    }

    pub(super) fn retry_after_conflict(&mut self) -> ApplyStep {
        if self.effort.writes != Writes::Effective {
            self.effort.adoption = None;
        }
        // The patches of a plan were for the older object.
        if self.unpatched.take().is_some() {
            self.effort.has_repaired = false;
        }
        self.read()
    }

    /// Ends the call for a child that is up to date, after adding the record of its immutable fields if it lacks that.
    pub(super) fn rest(&mut self) -> ApplyStep {
        if !self.lacks_record() {
            self.settle(&Revision::of(self.stored.object()));
            return self.return_stored();
        }
        if self.needs_schema() {
            return self.read_schema_for_record();
        }
        let Stored::Read(live) = &self.stored else { return self.read() };
        let patch =
            guarded(json!({"metadata": {"annotations": {FIELDS_ANNOTATION: self.desired.records.fields}}}), live);
        let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Probe, body: patch.clone() };
        self.send(State::CheckingRecord(patch), request)
    }

    fn lacks_record(&self) -> bool {
        // A Pod template may contain the version of a ConfigMap or a Secret, so writing one could restart Pods.
        let is_configuration =
            self.setting.resource.group.is_empty() && matches!(&*self.setting.resource.kind, "ConfigMap" | "Secret");
        if self.desired.records.fields.is_none() || self.setting.mode != ApplyMode::Write || self.memory.refuses_record
        {
            return false;
        }
        !is_configuration && !self.desired.is_recorded_in(self.stored.object(), &self.immutable_fields())
    }

    /// A mutating webhook acts on any update, and so could restart Pods although only an annotation is sent.
    pub(super) fn record_checked(&mut self, patch: Value, result: Result<Value, Refusal>) -> ApplyStep {
        let mut expected = editable(self.stored.object());
        expected["metadata"]["annotations"][FIELDS_ANNOTATION] = metadata(&patch).annotation(FIELDS_ANNOTATION).into();
        match result {
            // The server erases all `managedFields` if one names an API version that was dropped.
            Ok(after) if editable(&after) == expected && !managed_fields(&after).is_empty() => {
                let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body: patch };
                self.send(State::Recording, request)
            }
            Ok(_) => {
                self.memory.refuses_record = true;
                self.rest()
            }
            Err(refusal) => self.recorded(Err(refusal)),
        }
    }

    /// The child is up to date with or without the record, so no failure ends the call.
    pub(super) fn recorded(&mut self, result: Result<Value, Refusal>) -> ApplyStep {
        self.memory.refuses_record = result.as_ref().is_err_and(Refusal::is_judgement);
        self.settle(&Revision::of(result.as_ref().unwrap_or(self.stored.object())));
        self.return_stored()
    }

    /// Records that the child is up to date, and reports what this call did to it.
    fn settle(&mut self, revision: &Revision) {
        self.memory.last = Some(UpToDate {
            uid: Uid::new(&revision.uid),
            version: Version::new(&revision.resource_version),
            lists: self.setting.lists,
            verified: Verified { fingerprint: self.desired.fingerprint, generation: revision.generation },
        });
        self.memory.is_unsettled = false;
        self.memory.rejection = None;
        self.events.extend(self.effort.adoption.take().map(ApplyEvent::Adopted));
        if self.effort.writes != Writes::Effective {
            return;
        }
        let rival = self.effort.rival.take();
        let description = rival.as_ref().map(ToString::to_string);
        let writes = Rewrites::add(self.memory.writes.take(), self.now, self.setting.parent.generation, rival);
        if writes.is_newly_flagged() {
            self.events.push(ApplyEvent::Rewritten(description));
        }
        self.memory.writes = Some(writes);
    }
}
