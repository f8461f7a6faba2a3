//! Provisions a database outside the cluster once, and remembers that in a phase without `#[serde(other)]`.

use crate::app::{apps, crd_with_status};
use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Deserialize, Serialize)]
struct Database {
    metadata: Metadata,
    status: Option<ParentStatus<Fields>>,
}

impl_object!(Database, apps());

#[derive(Default, Deserialize, Serialize)]
struct Fields {
    phase: Phase,
    id: Option<String>,
}

#[derive(Default, Deserialize, PartialEq, Serialize)]
enum Phase {
    #[default]
    New,
    Provisioned,
}

pub(crate) fn declare(operator: Operator) -> Operator {
    let status = json!({"type": "object", "properties": {"phase": {"type": "string"}, "id": {"type": "string"}}});
    operator.crd(crd_with_status(status)).own_namespace().controller(|databases: Controller<Database>| {
        databases.reconcile(reconcile).finalizer("example.com/cleanup", |_, _| async { Ok(End::complete()) })
    })
}

async fn reconcile(database: Obj<Database>, cx: Context<Database>) -> Result<End, ReconcileError> {
    if database.status.as_ref().is_none_or(|status| status.phase == Phase::New) {
        let id = database.metadata.generation.map(|generation| format!("db-{generation}"));
        cx.report(&database, |status: &mut Fields| *status = Fields { phase: Phase::Provisioned, id })?;
    }
    Ok(End::complete())
}
