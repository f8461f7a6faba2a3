//! The release before the example `queues`. It has one version and a validator.

use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{CustomResource, CustomResourceExt};
use serde_json::json;

#[derive(CustomResource, Clone, Debug, serde::Deserialize, serde::Serialize, schemars::JsonSchema)]
#[kube(group = "example.com", version = "v1beta1", kind = "Queue", namespaced, status = "ParentStatus")]
struct QueueSpec {
    subject: String,
    size: i32,
}

async fn reconcile(queue: Obj<Queue>, cx: Context<Queue>) -> Result<End, ReconcileError> {
    let data = json!({"topic": queue.spec.subject, "size": queue.spec.size.to_string()});
    let settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": queue.key().name()}, "data": data});
    cx.apply_child(&queue, settings).await?;
    Ok(End::complete())
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    let webhooks = Webhooks::new().validate(|queue: &Queue, _: &Review<Queue>| match queue.spec.size {
        ..0 => Err("spec.size is negative".into()),
        0.. => Ok(()),
    });
    let operator = Operator::new("queue-operator", "1.0.0")
        .crd(Queue::crd())
        .controller(|queues| queues.manages_kind::<ConfigMap>().reconcile(reconcile))
        .webhooks(webhooks);
    // With flags of its own, a program parses its command line before it has an operator.
    Operator::main_with(|_: informer_runtime::__private::NoFlags| operator).await
}
