//! Repairs or recreates a child whose apply the server has rejected as invalid.

use super::apply::{Apply, Next};
use super::kinds::Target;
use super::records::{Circumstances, Rejection};
use super::response::decode;
use super::session::{Deleted, MAX_CONFLICTS, Session};
use crate::api::adapter::Verbs;
use crate::api::{Operation, PatchType};
use crate::error::{ApiError, Error};
use crate::observe::ChildAction;
use informer_core::__private::{Dependents, Diagnosis, DryRun, DryRunVerdict, Rehearsal, Repair, Stored};
use informer_core::time::Duration;
use informer_core::{DynamicObject, Key};
use serde_json::Value;

/// A diagnosis is repeated after this time, because it also depends on admission policies and CRDs.
const DIAGNOSIS_LIFETIME: Duration = Duration::from_secs(600);

impl Apply<'_> {
    /// `rejected` is the response to an apply of `body` to `live`, which is from the server.
    pub(super) async fn resolve(&mut self, live: &Value, body: &Value, rejected: Box<ApiError>) -> Result<Next, Error> {
        if self.has_repaired {
            return Err(Error::Api(rejected));
        }
        match (self.diagnose(live, body, &rejected).await?, self.desired.recreation()) {
            (Diagnosis::Repair(repair), _) => self.repair(live, repair).await,
            (Diagnosis::Immutable(fields), Some(dependents)) => {
                self.recreate(live, &fields, dependents, &rejected).await
            }
            (Diagnosis::Immutable(_), None) => {
                Err(with_advice(rejected, "only a new object can have this change; see Child::recreate".into()))
            }
            (Diagnosis::Invalid, Some(_)) => Err(self.not_recreated(&rejected, "a new object would be invalid too")),
            (Diagnosis::Invalid, None) => Err(Error::Api(rejected)),
            (Diagnosis::Blocked(why), _) => Err(with_advice(rejected, why)),
        }
    }

    async fn diagnose(&self, live: &Value, body: &Value, rejected: &ApiError) -> Result<Diagnosis, Error> {
        let target = Target::new(&self.desired.key, live);
        let circumstances = Circumstances {
            fingerprint: self.desired.fingerprint,
            uid: target.uid,
            state: live["metadata"]["generation"].as_i64().map_or(target.version, |generation| generation.to_string()),
            causes: rejected.causes.clone(),
        };
        let now = self.session.controller()?.now();
        if let Some(earlier) = self.record(|record| record.rejection.clone())
            && earlier.circumstances == circumstances
            && now.since(earlier.at) < DIAGNOSIS_LIFETIME
        {
            return Ok(earlier.diagnosis);
        }
        let server = self.dry_runs();
        let diagnosis = self.desired.diagnose(&self.session.parent, live, body, &rejected.causes, &server).await?;
        if !matches!(diagnosis, Diagnosis::Repair(_)) {
            let rejection = Rejection { circumstances, diagnosis: diagnosis.clone(), at: now };
            self.record(|record| record.rejection = Some(Box::new(rejection)));
        }
        Ok(diagnosis)
    }

    async fn repair(&mut self, live: &Value, mut repair: Repair) -> Result<Next, Error> {
        let resource = self.kind.resource();
        let key = &self.desired.key;
        let verbs = Verbs::new(resource.clone(), &self.session.parent.repair_manager());
        let mut live = live.clone();
        let mut conflicts = 0;
        while let Some(patch) = &repair.patch {
            if self.session.scope.plan_entry().is_some() {
                let rehearsal = self.rehearsal.get_or_insert_with(|| Rehearsal::new(live));
                rehearsal.merge(patch);
                live = rehearsal.current().clone();
                break;
            }
            match self.session.send(verbs.patch::<DynamicObject>(key.borrowed(), None, PatchType::Merge, patch)?).await
            {
                // An edit starts a rollout, whose status changes should not cost another diagnosis.
                Err(error) if error.is_conflict() => {
                    conflicts += 1;
                    let stored = self.read().await?;
                    if conflicts > MAX_CONFLICTS || !repair.rebase(&live, stored.object()) {
                        return Ok(Next::Decide(stored));
                    }
                }
                response => {
                    live = decode(&response?)?;
                    self.was_changed = true;
                    break;
                }
            }
        }
        if !repair.removed.is_empty() {
            let reason = format!("removed {}, which the desired fields exclude", repair.removed.join(", "));
            self.session.report(ChildAction::Repaired, resource, key, reason);
        }
        self.desired.accept(repair);
        self.has_repaired = true;
        Ok(Next::Decide(Stored::Read(live)))
    }

    /// Deletes the child. The following steps create it, in this call if it is gone at once.
    async fn recreate(
        &mut self,
        live: &Value,
        fields: &str,
        dependents: Dependents,
        rejected: &ApiError,
    ) -> Result<Next, Error> {
        let session = self.session;
        let resource = self.kind.resource();
        let target = Target::new(&self.desired.key, live);
        if dependents == Dependents::Orphan && !self.desired.selects_pods_of(live) {
            return Err(self.not_recreated(rejected, "its new selector would not match the Pods that are running"));
        }
        // The server validates a create before it looks for an existing object.
        let create = self.dry_runs().verbs.create::<DynamicObject>(target.key.namespace(), self.desired.initial())?;
        if let Err(invalid) = session.send(create).await
            && !invalid.is_already_exists()
        {
            return Err(self.not_recreated(rejected, &format!("a dry run failed: {invalid}")));
        }
        session.confirm_parent().await?;
        if let Some(plan) = session.scope.plan_entry() {
            self.carry(&Value::Null);
            return self.rehearse_recreation(plan, live, dependents).await;
        }
        self.note_carried_values().await?;
        self.forget_success().await?;
        match session.delete(resource, &target, dependents).await {
            Ok(Deleted::Gone | Deleted::Terminating) => {
                let orphans = if dependents == Dependents::Orphan { "; its dependents stay" } else { "" };
                let reason = format!("the desired object has changed an immutable part of {fields}{orphans}");
                session.report(ChildAction::Recreated, resource, &target.key, reason);
            }
            Err(error) if !error.is_conflict() => return Err(error),
            Ok(Deleted::AlreadyGone) | Err(_) => {}
        }
        self.read().await.map(Next::Decide)
    }

    fn not_recreated(&self, rejected: &ApiError, why: &str) -> Error {
        self.error(Error::Context, &format!("{rejected}; it was not recreated, because {why}"))
    }

    fn dry_runs(&self) -> DryRuns<'_> {
        let mut verbs = Verbs::new(self.kind.resource().clone(), &self.session.parent.repair_manager());
        verbs.dry_run = true;
        DryRuns { session: self.session, verbs, key: &self.desired.key }
    }
}

fn with_advice(mut rejected: Box<ApiError>, advice: String) -> Error {
    rejected.advice = Some(advice);
    Error::Api(rejected)
}

/// Sends the dry runs of a diagnosis.
struct DryRuns<'a> {
    session: &'a Session,
    verbs: Verbs,
    key: &'a Key,
}

impl DryRuns<'_> {
    async fn send(&self, operation: Operation<DynamicObject>) -> Result<DryRunVerdict, Error> {
        match self.session.send(operation).await {
            Ok(response) => decode(&response).map(DryRunVerdict::Accepted),
            Err(error) if error.is_already_exists() => Ok(DryRunVerdict::Accepted(Value::Null)),
            Err(Error::Api(refused)) if !refused.causes.is_empty() => Ok(DryRunVerdict::Invalid(refused.causes)),
            Err(Error::Api(refused)) if matches!(refused.status.code, 400 | 403 | 422) => Ok(DryRunVerdict::Denied),
            Err(error) => Err(error),
        }
    }
}

impl DryRun for DryRuns<'_> {
    type Error = Error;

    async fn create(&self, object: Value) -> Result<DryRunVerdict, Error> {
        self.send(self.verbs.create(self.key.namespace(), &object)?).await
    }

    async fn patch(&self, patch: Value) -> Result<DryRunVerdict, Error> {
        self.send(self.verbs.patch(self.key.borrowed(), None, PatchType::Merge, &patch)?).await
    }
}
