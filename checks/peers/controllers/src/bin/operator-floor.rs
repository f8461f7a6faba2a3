//! The floor of `checks/peers/run operator`: sends the fewest requests that are safe, and discards the responses.
//!
//! It watches and caches the Apps and their children, as an operator must. It compares nothing, and has no Lease. Like an operator,
//! it runs until it is terminated.

use informer_controller_sides::{APPS, NAMESPACE, Result, connect};
use informer_peers::operator::WORKERS;
use informer_tokio::monitoring::Verb;
use informer_tokio::objects::LossyObjectMeta;
use informer_tokio::prelude::*;
use informer_tokio::requests::Operation;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const MERGE: &str = "application/merge-patch+json";
const APPLY: &str = "application/apply-patch+yaml";
const REVISION: &str = "1.0.0";
const MESSAGE: &str = "the children are up to date";
/// How late the progress of a child may be written.
const PROGRESS_DELAY: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> Result {
    let client = connect()?;
    let factory = Factory::new(client.clone());
    let [deployments, _services] = [DEPLOYMENTS, SERVICES]
        .map(|resource| factory.informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(NAMESPACE)));
    let apps = factory.informer_with(InformerSpec::<App>::new().namespace(NAMESPACE));
    let (edited, undeployed) = mpsc::unbounded_channel();
    let _handler = apps.handle(move |event| {
        if event.old().is_none_or(|old| old.metadata.generation != event.object().metadata.generation) {
            _ = edited.send(event.object().clone());
        }
    });
    factory.start();

    let undeployed = Arc::new(Mutex::new(undeployed));
    let (deployed, mut unrecorded) = mpsc::unbounded_channel();
    let (progressing, mut unreported) = mpsc::unbounded_channel();
    let mut tasks = JoinSet::<Result>::new();
    for _ in 0..WORKERS {
        let client = client.clone();
        let undeployed = Arc::clone(&undeployed);
        let deployed = deployed.clone();
        let progressing = progressing.clone();
        tasks.spawn(async move {
            loop {
                let Some(app) = undeployed.lock().await.recv().await else { return Ok(()) };
                deploy(&client, &app).await?;
                deployed.send(app.clone()).map_err(|_| "the Events have stopped")?;
                progressing.send((Instant::now() + PROGRESS_DELAY, app)).map_err(|_| "the reports have stopped")?;
            }
        });
    }
    // The operators also send Events in the background, without delaying their workers.
    let recorder = client.clone();
    tasks.spawn(async move {
        while let Some(app) = unrecorded.recv().await {
            record_event(&recorder, &app.metadata).await?;
        }
        Ok(())
    });
    tasks.spawn(async move {
        while let Some((due, app)) = unreported.recv().await {
            sleep_until(due).await;
            let deployment = deployments.lister().get(&app.key());
            if deployment.is_some_and(|deployment| deployment.json().contains("\"observedGeneration\"")) {
                write_status(&client, &app.metadata, "0 of 2 Pods are available").await?;
            }
        }
        Ok(())
    });
    while let Some(result) = tasks.join_next().await {
        result??;
    }
    Ok(())
}

async fn deploy(client: &Client, app: &App) -> Result {
    let LossyObjectMeta { name, uid, resource_version, finalizers, .. } = &app.metadata;
    let Spec { image, replicas, secret } = &app.spec;
    let is_new = finalizers.is_empty();
    if is_new {
        let finalizer = json!({"metadata": {
            "resourceVersion": resource_version,
            "finalizers": ["example.com/cleanup"],
            "annotations": {"informer-note-revision": format!("1 {uid} RolledOut {REVISION}")},
        }});
        patch(client, &app_path(name), MERGE, finalizer).await?;
    }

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
    if is_new {
        patch(client, &format!("/api/v1/namespaces/{NAMESPACE}/services/{name}"), APPLY, service).await?;
    }
    write_status(client, &app.metadata, "its controller has not seen the latest spec").await
}

async fn write_status(
    client: &Client,
    LossyObjectMeta { name, generation, .. }: &LossyObjectMeta,
    progress: &str,
) -> Result {
    let condition = |kind: &str, status: &str, reason: &str, message: &str| {
        json!({
            "type": kind, "status": status, "reason": reason, "message": message,
            "observedGeneration": generation, "lastTransitionTime": "2026-01-01T00:00:00Z",
        })
    };
    let conditions = [
        condition("Deployed", "True", "Applied", MESSAGE),
        condition("Ready", "False", "InProgress", &format!("Deployment {name}: {progress}")),
        condition("RolledOut", "True", "Complete", REVISION),
    ];
    let status = json!({"status": {"observedGeneration": generation, "conditions": conditions}});
    patch(client, &format!("{}/status", app_path(name)), MERGE, status).await
}

fn app_path(name: &str) -> String {
    format!("/apis/example.com/v1/namespaces/{NAMESPACE}/apps/{name}")
}

async fn patch(client: &Client, path: &str, content_type: &'static str, body: Value) -> Result {
    let force = if content_type == APPLY { "&force=true" } else { "" };
    let operation = Operation::raw(Verb::Patch, &format!("{path}?fieldManager=app-operator{force}"))?;
    client.execute(operation.with_body(content_type, serde_json::to_vec(&body)?)).await?;
    Ok(())
}

async fn record_event(client: &Client, LossyObjectMeta { name, uid, .. }: &LossyObjectMeta) -> Result {
    let event = json!({
        "metadata": {"generateName": name}, "eventTime": "2026-01-01T00:00:00.000000Z",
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
