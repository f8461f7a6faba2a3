//! Writes the statuses that the missing parts of a cluster would. Each stand-in runs until its result is dropped.

use crate::workload::{DEPLOYMENTS, REPLICAS};
use informer_controller_sides::NAMESPACE;
use informer_tokio::prelude::*;
use informer_tokio::requests::PatchType;
use serde_json::{Value, json};
use tokio::task::JoinSet;

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// Stands in for kube-controller-manager and the kubelets: every Deployment is ready at once.
pub(crate) fn mark_deployments_ready(client: &Client) -> JoinSet<()> {
    write_statuses(client, DEPLOYMENTS, |generation| {
        json!({
            "observedGeneration": generation,
            "replicas": REPLICAS, "updatedReplicas": REPLICAS, "readyReplicas": REPLICAS, "availableReplicas": REPLICAS,
        })
    })
}

/// Stands in for the kubelets: every Pod is ready at once.
pub(crate) fn mark_pods_ready(client: &Client) -> JoinSet<()> {
    write_statuses(client, PODS, |_| json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}))
}

/// Gives each generation of each object its `status`, one at a time.
fn write_statuses(client: &Client, resource: Resource, status: fn(Option<i64>) -> Value) -> JoinSet<()> {
    let factory = Factory::new(client.clone());
    let objects = factory.informer_with(InformerSpec::<DynamicObject>::of(resource.clone()).namespace(NAMESPACE));
    let (changed, mut unready) = tokio::sync::mpsc::unbounded_channel();
    let registration = objects.handle(move |event| {
        let metadata = event.object().metadata();
        if event.old().is_none_or(|old| old.metadata().generation != metadata.generation) {
            _ = changed.send((event.key().to_key(), metadata.generation));
        }
    });
    factory.start();
    let api = client.api_of::<DynamicObject>(resource);
    let mut task = JoinSet::new();
    task.spawn(async move {
        let _running = (factory, objects, registration);
        while let Some((key, generation)) = unready.recv().await {
            let patch = json!({"status": status(generation)});
            match api.patch_subresource::<Value>(&key, "status", PatchType::Merge, &patch).await {
                Err(error) if !error.is_not_found() => eprintln!("cannot mark {key} as ready: {error}"),
                Ok(_) | Err(_) => {}
            }
        }
    });
    task
}
