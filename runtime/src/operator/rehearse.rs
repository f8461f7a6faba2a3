//! The writes of `cx.apply_child` in a plan: at most one dry run is sent in place of all of them.

use super::applied::State;
use super::apply::{Apply, Next};
use super::response::decode;
use crate::api::adapter::Verbs;
use crate::api::plan_log::PlanEntry;
use crate::api::{FieldValidation, PatchType, PropagationPolicy};
use crate::error::{ApiError, Error};
use informer_core::__private::{Dependents, Effect, ObjectName, Rehearsal, Stored};
use informer_core::DynamicObject;
use serde_json::Value;

impl Apply<'_> {
    /// Takes the place of a write.
    pub(super) async fn rehearse(
        &mut self,
        plan: &PlanEntry,
        stored: Stored,
        kind: PatchType,
        body: Value,
    ) -> Result<Next, Error> {
        let live = match stored {
            Stored::Missing => return self.rehearse_creation(plan, &body).await,
            // The fields that a cache omits would look like changes.
            Stored::Cached(_) => return self.read().await.map(Next::Decide),
            Stored::Read(live) => live,
        };
        if kind == PatchType::Apply {
            return self.rehearse_change(plan, &live, Some(&body)).await;
        }
        let rehearsal = self.rehearsal.get_or_insert_with(|| Rehearsal::new(live));
        if kind == PatchType::Json {
            rehearsal.replace(&body);
        } else {
            rehearsal.merge(&body);
        }
        Ok(Next::Decide(Stored::Read(rehearsal.current().clone())))
    }

    async fn rehearse_creation(&mut self, plan: &PlanEntry, body: &Value) -> Result<Next, Error> {
        let mut created = match self.dry_run(PatchType::Apply, body).await {
            Ok(created) => created,
            Err(error) if error.is_conflict() => return self.read().await.map(Next::Decide),
            // The namespace may be one that the plan creates.
            Err(Error::Api(error)) if matches!(error.status.code, 403 | 404) => {
                self.report_unchecked(plan, &error);
                self.desired.initial().clone()
            }
            Err(error) => return Err(error),
        };
        // The server returns the version that was sent, which is the largest possible one.
        if let Some(metadata) = created["metadata"].as_object_mut() {
            metadata.remove("resourceVersion");
        }
        plan.record_write(&self.name(), Effect::Create);
        Ok(self.changed(created))
    }

    /// Sends the dry run of the patches so far, and of an apply of `body` to their result, `live`.
    pub(super) async fn rehearse_change(
        &mut self,
        plan: &PlanEntry,
        live: &Value,
        body: Option<&Value>,
    ) -> Result<Next, Error> {
        let response = match (&self.rehearsal, body) {
            (Some(rehearsal), _) => {
                self.dry_run(PatchType::Merge, &rehearsal.as_patch(&self.session.parent, body)).await
            }
            (None, Some(body)) => self.dry_run(PatchType::Apply, body).await,
            (None, None) => Ok(live.clone()),
        };
        let before = self.rehearsal.as_ref().map_or(live, Rehearsal::stored);
        match (response, body) {
            (Ok(after), _) => {
                if self.rehearsal.is_some() && self.desired.has_nulls() {
                    plan.mark_incomplete(&format!("a dry run cannot show how the nulls in {} are stored", self.name()));
                }
                plan.record_write(&self.name(), Effect::Change { before, after: &after });
                // The version stays the same in a dry run.
                self.was_changed = *before != after;
                Ok(Next::Return(State::Parsed(after)))
            }
            (Err(error), _) if error.is_conflict() => {
                self.rehearsal = None;
                self.has_repaired = false;
                self.read().await.map(Next::Decide)
            }
            (Err(Error::Api(error)), _) if error.status.code == 403 => {
                self.report_unchecked(plan, &error);
                plan.record_write(&self.name(), Effect::UnknownChange);
                Ok(self.changed(live.clone()))
            }
            (Err(Error::Api(rejected)), Some(body)) if !rejected.causes.is_empty() => {
                Box::pin(self.resolve(live, body, rejected)).await
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Ends after the dry run of the delete, because further steps would find the old object again.
    pub(super) async fn rehearse_recreation(
        &mut self,
        plan: &PlanEntry,
        live: &Value,
        dependents: Dependents,
    ) -> Result<Next, Error> {
        let verbs = self.dry_run_verbs();
        let key = &self.desired.key;
        // Without a policy, the server warns that it would orphan the Pods of a Job.
        self.session
            .send(verbs.delete::<DynamicObject>(key.borrowed(), &PropagationPolicy::Background.into())?)
            .await?;
        // Under its own name, the server would not return the new object.
        let create = verbs.create::<DynamicObject>(key.namespace(), &self.desired.renamed())?;
        let mut after: Value = decode(&self.session.send(create).await?)?;
        if let Some(metadata) = after["metadata"].as_object_mut() {
            metadata.remove("generateName");
            metadata.insert("name".into(), key.name().into());
        }
        let before = self.rehearsal.as_ref().map_or(live, Rehearsal::stored);
        plan.record_write(&self.name(), Effect::Recreate { before, after: &after, dependents });
        Ok(self.changed(after))
    }

    fn changed(&mut self, child: Value) -> Next {
        self.was_changed = true;
        Next::Return(State::Parsed(child))
    }

    fn report_unchecked(&self, plan: &PlanEntry, error: &ApiError) {
        plan.mark_incomplete(&format!("the dry run of {} failed: {}", self.name(), error.status));
    }

    async fn dry_run(&self, kind: PatchType, body: &Value) -> Result<Value, Error> {
        let mut verbs = self.dry_run_verbs();
        // A merge patch would drop an unknown field, which would make the real apply fail.
        verbs.field_validation = (kind == PatchType::Merge).then_some(FieldValidation::Strict);
        let operation = verbs.patch::<DynamicObject>(self.desired.key.borrowed(), None, kind, body)?;
        decode(&self.session.send(operation).await?)
    }

    /// The request layer does not list a request that is already a dry run.
    fn dry_run_verbs(&self) -> Verbs {
        let mut verbs = self.session.verbs(self.kind.resource());
        verbs.dry_run = true;
        verbs
    }

    fn name(&self) -> ObjectName {
        ObjectName::new(self.kind.resource(), self.desired.key.clone())
    }
}
