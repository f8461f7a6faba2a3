//! The floor of `peers/run operator`: sends an operator's writes for each App, and discards the responses.
//!
//! It also watches and caches the Apps and their children, as an operator must, but never reads those caches. It has no Lease.
//! Like an operator, it runs until it is terminated.

use informer_controller_sides::{APPS, NAMESPACE, Result, connect};
use informer_tokio::{
    Client, DynamicObject, Factory, InformerSpec, ListOptions, LossyObjectMeta, Object, Operation, Resource, Verb,
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::task::JoinSet;

const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const WORKERS: usize = 4;
const MERGE: &str = "application/merge-patch+json";
const APPLY: &str = "application/apply-patch+yaml";
const MESSAGE: &str = "the children are up to date";

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let factory = Factory::new(client.clone());
    let _caches = [APPS, DEPLOYMENTS, SERVICES]
        .map(|resource| factory.informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(NAMESPACE)));
    factory.start();
    let apps = Arc::new(client.api::<App>().list(NAMESPACE, &ListOptions::default()).await?.items);
    let (deployed, mut unreported) = tokio::sync::mpsc::unbounded_channel();
    let mut tasks = JoinSet::<Result>::new();
    for worker in 0..WORKERS {
        let (client, apps, deployed) = (client.clone(), Arc::clone(&apps), deployed.clone());
        tasks.spawn(async move {
            for index in (worker..apps.len()).step_by(WORKERS) {
                deploy(&client, &apps[index]).await?;
                deployed.send(index)?;
            }
            Ok(())
        });
    }
    drop(deployed);
    // The operators also send Events in the background, without delaying their workers.
    tasks.spawn(async move {
        while let Some(index) = unreported.recv().await {
            record_event(&client, &apps[index].metadata).await?;
        }
        Ok(())
    });
    while let Some(result) = tasks.join_next().await {
        result??;
    }
    std::future::pending().await
}

async fn deploy(client: &Client, app: &App) -> Result {
    let LossyObjectMeta { name, uid, resource_version, generation, .. } = &app.metadata;
    let Spec { image, replicas, secret } = &app.spec;
    let path = format!("/apis/example.com/v1/namespaces/{NAMESPACE}/apps/{name}");
    let finalizer = json!({"metadata": {"resourceVersion": resource_version, "finalizers": ["example.com/cleanup"]}});
    patch(client, &path, MERGE, finalizer).await?;

    let condition = |kind: &str, status: &str, reason: &str| {
        json!({
            "type": kind, "status": status, "reason": reason, "message": MESSAGE,
            "observedGeneration": generation, "lastTransitionTime": "2026-01-01T00:00:00Z",
        })
    };
    let rollout = condition("RolledOut", "False", "Progressing");
    patch(client, &format!("{path}/status"), MERGE, json!({"status": {"conditions": [rollout]}})).await?;

    let labels = json!({"example.com/app": name});
    let metadata = json!({"name": name, "labels": labels, "ownerReferences": [{
        "apiVersion": "example.com/v1", "kind": "App", "name": name, "uid": uid,
        "controller": true, "blockOwnerDeletion": true,
    }]});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {
            "metadata": {"labels": labels, "annotations": {"example.com/secret-checksum": "0".repeat(64)}},
            "spec": {"containers": [{"name": "app", "image": image, "envFrom": [{"secretRef": {"name": secret}}]}]},
        },
    }});
    patch(client, &format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{name}"), APPLY, deployment).await?;
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {
        "clusterIP": "None", "selector": labels, "ports": [{"port": 80, "protocol": "TCP"}],
    }});
    patch(client, &format!("/api/v1/namespaces/{NAMESPACE}/services/{name}"), APPLY, service).await?;

    let conditions = [rollout, condition("Deployed", "True", "Applied"), condition("Ready", "False", "Updating")];
    let status = json!({"status": {"observedGeneration": generation, "conditions": conditions}});
    patch(client, &format!("{path}/status"), MERGE, status).await
}

async fn patch(client: &Client, path: &str, content_type: &'static str, body: Value) -> Result {
    let force = if content_type == APPLY { "&force=true" } else { "" };
    let operation = Operation::raw(Verb::Patch, &format!("{path}?fieldManager=app-operator{force}"))?;
    client.execute(operation.with_body(content_type, serde_json::to_vec(&body)?)).await?;
    Ok(())
}

async fn record_event(client: &Client, LossyObjectMeta { name, uid, .. }: &LossyObjectMeta) -> Result {
    let event = json!({
        "metadata": {"name": name}, "eventTime": "2026-01-01T00:00:00.000000Z",
        "type": "Normal", "reason": "Applied", "action": "Deploy", "note": MESSAGE,
        "regarding": {"apiVersion": "example.com/v1", "kind": "App", "namespace": NAMESPACE, "name": name, "uid": uid},
        "reportingController": "example.com/app-operator", "reportingInstance": "floor",
    });
    let target = format!("/apis/events.k8s.io/v1/namespaces/{NAMESPACE}/events?fieldManager=app-operator");
    client.execute(Operation::raw(Verb::Create, &target)?.with_json(&event)?).await?;
    Ok(())
}

#[derive(Deserialize)]
struct App {
    metadata: LossyObjectMeta,
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    image: String,
    replicas: i32,
    secret: String,
}

impl Object for App {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        APPS
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}
