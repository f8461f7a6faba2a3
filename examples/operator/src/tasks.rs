//! An operator on tokio: each `App` owns a Deployment and a Service, and its Pods restart when its Secret changes.

use informer_tokio::RunningController;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

type Result<T, E = ReconcileError> = std::result::Result<T, E>;

/// The custom resource, defined in `deploy/crd.yaml`.
#[derive(Debug, Deserialize)]
pub struct App {
    pub(crate) metadata: Metadata,
    pub(crate) spec: AppSpec,
    #[serde(default)]
    pub(crate) status: AppStatus,
}

#[derive(Debug, Deserialize)]
pub(crate) struct AppSpec {
    pub(crate) image: String,
    pub(crate) replicas: i32,
    pub(crate) secret: String,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct AppStatus {
    #[serde(default)]
    pub(crate) conditions: Vec<Condition>,
}

impl Object for App {
    type Meta = Metadata;
    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "apps", "App")
    }
    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// Runs one replica until SIGTERM, in the namespace of its Pod or kubeconfig context.
#[tokio::main]
pub async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    tracing_subscriber::fmt::init();
    let client = Client::connect_default()?;
    let mut options = ManagerOptions::new().leader_election(LeaderElection::new("app-operator"));
    if let Ok(address) = std::env::var("LISTEN") {
        options = options.listen(address.parse::<std::net::SocketAddr>().map_err(|error| format!("LISTEN: {error}"))?);
    }
    let manager = Manager::new(client.clone(), options)?;
    setup(manager.factory(), &client.config().namespace);
    manager.run().await?;
    Ok(())
}

/// Adds the informers and the controller to `factory`.
pub fn setup(factory: &Factory, namespace: &str) -> RunningController {
    let apps = factory.informer_with(InformerSpec::<App>::new().namespace(namespace));
    let deployments = factory.informer_with(InformerSpec::new().namespace(namespace));
    let services = factory.informer_with(InformerSpec::new().namespace(namespace));
    let secrets = factory.informer_with(InformerSpec::new().namespace(namespace));
    let by_secret = apps.index("secret", secret_key);
    let operator = Arc::new(Operator {
        client: factory.client().with_field_manager("app-operator"),
        events: factory.client().event_recorder("example.com/app-operator"),
        deployments: deployments.lister(),
        services: services.lister(),
        secrets: secrets.lister(),
    });
    Controller::new(apps)
        .named("app")
        .owns(&deployments)
        .owns(&services)
        .watches_fn(&secrets, move |secret| by_secret.keys(&secret.key().to_key()))
        .read_own_writes(Duration::from_secs(10))
        .start(move |key, cx| Arc::clone(&operator).reconcile(key, cx))
}

struct Operator {
    client: Client,
    events: EventRecorder,
    deployments: Lister<Deployment>,
    services: Lister<Service>,
    secrets: Lister<Secret>,
}

impl Operator {
    async fn reconcile(self: Arc<Self>, key: Key, cx: Context<App>) -> Result<Outcome> {
        let Some(app) = cx.get(&key) else { return Ok(Outcome::done()) };
        let apps = self.client.api::<App>();
        let cleanup = || async { Ok(self.delete::<Service>(&app).await.and(self.delete::<Deployment>(&app).await)?) };
        let Some(app) = apps.reconcile_finalizer(&app, "example.com/cleanup", cleanup).await? else {
            return Ok(Outcome::done());
        };

        let condition = if let Some(secret) = self.secrets.get(&secret_key(&app)) {
            let (deployment, service) = children(&app, &secret)?;
            self.apply(&app, &self.deployments, deployment).await?;
            self.apply(&app, &self.services, service).await?;
            Condition::new("Deployed", true, "Applied", "the Deployment and the Service are up to date")
        } else {
            Condition::new("Deployed", false, "SecretNotFound", format!("Secret {} does not exist", app.spec.secret))
        };

        let mut conditions = app.status.conditions.clone();
        if set_condition(&mut conditions, condition.clone().observed_generation(app.metadata.generation)) {
            apps.force().apply_status(&key, &json!({"status": {"conditions": conditions}})).await?;
            let record = if condition.is_true() { EventRecorder::normal } else { EventRecorder::warning };
            record(&self.events, &app, &condition.reason, "Deploy", &condition.message);
        }
        Ok(Outcome::done())
    }

    async fn apply<T: Object + Serialize>(&self, app: &Obj<App>, cache: &Lister<T>, child: Value) -> Result<()> {
        if needs_apply(app, cache.get(&app.key()), &child)? {
            self.client.api::<T>().force().apply(&app.key(), &child).await?;
        }
        Ok(())
    }

    /// Reads from the server, because the cache may not have a new child yet.
    async fn delete<T: Object>(&self, app: &Obj<App>) -> Result<(), Error> {
        match self.client.get::<T>(&app.key()).await.map(Obj::of) {
            Ok(Some(child)) if owns(app, &child) => {
                self.client.delete::<T>(&app.key(), DeleteOptions::default().with_uid(child.uid())).await.map(drop)
            }
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the fields of the Deployment and the Service that this operator manages.
pub(crate) fn children(app: &Obj<App>, secret: &Obj<Secret>) -> Result<(Value, Value)> {
    let AppSpec { image, replicas, secret: name } = &app.spec;
    let labels = json!({"example.com/app": app.metadata.name});
    let metadata = json!({"labels": labels, "ownerReferences": [controller_reference(app)?]});
    let pod = json!({
        "metadata": {"labels": labels, "annotations": {"example.com/secret-version": secret.version().as_str()}},
        "spec": {"containers": [{"name": "app", "image": image, "envFrom": [{"secretRef": {"name": name}}]}]},
    });
    let deployment = json!({"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod});
    let service = json!({"clusterIP": "None", "selector": labels, "ports": [{"port": 80, "protocol": "TCP"}]});
    Ok((json!({"metadata": metadata, "spec": deployment}), json!({"metadata": metadata, "spec": service})))
}

pub(crate) fn secret_key(app: &Obj<App>) -> Key {
    Key::new(&app.metadata.namespace, &app.spec.secret)
}

pub(crate) fn owns<T: Object>(app: &App, child: &Obj<T>) -> bool {
    child.metadata().owners().any(|owner| owner.controller && owner.uid == app.metadata.uid)
}

pub(crate) fn needs_apply<T: Object + Serialize>(app: &App, cached: Option<Obj<T>>, child: &Value) -> Result<bool> {
    match cached {
        None => Ok(true),
        Some(cached) if owns(app, &cached) => Ok(!contains(&serde_json::to_value(&*cached)?, child)),
        Some(_) => Err(ReconcileError::retry(format!("a {} of this name has another owner", T::resource().kind))),
    }
}

/// Ignores what the server and other clients have added. It does not notice a field that is no longer desired.
fn contains(actual: &Value, desired: &Value) -> bool {
    match (actual, desired) {
        (_, Value::Object(fields)) => fields.iter().all(|(name, value)| contains(&actual[name], value)),
        (Value::Array(all), Value::Array(items)) => items.iter().all(|item| all.iter().any(|one| contains(one, item))),
        _ => actual == desired,
    }
}
