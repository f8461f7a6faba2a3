//! An operator with a mutator, a validator, a sidecar for Pods, and a conversion from an earlier version of its CRD.
//!
//! ```text
//! cargo run -p informer-webhook --example queues -- manifests --namespace ops --image IMAGE
//! ```

use informer_tokio::prelude::*;
use informer_webhook::{BoxError, Review, Webhooks, WithWebhooks, move_field};
use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{CustomResource, CustomResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

#[derive(CustomResource, Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Queue", namespaced, status = "ParentStatus")]
#[serde(rename_all = "camelCase")]
pub(crate) struct QueueSpec {
    topic: String,
    retry_topic: Option<String>,
    size: i32,
}

/// Only the schema of this version is used. It must hold every field, or its clients would erase the others.
#[derive(CustomResource, Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[kube(
    group = "example.com",
    version = "v1beta1",
    kind = "Queue",
    root = "OldQueue",
    namespaced,
    status = "ParentStatus"
)]
#[serde(rename_all = "camelCase")]
struct OldQueueSpec {
    subject: String,
    retry_topic: Option<String>,
    size: i32,
}

/// This release adds `v1`, and leaves storing it to a later one.
pub(crate) fn crd() -> CustomResourceDefinition {
    kube::core::crd::merge_crds(vec![Queue::crd(), OldQueue::crd()], "v1beta1").expect("both are versions of one kind")
}

pub(crate) fn webhooks() -> Webhooks {
    Webhooks::new()
        .mutate(set_defaults)
        .validate(validate)
        .mutate_pods("example.com/inject", add_sidecar)
        .convert::<Queue>(
            "v1beta1",
            |up| move_field(up, "/spec/subject", "/spec/topic"),
            |down| move_field(down, "/spec/topic", "/spec/subject"),
        )
}

fn set_defaults(queue: &mut Queue, _: &Review<Queue>) -> Result<(), BoxError> {
    queue.spec.retry_topic.get_or_insert(format!("{}-retry", queue.spec.topic));
    Ok(())
}

fn validate(queue: &Queue, review: &Review<Queue>) -> Result<(), BoxError> {
    if review.old().is_some_and(|old| old.spec.size > queue.spec.size) {
        return Err("spec.size cannot shrink".into());
    }
    Ok(())
}

/// It takes the whole `Pod`. A smaller type would limit how it may edit a list.
pub(crate) fn add_sidecar(pod: &mut Pod, _: &Review<Pod>) -> Result<(), BoxError> {
    let containers = &mut pod.spec.get_or_insert_default().containers;
    // A copy of a Pod has the sidecar already.
    if containers.iter().all(|container| container.name != "queue-proxy") {
        let image = Some("example.com/queue-proxy:1".into());
        containers.push(Container { name: "queue-proxy".into(), image, ..Container::default() });
    }
    Ok(())
}

pub(crate) async fn reconcile(queue: Obj<Queue>, cx: Context<Queue>) -> Result<End, ReconcileError> {
    let data = json!({"topic": queue.spec.topic, "size": queue.spec.size.to_string()});
    let settings =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": queue.key().name()}, "data": data});
    cx.apply_child(&queue, settings).await?;
    Ok(End::complete())
}

pub(crate) fn operator() -> Operator {
    Operator::new("queue-operator", "2.0.0")
        .crd(crd())
        .controller(|queues| queues.manages_kind::<ConfigMap>().reconcile(reconcile))
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    operator().webhooks(webhooks()).main().await
}
