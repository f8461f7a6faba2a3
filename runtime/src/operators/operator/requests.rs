//! [`Requests`]: sends the requests of the core's `Apply`, and keeps their errors for its result.

use super::former_parents::find_former_parent;
use super::kinds::ChildKind;
use super::session::Session;
use crate::api::adapter::Verbs;
use crate::api::{FieldValidation, PatchType};
use crate::error::Error;
use informer_core::__private::{ApplyRequest, ApplyResponse, PatchFormat, Purpose, Refusal};
use informer_core::{DynamicObject, Key};
use serde_json::Value;

/// The requests for one child.
pub(super) struct Requests<'a> {
    session: &'a Session,
    kind: &'a dyn ChildKind,
    /// The error of the last request, unless that was an apply.
    last_error: Option<Error>,
    /// The error of the last apply, or of the dry run that stands in for it.
    apply_error: Option<Error>,
}

impl<'a> Requests<'a> {
    pub(super) fn new(session: &'a Session, kind: &'a dyn ChildKind) -> Self {
        Requests { session, kind, last_error: None, apply_error: None }
    }

    pub(super) async fn send(&mut self, key: &Key, request: ApplyRequest) -> ApplyResponse {
        let session = self.session;
        let resource = self.kind.resource();
        let parents = &session.primary.scope().resource;
        let is_apply = matches!(
            request,
            ApplyRequest::Patch { format: PatchFormat::Apply, .. }
                | ApplyRequest::Patch { purpose: Purpose::Rehearsal, .. }
        );
        let result = match request {
            ApplyRequest::GetSchema { max_age } => {
                return ApplyResponse::Schema(session.immutable_fields(self.kind, max_age).await);
            }
            ApplyRequest::ReadCache | ApplyRequest::GetChild => session.get_json(resource, key).await,
            ApplyRequest::GetParent => session.get_json(parents, &session.parent.key).await,
            ApplyRequest::GetFormerParent(former) => session.get_json(&former.resource, &former.key).await,
            ApplyRequest::FindFormerParent(uid) => match find_former_parent(session, key.namespace(), &uid).await {
                Ok(Some(parent)) => session.get_json(parents, &parent).await,
                Ok(None) => return ApplyResponse::Server(Err(Refusal::NotFound)),
                Err(error) => Err(error),
            },
            ApplyRequest::Patch { format, purpose, body } => self.patch(key, format, purpose, &body).await,
            ApplyRequest::DryRunCreate(object) => self.dry_run_create(key, &object).await,
            ApplyRequest::PatchParent(patch) => {
                session.patch(parents, &session.parent.key, PatchType::Merge, &patch).await
            }
            ApplyRequest::Delete(deletion) => {
                session.delete(&session.verbs(resource), key, &deletion).await.map(|(body, _)| body)
            }
            ApplyRequest::DryRunDelete(deletion) => {
                session.delete(&self.dry_run_verbs(None), key, &deletion).await.map(|(body, _)| body)
            }
        };
        self.last_error = None;
        ApplyResponse::Server(result.map_err(|error| {
            let refusal = if let Error::Api(refused) = &error { refused.refusal.clone() } else { Refusal::Failed };
            *(if is_apply { &mut self.apply_error } else { &mut self.last_error }) = Some(error);
            refusal
        }))
    }

    /// The server's response to the last request, which has failed.
    pub(super) fn last_status(&self) -> String {
        match self.last_error.as_ref().or(self.apply_error.as_ref()) {
            Some(Error::Api(refused)) => refused.status.to_string(),
            other => other.map(Error::to_string).unwrap_or_default(),
        }
    }

    pub(super) fn take_last_error(&mut self) -> Error {
        self.last_error.take().unwrap_or_else(|| self.take_apply_error())
    }

    pub(super) fn take_apply_error(&mut self) -> Error {
        self.apply_error.take().unwrap_or_else(|| Error::Context("the request for a child has failed".into()))
    }

    async fn patch(&self, key: &Key, format: PatchFormat, purpose: Purpose, body: &Value) -> Result<Vec<u8>, Error> {
        let resource = self.kind.resource();
        let verbs = match purpose {
            Purpose::Write => self.session.verbs(resource),
            Purpose::Repair => Verbs::new(resource.clone(), &self.session.parent.repair_manager()),
            Purpose::Rehearsal => self.dry_run_verbs((format == PatchFormat::Merge).then_some(FieldValidation::Strict)),
            Purpose::Probe => self.dry_run_verbs(Some(FieldValidation::Ignore)),
        };
        let format = match format {
            PatchFormat::Apply => PatchType::Apply,
            PatchFormat::Merge => PatchType::Merge,
            PatchFormat::Json => PatchType::Json,
        };
        self.session.send(verbs.patch::<DynamicObject>(key.borrowed(), None, format, body)?).await
    }

    async fn dry_run_create(&self, key: &Key, object: &Value) -> Result<Vec<u8>, Error> {
        let verbs = self.dry_run_verbs(Some(FieldValidation::Strict));
        self.session.send(verbs.create::<DynamicObject>(key.namespace(), object)?).await
    }

    /// A plan does not list a request that is already a dry run.
    fn dry_run_verbs(&self, validation: Option<FieldValidation>) -> Verbs {
        let mut verbs = self.session.verbs(self.kind.resource());
        verbs.dry_run = true;
        verbs.field_validation = validation;
        verbs
    }
}
