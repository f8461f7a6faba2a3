//! Diagnoses an apply that the server has refused, and repairs the child if that helps.

use super::{Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, PatchFormat, Purpose};
use super::{RefusedApply, Schema, State, Writes};
use crate::operator::api_versions::migration_patch;
use crate::operator::children::escalation::escalation_advice;
use crate::operator::children::immutable::ImmutableField;
use crate::operator::children::memory::{Circumstances, Rejection};
use crate::operator::children::refusal::Refusal;
use crate::operator::children::repair::{Diagnoser, Diagnosis, DiagnosisStep, Repair, Subject};
use crate::operator::children::step::Stored;
use crate::operator::view::metadata;
use crate::time::Duration;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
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
    /// True if a diagnosis can find a way past `refusal`.
    pub(super) fn may_resolve(&self, refusal: &Refusal) -> bool {
        let is_denial = matches!(refusal, Refusal::Denied { .. });
        let has_subject = !refusal.causes().is_empty() || (is_denial && !self.desired.named_fields.is_empty());
        has_subject && !self.effort.has_repaired
    }

    /// Ends the call with the error of the apply.
    pub(super) fn give_up(&self, refusal: &Refusal) -> ApplyStep {
        if *refusal == Refusal::Rejected(403) {
            return ApplyStep::Fail(ApplyFailure::Refused(escalation_advice(
                self.setting.resource,
                self.desired.body(),
            )));
        }
        let is_denied_update = matches!(refusal, Refusal::Denied { .. }) && !self.stored.object().is_null();
        ApplyStep::Fail(ApplyFailure::Refused(self.naming_advice().filter(|_| is_denied_update)))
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
        let earlier = self.memory.rejection.as_ref();
        let is_retry = earlier.is_some_and(|earlier| earlier.circumstances.fingerprint == self.desired.fingerprint);
        let max_age = if is_retry { SCHEMA_AGE_FOR_RETRY } else { SCHEMA_AGE_FOR_DIAGNOSIS };
        self.send(State::ReadingSchema(Some(refused)), ApplyRequest::GetSchema { max_age })
    }

    pub(super) fn schema_read(
        &mut self,
        fields: Option<Vec<ImmutableField>>,
        refused: Option<RefusedApply>,
    ) -> ApplyStep {
        self.schema = fields.map_or(Schema::Unavailable, Schema::Fields);
        self.prepare_records();
        match refused {
            Some(refused) => self.diagnose(refused),
            None => {
                // Otherwise every change of the child's status would ask for the schema again.
                self.memory.refuses_record |= self.desired.records.fields.is_none();
                self.decide()
            }
        }
    }

    fn diagnose(&mut self, RefusedApply { body, refusal }: RefusedApply) -> ApplyStep {
        let live = self.stored.object();
        let metadata = metadata(live);
        let mut immutable_fields = self.immutable_fields();
        immutable_fields.retain(|field| field.applies_to(live));
        let state = metadata.generation().map(|generation| generation.to_string());
        let circumstances = Circumstances {
            fingerprint: self.desired.fingerprint,
            uid: self.stored_uid().into(),
            state: state.unwrap_or_else(|| metadata.resource_version().unwrap_or_default().into()),
            immutable_fields,
        };
        let is_current = |earlier: &&Rejection| {
            earlier.circumstances == circumstances && earlier.refusal.is_like(&refusal) && self.now < earlier.expires
        };
        if let Some(earlier) = self.memory.rejection.as_deref().filter(is_current) {
            return self.act_on(earlier.diagnosis.clone());
        }

        let last = self.memory.last.as_ref().filter(|_| self.known.was_applied);
        let was_applied = last.is_some_and(|last| last.verified.fingerprint == self.desired.fingerprint);
        let with_history = |field: &ImmutableField| (field.clone(), self.desired.history(field, live, was_applied));
        let fields = circumstances.immutable_fields.iter().map(with_history).collect();
        let (diagnoser, object) = Diagnoser::start(self.subject(), body, refusal.clone(), fields);
        self.send(State::Diagnosing(Box::new(diagnoser), circumstances, refusal), ApplyRequest::DryRunCreate(object))
    }

    pub(super) fn continue_diagnosis(
        &mut self,
        mut diagnoser: Box<Diagnoser>,
        circumstances: Circumstances,
        refusal: Refusal,
        result: Result<Value, Refusal>,
    ) -> ApplyStep {
        let result = match result {
            Err(Refusal::AlreadyExists) => Ok(Value::Null),
            Err(failure) if !failure.is_judgement() => return ApplyStep::Fail(ApplyFailure::Request),
            result => result,
        };
        let request = match diagnoser.resume(self.subject(), result) {
            DiagnosisStep::Create(object) => ApplyRequest::DryRunCreate(object),
            DiagnosisStep::MergePatch(body) => {
                ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Probe, body }
            }
            DiagnosisStep::Done(diagnosis) => {
                if !matches!(diagnosis, Diagnosis::Repair(_)) {
                    let lifetime = if diagnoser.was_obstructed { OBSTRUCTED_LIFETIME } else { DIAGNOSIS_LIFETIME };
                    let rejection = Rejection {
                        circumstances,
                        refusal,
                        diagnosis: diagnosis.clone(),
                        expires: self.now + lifetime,
                    };
                    self.memory.rejection = Some(Box::new(rejection));
                }
                return self.act_on(diagnosis);
            }
        };
        self.send(State::Diagnosing(diagnoser, circumstances, refusal), request)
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

    fn naming_advice(&self) -> Option<String> {
        let caveat =
            if matches!(self.schema, Schema::Unavailable) { " (its schema is not in /openapi/v3)" } else { "" };
        self.desired.recreation().map(|_| format!("{NOT_KNOWN_IMMUTABLE}{caveat}"))
    }

    fn subject(&self) -> Subject<'_> {
        Subject { desired: &self.desired, parent: self.setting.parent, live: self.stored.object() }
    }

    fn repair(&mut self, repair: Repair) -> ApplyStep {
        let Some(patch) = repair.patch.clone() else { return self.accept(repair) };
        if self.setting.mode == ApplyMode::Plan {
            self.rehearse_patch(PatchFormat::Merge, &patch);
            return self.accept(repair);
        }
        let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Repair, body: patch };
        self.send(State::Repairing(repair), request)
    }

    /// An edit starts a rollout, whose status changes should not cost another diagnosis.
    pub(super) fn read_for_repair(&mut self, repair: Repair) -> ApplyStep {
        match self.count_decision() {
            Ok(()) => self.send(State::RebasingRepair(repair), ApplyRequest::GetChild),
            Err(failure) => ApplyStep::Fail(failure),
        }
    }

    pub(super) fn rebase_repair(&mut self, mut repair: Repair, live: Value) -> ApplyStep {
        let still_fits = repair.rebase(self.stored.object(), &live);
        self.stored = Stored::Read(live);
        if still_fits { self.repair(repair) } else { self.decide() }
    }

    pub(super) fn repaired(&mut self, repair: Repair, live: Value) -> ApplyStep {
        self.stored = Stored::Read(live);
        self.effort.writes = Writes::Effective;
        if !repair.removed.is_empty() {
            let reason = format!("removed {}, which the desired fields exclude", repair.removed.join(", "));
            self.events.push(ApplyEvent::Repaired(reason));
        }
        self.accept(repair)
    }

    /// Continues with the body that `repair` was made for.
    fn accept(&mut self, repair: Repair) -> ApplyStep {
        self.desired.continue_with(repair.body);
        self.effort.has_repaired = true;
        self.decide()
    }
}
