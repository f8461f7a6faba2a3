//! Reads the schema of a custom kind from `/openapi/v3`. One response serves both its immutable fields and its readiness.

use super::kinds::ChildKind;
use super::session::Session;
use crate::api::Operation;
use informer_core::__private::{ImmutableField, StatusSchema, immutable_fields_in_schema};
use informer_core::time::{Duration, Time};
use informer_core::wire::Verb;

/// The immutable fields that the OpenAPI document has shown for a kind.
#[derive(Clone)]
pub(crate) struct Schema {
    requested: Time,
    fields: Vec<ImmutableField>,
}

impl Session {
    /// A failure is not kept, because a new CRD appears in the document a moment late.
    pub(super) async fn immutable_fields(
        &self,
        kind: &dyn ChildKind,
        max_age: Duration,
    ) -> Option<Vec<ImmutableField>> {
        let now = self.scope.controller()?.now();
        let kept = kind.schema().lock().clone();
        match kept.filter(|schema| now.since(schema.requested) <= max_age) {
            Some(schema) => Some(schema.fields),
            None => self.read_schema(kind, now).await,
        }
    }

    /// Reads the schemas that are due, so that cached children can be judged without a request. After a restart, a child without
    /// a status would otherwise not be ready until it is applied.
    pub(super) async fn prepare_readiness(&self) {
        for kind in self.state.kinds.iter().filter(|kind| !kind.cache().status().is_absent()) {
            self.read_schema_if_due(&**kind).await;
        }
    }

    /// Reads the schemas that earlier verdicts have wanted, if they are due. That covers a skipped child in a controller that has
    /// neither a `Reconciler` nor a rollout.
    pub(super) async fn read_wanted_schemas(&self) {
        for kind in self.state.kinds.iter().filter(|kind| kind.tracker().memory.lock().is_schema_wanted()) {
            self.read_schema_if_due(&**kind).await;
        }
    }

    /// Does nothing for a kind whose rule needs no schema, such as a built-in one.
    pub(super) async fn read_schema_if_due(&self, kind: &dyn ChildKind) {
        let resource = kind.resource();
        let has_rule =
            self.state.rules.iter().any(|(of, _)| of.group == resource.group && of.plural == resource.plural);
        if has_rule || !kind.tracker().judge(resource, None).uses_schema() {
            return;
        }
        let Some(now) = self.scope.controller().map(|controller| controller.now()) else { return };
        if kind.tracker().memory.lock().is_schema_due(now) {
            self.read_schema(kind, now).await;
        }
    }

    /// Every authenticated user may read `/openapi/v3`. Keeps what it shows, and returns the immutable fields.
    async fn read_schema(&self, kind: &dyn ChildKind, now: Time) -> Option<Vec<ImmutableField>> {
        let resource = kind.resource();
        let request = Operation::raw(Verb::Get, &format!("/openapi/v3/apis/{}", resource.api_version())).ok()?;
        let document = self.send(request).await.unwrap_or_default();
        let status = StatusSchema::read(&document, resource);
        kind.tracker().memory.lock().schema_read(status, now);
        let fields = immutable_fields_in_schema(&document, resource)?;
        *kind.schema().lock() = Some(Schema { requested: now, fields: fields.clone() });
        Some(fields)
    }
}
