//! [`Sender`]: turns the machine's requests into API calls.

use super::former_parents::find_former_parent;
use super::host::{Pending, SendRequest};
use super::kinds::ChildKind;
use super::response::{Revision, decode};
use super::run::RunState;
use super::state::OperatorState;
use crate::base::error::Error;
use crate::client::api::adapter::Verbs;
use crate::client::api::event::{Event, Reporter};
use crate::client::api::finalizer::FinalizerEdit;
use crate::client::api::{DeleteOptions, FieldValidation, ListOptions, Operation, PatchType, PropagationPolicy};
use informer_core::wire::Verb;
use informer_core::{DynamicObject, Escaped, Key, Resource};
use informer_operator::__private::children::{
    ApplyRequest, Deletion, Dependents, NAMESPACES, Parent, PatchFormat, Purpose,
};
use informer_operator::__private::reconcile::{PODS, Request};
use informer_operator::__private::rollout::CREATION_NOTE;
use informer_operator::__private::status::status_manager;
use serde::Deserialize;
use serde_json::Value;

/// The response that stands for an object which is gone.
const GONE: &[u8] = b"null";

type Response = Result<Vec<u8>, Error>;

/// Sends the requests of one call.
pub(super) struct Sender<'a> {
    pub(super) state: &'a OperatorState,
    pub(super) run: &'a RunState,
    pub(super) parent: &'a Parent,
    pub(super) client: &'a dyn SendRequest,
}

impl Sender<'_> {
    pub(super) async fn send(&self, request: Request) -> Response {
        let parents = &self.state.rules.parents;
        let key = &self.parent.key;
        match request {
            Request::Child { kind, key, request } => self.child(&self.state.kinds[kind], &key, request).await,
            Request::Share { kind, key, manager, body } => {
                let verbs = Verbs::new(self.state.kinds[kind].resource.clone(), &manager);
                self.patch(verbs, &key, PatchFormat::Apply, &body).await
            }
            Request::GetParent => self.get(parents, key).await,
            Request::ReadParent => match self.written_parent() {
                Some(body) => Ok(body),
                None => self.get(parents, key).await,
            },
            Request::GetNamespace => self.get(&NAMESPACES, &Key::new("", key.namespace())).await,
            Request::PatchParent(patch) => self.patch(self.verbs(parents), key, PatchFormat::Merge, &patch).await,
            Request::ProbeParent(patch) => {
                self.patch(self.dry_run(parents, None), key, PatchFormat::Merge, &patch).await
            }
            Request::PatchStatus(format, body) => {
                let mut verbs = Verbs::new(parents.clone(), &status_manager(&self.parent.manager));
                verbs.force = true;
                self.call(verbs.patch::<DynamicObject>(key.borrowed(), Some("status"), patch_type(format), &body)?)
                    .await
            }
            Request::AddFinalizer { parent, name, note } => {
                let verbs = self.verbs(parents);
                let mut edit = FinalizerEdit::add_declared(&verbs, &parent, &name);
                if let Some(note) = &note {
                    edit = edit.with_annotation(CREATION_NOTE, note);
                }
                self.edit_finalizers(&mut edit).await?;
                Ok(edit.into_object().json().into())
            }
            Request::RemoveFinalizers { parent, names } => {
                for name in names {
                    self.edit_finalizers(&mut FinalizerEdit::remove(&self.verbs(parents), &parent, &name)).await?;
                }
                Ok(Vec::new())
            }
            Request::List { resource, namespace, labels, fields, may_be_stale } => {
                let options = ListOptions::default().labels(labels.parse()?).fields(fields.parse()?);
                self.call(self.verbs(&resource).list_unpaged::<DynamicObject>(&namespace, &options, may_be_stale)?)
                    .await
            }
            Request::DeletePod(pod, deletion) => self.delete(self.verbs(&PODS), &pod, &deletion).await,
            Request::ReadSchemas(kinds) => {
                for kind in kinds {
                    _ = self.read_schema(&self.state.kinds[kind]).await;
                }
                Ok(Vec::new())
            }
            Request::Warn { reason, action, message } => {
                self.warn(&reason, action, &message).await;
                Ok(Vec::new())
            }
        }
    }

    /// Sends a request that the rules for the child `key` have asked for.
    async fn child(&self, kind: &ChildKind, key: &Key, request: ApplyRequest) -> Response {
        let resource = &kind.resource;
        let parents = &self.state.rules.parents;
        let parent = &self.parent.key;
        match request {
            ApplyRequest::GetSchema { max_age } if kind.has_schema(self.state.host()?.now(), max_age) => Ok(Vec::new()),
            ApplyRequest::GetSchema { .. } => self.read_schema(kind).await,
            ApplyRequest::ReadCache | ApplyRequest::GetChild => self.get(resource, key).await,
            ApplyRequest::GetParent => self.get(parents, parent).await,
            ApplyRequest::GetFormerParent(former) => self.get(&former.resource, &former.key).await,
            ApplyRequest::FindFormerParent(uid) => {
                match find_former_parent(self.state, self.client, parent.namespace(), key.namespace(), &uid).await? {
                    Some(former) => self.get(parents, &former).await,
                    None => Ok(GONE.into()),
                }
            }
            ApplyRequest::Patch { format, purpose, body } => {
                let strict = (format == PatchFormat::Merge).then_some(FieldValidation::Strict);
                let verbs = match purpose {
                    Purpose::Write => self.verbs(resource),
                    Purpose::Repair => Verbs::new(resource.clone(), &self.parent.repair_manager()),
                    Purpose::Rehearsal => self.dry_run(resource, strict),
                    Purpose::Probe => self.dry_run(resource, Some(FieldValidation::Ignore)),
                    Purpose::Addition => {
                        let mut verbs = Verbs::new(resource.clone(), &self.parent.repair_manager());
                        verbs.force = true;
                        verbs.dry_run = true;
                        verbs.field_validation = Some(FieldValidation::Ignore);
                        verbs
                    }
                };
                self.patch(verbs, key, format, &body).await
            }
            ApplyRequest::DryRunCreate(object) => {
                let verbs = self.dry_run(resource, Some(FieldValidation::Strict));
                self.call(verbs.create::<DynamicObject>(key.namespace(), &object)?).await
            }
            ApplyRequest::PatchParent(patch) => {
                self.patch(self.verbs(parents), parent, PatchFormat::Merge, &patch).await
            }
            ApplyRequest::Delete(deletion) => self.delete(self.verbs(resource), key, &deletion).await,
            ApplyRequest::DryRunDelete(deletion) => self.delete(self.dry_run(resource, None), key, &deletion).await,
        }
    }

    /// The response to this reconcile's last write to the parent. Should it be outdated, the next write gets a
    /// conflict.
    fn written_parent(&self) -> Option<Vec<u8>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Typed {
            api_version: String,
            kind: String,
            metadata: Revision,
        }

        let body = self.run.parent_response.lock().take()?;
        let Typed { api_version, kind, metadata } = decode(&body).ok()?;
        let parents = &self.state.rules.parents;
        // A write may return only the metadata, a `Scale`, or another API version.
        let is_whole = kind == *parents.kind && api_version == parents.api_version();
        (is_whole && metadata.uid == self.parent.reference.uid).then_some(body)
    }

    /// Sends the only kind of delete that the library makes.
    async fn delete(&self, verbs: Verbs, key: &Key, deletion: &Deletion) -> Response {
        // Some kinds, such as Jobs, orphan their dependents by default.
        let policy = match deletion.dependents {
            Dependents::Delete => PropagationPolicy::Background,
            Dependents::Orphan => PropagationPolicy::Orphan,
        };
        let options = DeleteOptions::from(policy).with_uid(&deletion.uid).with_resource_version(&deletion.version);
        let operation = verbs.delete::<DynamicObject>(key.borrowed(), &options)?;
        let request = operation.request().clone();
        let response = self.call(operation).await?;
        Ok(if request.read_deletion::<DynamicObject>(200, &response)?.is_gone() { GONE.into() } else { response })
    }

    async fn edit_finalizers(&self, edit: &mut FinalizerEdit<'_, DynamicObject>) -> Result<(), Error> {
        while let Some(operation) = edit.operation()? {
            let decode = operation.decoder();
            edit.record(self.call(operation).await.and_then(|body| decode(&body)))?;
        }
        Ok(())
    }

    /// Every authenticated user may read `/openapi/v3`.
    async fn read_schema(&self, kind: &ChildKind) -> Response {
        let requested = self.state.host()?.now();
        let request = Operation::raw(Verb::Get, &format!("/openapi/v3/apis/{}", kind.resource.api_version()))?;
        kind.schema_read(requested, &self.call(request).await.unwrap_or_default()).map(|()| Vec::new())
    }

    /// The parent may be about to disappear, so the Event is not left to a queue.
    async fn warn(&self, reason: &str, action: &str, warning: &str) {
        let key = &self.parent.key;
        tracing::warn!(reason, "{}: {}", Escaped(key), Escaped(warning));
        let event = Event::warning(&self.parent.reference, key.namespace(), reason, action, warning);
        let reporter = Reporter::new(&self.state.event_source, &self.parent.manager);
        let create = async |namespace| self.call(reporter.create(&event, namespace)?).await;
        let mut result = create(None).await;
        // A namespace that is being deleted accepts no Event.
        if result.as_ref().is_err_and(|error| error.has_status(403)) {
            result = create(Some(&self.state.own_namespace)).await;
        }
        if let Err(error) = result {
            tracing::warn!("{}: cannot record the Event {reason}: {error}", Escaped(key));
        }
    }

    async fn get(&self, resource: &Resource, key: &Key) -> Response {
        self.call(self.verbs(resource).get::<DynamicObject>(key.borrowed(), None)?).await
    }

    async fn patch(&self, verbs: Verbs, key: &Key, format: PatchFormat, body: &Value) -> Response {
        self.call(verbs.patch::<DynamicObject>(key.borrowed(), None, patch_type(format), body)?).await
    }

    fn call<R>(&self, operation: Operation<R>) -> Pending<'_, Vec<u8>> {
        self.client.send_request(operation.undecoded())
    }

    /// Requests by the controller's field manager, whose applies are forced.
    fn verbs(&self, resource: &Resource) -> Verbs {
        let mut verbs = Verbs::new(resource.clone(), &self.parent.manager);
        verbs.force = true;
        verbs
    }

    /// A plan does not list a request that is already a dry run.
    fn dry_run(&self, resource: &Resource, validation: Option<FieldValidation>) -> Verbs {
        let mut verbs = self.verbs(resource);
        verbs.dry_run = true;
        verbs.field_validation = validation;
        verbs
    }
}

fn patch_type(format: PatchFormat) -> PatchType {
    match format {
        PatchFormat::Apply => PatchType::Apply,
        PatchFormat::Merge => PatchType::Merge,
        PatchFormat::Json => PatchType::Json,
    }
}
