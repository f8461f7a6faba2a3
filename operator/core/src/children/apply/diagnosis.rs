//! Diagnoses an apply that the server has refused, and repairs the child if that helps.
//!
//! | Refusal of an apply to an object from the server | Then |
//! |---|---|
//! | Its `managedFields` name a dropped API version | Migrate them, and decide again |
//! | It names no field, unless it is a denial and the child has `Child::immutable` | Fail |
//! | This call has already made a repair | Fail |
//! | Any other | Read a custom kind's schema, and take the [`Diagnosis`] from memory or from a [`Diagnoser`] |
//!
//! A diagnosis leads to a repair, to a [recreation](super::recreate) if the child allows that, or to an error.

use super::state::{DiagnosisState, OpenDiagnosis, RefusedApply};
use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, PatchFormat, Purpose};
use super::{State, Writes};
use crate::api_versions::migration_patch;
use crate::children::annotations::Schema;
use crate::children::escalation::escalation_advice;
use crate::children::immutable::ImmutableField;
use crate::children::memory::{CachedDiagnosis, DiagnosisKey};
use crate::children::refusal::Refusal;
use crate::children::repair::{Diagnoser, Diagnosis, DiagnosisStep, Repair, Subject};
use crate::children::step::Stored;
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use informer_core::time::Duration;
use serde_json::Value;

/// A diagnosis is repeated after this time, because it also depends on admission.
const DIAGNOSIS_LIFETIME: Duration = Duration::from_secs(600);
/// Replaces it if admission or a quota has refused a dry run, as during a change freeze.
const OBSTRUCTED_LIFETIME: Duration = Duration::from_secs(15);

/// How old the schema may be for the first refusal of a desired object, and for its retries. A document can have megabytes.
const SCHEMA_AGE_FOR_DIAGNOSIS: Duration = Duration::from_secs(1);
const SCHEMA_AGE_FOR_RETRY: Duration = Duration::from_secs(30);

const NOT_KNOWN_IMMUTABLE: &str = "the object is not recreated, because the refusal is not about a change of a field that is known \
    to be immutable; if only a new object can have your change, name the field with Child::immutable";

impl Apply<'_> {
    pub(super) fn may_resolve(&self, refusal: &Refusal) -> bool {
        let is_denial = matches!(refusal, Refusal::Denied { .. });
        let has_subject = !refusal.causes().is_empty() || (is_denial && !self.desired.named_fields.is_empty());
        has_subject && !self.progress.has_repaired
    }

    /// Ends the call with the error of the apply.
    pub(super) fn give_up(&self, refusal: &Refusal) -> ApplyStep {
        let is_denied_update = matches!(refusal, Refusal::Denied { .. }) && !self.stored().is_null();
        let advice = if *refusal == Refusal::Rejected(403) {
            escalation_advice(self.setting.resource, self.desired.body())
        } else {
            self.naming_advice().filter(|_| is_denied_update)
        };
        ApplyStep::Fail(ApplyFailure::Refused(advice))
    }

    /// Continues after a refused apply to an object that is from the server.
    pub(super) fn resolve(&mut self, refused: RefusedApply) -> ApplyStep {
        if refused.refusal == Refusal::DroppedVersion {
            // The error names only one version, and a patch that left an entry with another dropped one would erase them all.
            return match migration_patch(self.stored.object(), |_| true) {
                Some(patch) => self.write(PatchFormat::Merge, patch),
                None => self.give_up(&refused.refusal),
            };
        }
        if !self.may_resolve(&refused.refusal) {
            return self.give_up(&refused.refusal);
        }
        if self.desired.is_built_in() {
            return self.diagnose(refused);
        }
        let cached = self.history.memory.diagnosis.as_ref();
        let is_retry = cached.is_some_and(|cached| cached.key.fingerprint == self.desired.fingerprint);
        let max_age = if is_retry { SCHEMA_AGE_FOR_RETRY } else { SCHEMA_AGE_FOR_DIAGNOSIS };
        self.send(State::ReadingSchema(Some(refused)), ApplyRequest::GetSchema { max_age })
    }

    pub(super) fn resume_diagnosis(&mut self, state: DiagnosisState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (DiagnosisState::Diagnosing(open), result) => self.continue_diagnosis(open, result),
            (DiagnosisState::Repairing(repair), Ok(live)) => self.repaired(repair, live),
            (DiagnosisState::Repairing(repair), Err(Refusal::Conflict)) => self.read_for_repair(repair),
            (DiagnosisState::RebasingRepair(repair), Ok(live)) => self.rebase_repair(repair, live),
            (DiagnosisState::RebasingRepair(_), Err(Refusal::NotFound)) => self.decide_on(Stored::Missing),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    pub(super) fn diagnose(&mut self, RefusedApply { body, refusal }: RefusedApply) -> ApplyStep {
        let key = self.diagnosis_key();
        if let Some(cached) = &self.history.memory.diagnosis
            && cached.key == key
            && cached.refusal.is_like(&refusal)
            && self.now < cached.expires
        {
            return self.act_on(cached.diagnosis.clone());
        }

        let live = self.stored();
        let is_last_applied = self.is_known_child() && self.history.memory.last_matched(self.desired.fingerprint);
        let with_history = |field: &ImmutableField| (field.clone(), self.desired.history(field, live, is_last_applied));
        let fields = key.immutable_fields.iter().map(with_history).collect();
        let (diagnoser, object) = Diagnoser::start(self.subject(), body, refusal, fields);
        let open = OpenDiagnosis { diagnoser: Box::new(diagnoser), key };
        self.send(State::Diagnosis(DiagnosisState::Diagnosing(open)), ApplyRequest::DryRunCreate(object))
    }

    fn diagnosis_key(&self) -> DiagnosisKey {
        let live = self.stored();
        let mut immutable_fields = self.annotations().immutable_fields();
        immutable_fields.retain(|field| field.applies_to(live));
        let state = match metadata(live).generation() {
            Some(generation) => generation.to_string(),
            None => metadata(live).resource_version().unwrap_or_default().into(),
        };
        DiagnosisKey { fingerprint: self.desired.fingerprint, uid: self.stored_uid().into(), state, immutable_fields }
    }

    fn continue_diagnosis(&mut self, mut open: OpenDiagnosis, result: Result<Value, Refusal>) -> ApplyStep {
        let result = match result {
            // The server finds that the name is taken only after it has accepted the object.
            Err(Refusal::AlreadyExists) => Ok(Value::Null),
            Err(failure) if !failure.is_judgement() => return ApplyStep::Fail(ApplyFailure::Request),
            result => result,
        };
        let request = match open.diagnoser.resume(self.subject(), result) {
            DiagnosisStep::Create(object) => ApplyRequest::DryRunCreate(object),
            DiagnosisStep::MergePatch(body) => {
                ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Probe, body }
            }
            DiagnosisStep::Done(diagnosis) => {
                self.cache_diagnosis(open, &diagnosis);
                return self.act_on(diagnosis);
            }
        };
        self.send(State::Diagnosis(DiagnosisState::Diagnosing(open)), request)
    }

    /// A repair fits only one version of the object, so it is not cached.
    fn cache_diagnosis(&mut self, OpenDiagnosis { diagnoser, key }: OpenDiagnosis, diagnosis: &Diagnosis) {
        if !matches!(diagnosis, Diagnosis::Repair(_)) {
            let lifetime = if diagnoser.was_obstructed { OBSTRUCTED_LIFETIME } else { DIAGNOSIS_LIFETIME };
            let refusal = diagnoser.apply_refusal;
            let cached = CachedDiagnosis { key, refusal, diagnosis: diagnosis.clone(), expires: self.now + lifetime };
            self.history.memory.diagnosis = Some(Box::new(cached));
        }
    }

    fn act_on(&mut self, diagnosis: Diagnosis) -> ApplyStep {
        let refused = |advice: Option<String>| ApplyStep::Fail(ApplyFailure::Refused(advice));
        match (diagnosis, self.desired.recreation()) {
            (Diagnosis::Repair(repair), _) => self.repair(repair),
            (Diagnosis::Immutable(change), Some(dependents)) => self.recreate(change, dependents),
            (Diagnosis::Immutable(_), None) => {
                refused(Some("only a new object can have this change; see Child::recreate".into()))
            }
            (Diagnosis::Invalid, Some(_)) => {
                ApplyStep::Fail(ApplyFailure::NotRecreated("a new object would be invalid too"))
            }
            (Diagnosis::Invalid, None) => refused(None),
            (Diagnosis::Unexplained, _) => refused(self.naming_advice()),
            (Diagnosis::Blocked(why), _) => refused(Some(why)),
        }
    }

    /// Suggests `Child::immutable`, if the child may be recreated.
    fn naming_advice(&self) -> Option<String> {
        let caveat =
            if matches!(self.schema, Schema::Unavailable) { " (its schema is not in /openapi/v3)" } else { "" };
        self.desired.recreation().map(|_| format!("{NOT_KNOWN_IMMUTABLE}{caveat}"))
    }

    fn subject(&self) -> Subject<'_> {
        Subject { desired: &self.desired, parent: self.setting.parent, live: self.stored.object() }
    }

    /// Sends the patch that must precede the next apply, if there is one.
    fn repair(&mut self, repair: Repair) -> ApplyStep {
        let Some(patch) = repair.patch.clone() else { return self.accept(repair) };
        if self.setting.mode == ApplyMode::Plan {
            self.rehearse_patch(PatchFormat::Merge, &patch);
            return self.accept(repair);
        }
        let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Repair, body: patch };
        self.send(State::Diagnosis(DiagnosisState::Repairing(repair)), request)
    }

    /// An edit starts a rollout, whose status changes should not cost another diagnosis.
    fn read_for_repair(&mut self, repair: Repair) -> ApplyStep {
        match self.count_decision() {
            Ok(()) => self.send(State::Diagnosis(DiagnosisState::RebasingRepair(repair)), ApplyRequest::GetChild),
            Err(failure) => ApplyStep::Fail(failure),
        }
    }

    fn rebase_repair(&mut self, mut repair: Repair, live: Value) -> ApplyStep {
        let still_fits = repair.rebase(self.stored.object(), &live);
        self.stored = Stored::Read(live);
        if still_fits { self.repair(repair) } else { self.decide() }
    }

    fn repaired(&mut self, repair: Repair, live: Value) -> ApplyStep {
        self.stored = Stored::Read(live);
        self.progress.writes = Writes::Effective;
        if !repair.removed.is_empty() {
            let reason = format!("removed {}, which the desired fields exclude", repair.removed.join(", "));
            self.events.push(ApplyEvent::Repaired(reason));
        }
        self.accept(repair)
    }

    /// Continues with the body that `repair` was made for.
    fn accept(&mut self, repair: Repair) -> ApplyStep {
        self.desired.use_repaired_body(repair.body);
        self.progress.has_repaired = true;
        self.decide()
    }
}
