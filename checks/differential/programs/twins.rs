//! Creates a second parent with a typed `create`. The status type has a required field.

use crate::app::{GROUP, apps, crd_with_status, object};
use informer_tokio::ErrorKind;
use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(Deserialize, Serialize)]
struct Endpoint {
    metadata: Metadata,
    status: Option<EndpointStatus>,
}

impl_object!(Endpoint, apps());

#[derive(Default, Deserialize, Serialize)]
struct EndpointStatus {
    url: String,
}

pub(crate) fn declare(operator: Operator) -> Operator {
    let status = json!({"type": "object", "required": ["url"], "properties": {"url": {"type": "string"}}});
    let operator = operator.crd(crd_with_status(status)).own_namespace();
    operator.controller(|endpoints: Controller<Endpoint>| endpoints.needs::<Endpoint>(&["create"]).reconcile(reconcile))
}

async fn reconcile(endpoint: Obj<Endpoint>, cx: Context<Endpoint>) -> Result<End, ReconcileError> {
    let key = endpoint.key();
    cx.report(&endpoint, |status: &mut EndpointStatus| status.url = format!("https://{}.example.com", key.name()))?;
    let twin = object(&format!("{}/v1", *GROUP), "App", "twin", json!({}));
    match cx.client().api::<Endpoint>().create(key.namespace(), &twin).await {
        Ok(_) => cx.report_condition(Condition::new("Twin", true, "Created", ""))?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => cx.report_condition(Condition::new("Twin", false, "CreateFailed", error.to_string()))?,
    }
    Ok(End::complete())
}
