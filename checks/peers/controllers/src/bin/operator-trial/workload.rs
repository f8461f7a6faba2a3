//! Creates the Apps, and verifies what an operator made of them.

use crate::apps::App;
use informer_controller_sides::{NAMESPACE, Result};
use informer_peers::build::peers;
use informer_tokio::monitoring::Verb;
use informer_tokio::prelude::*;
use informer_tokio::requests::Operation;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Instant;
use tokio::task::JoinSet;

pub(crate) const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

pub(crate) const IMAGE: &str = "pause:3.10";
pub(crate) const REPLICAS: u32 = 2;
const SECRET: &str = "credentials";
const UNREAD_SECRET_BYTES: usize = 32 * 1024;
const CONCURRENT_CREATES: usize = 8;
const CRD_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the CRD, one Secret, and `count` Apps that refer to it.
pub(crate) async fn create(client: &Client, count: usize) -> Result {
    install_crd(client).await?;
    let secret = json!({"metadata": {"name": SECRET}, "stringData": {"PASSWORD": "example"}});
    client.api_of::<DynamicObject>(SECRETS).create(NAMESPACE, &secret).await?;
    let mut tasks = JoinSet::<Result>::new();
    for first in 0..CONCURRENT_CREATES {
        let client = client.clone();
        tasks.spawn(async move {
            for number in (first..count).step_by(CONCURRENT_CREATES) {
                create_app(&client, key(number).name()).await?;
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

/// Creates one App. It needs the CRD and the Secret from [`create`].
pub(crate) async fn create_app(client: &Client, name: &str) -> Result {
    let spec = json!({"image": IMAGE, "replicas": REPLICAS, "secret": SECRET});
    client.api::<App>().create(NAMESPACE, &json!({"metadata": {"name": name}, "spec": spec})).await?;
    Ok(())
}

/// Creates Secrets that no App refers to.
pub(crate) async fn create_unread_secrets(client: &Client, count: usize) -> Result {
    let secrets = client.api_of::<DynamicObject>(SECRETS);
    for number in 0..count {
        let data = json!({"data": "x".repeat(UNREAD_SECRET_BYTES)});
        secrets
            .create(NAMESPACE, &json!({"metadata": {"name": format!("unread-{number}")}, "stringData": data}))
            .await?;
    }
    Ok(())
}

async fn install_crd(client: &Client) -> Result {
    let yaml = std::fs::read(peers().join("../../examples/deploy/crd.yaml"))?;
    let create = Operation::raw(Verb::Create, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions")?;
    client.execute(create.with_body("application/yaml", yaml)).await?;
    let start = Instant::now();
    while let Err(error) = client.api::<App>().list(NAMESPACE, &ListOptions::default()).await {
        if start.elapsed() > CRD_TIMEOUT {
            return Err(error.into());
        }
        tokio::time::sleep(crate::POLL_INTERVAL).await;
    }
    Ok(())
}

/// Fails unless every App has its finalizer, its condition and the right children.
pub(crate) async fn verify(client: &Client, count: usize) -> Result {
    let apps = client.api::<App>().list(NAMESPACE, &ListOptions::default()).await?.items;
    let complete = apps.iter().filter(|app| app.is_deployed() && app.metadata.finalizers == ["example.com/cleanup"]);
    if complete.count() != count {
        return Err("an App lacks its finalizer or its Deployed condition".into());
    }
    let deployment = |name: &str| {
        vec![
            ("/spec/replicas", json!(REPLICAS)),
            ("/spec/selector/matchLabels", json!({"example.com/app": name})),
            ("/spec/template/spec/containers/0/image", json!(IMAGE)),
            ("/spec/template/spec/containers/0/envFrom/0/secretRef/name", json!(SECRET)),
        ]
    };
    let service =
        |name: &str| vec![("/spec/selector", json!({"example.com/app": name})), ("/spec/ports/0/port", json!(80))];
    verify_children(client, &apps, DEPLOYMENTS, deployment).await?;
    verify_children(client, &apps, SERVICES, service).await
}

/// `fields` returns JSON pointers and their expected values for an App's name.
async fn verify_children(
    client: &Client,
    apps: &[App],
    resource: Resource,
    fields: fn(&str) -> Vec<(&'static str, Value)>,
) -> Result {
    let list = client.api_of::<DynamicObject>(resource.clone()).list(NAMESPACE, &ListOptions::default()).await?;
    let children: HashMap<_, _> = list.items.iter().map(|child| (&child.metadata().name, child)).collect();
    for app in apps {
        let (kind, name) = (&resource.kind, &app.metadata.name);
        let child: Value = children.get(name).ok_or_else(|| format!("{kind} {name} does not exist"))?.parse()?;
        let owner = ("/metadata/ownerReferences/0/uid", json!(app.metadata.uid));
        for (path, expected) in fields(name).into_iter().chain([owner]) {
            let found = child.pointer(path).unwrap_or(&Value::Null);
            if *found != expected {
                return Err(format!("{kind} {name}: {path} is {found}, expected {expected}").into());
            }
        }
    }
    Ok(())
}

/// Fails unless every App's `Ready` has this text in its message.
pub(crate) async fn verify_readiness(client: &Client, text: &str) -> Result {
    for app in client.api::<App>().list(NAMESPACE, &ListOptions::default()).await?.items {
        if !app.readiness().is_some_and(|message| message.contains(text)) {
            return Err(format!("Ready of {} says {:?}, not {text:?}", app.metadata.name, app.readiness()).into());
        }
    }
    Ok(())
}

/// Deletes the first App's Service.
pub(crate) async fn delete_service(client: &Client) -> Result {
    _ = client.api_of::<DynamicObject>(SERVICES).delete(&key(0), DeleteOptions::default()).await?;
    Ok(())
}

/// Returns true if the first App's Service exists.
pub(crate) async fn has_service(client: &Client) -> Result<bool> {
    match client.api_of::<DynamicObject>(SERVICES).get(&key(0)).await {
        Err(error) if !error.is_not_found() => Err(error.into()),
        result => Ok(result.is_ok()),
    }
}

pub(crate) fn key(number: usize) -> Key {
    Key::new(NAMESPACE, &format!("app-{number}"))
}
