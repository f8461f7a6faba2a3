//! An operator on tokio: each `App` owns a Deployment and optionally a Service, and its Pods restart when its Secret changes.

use informer_tokio::RunningController;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The custom resource, defined in `deploy/crd.yaml`.
#[derive(Debug, Deserialize, Serialize)]
pub struct App {
    pub(crate) metadata: Metadata,
    pub(crate) spec: AppSpec,
    status: Option<AppStatus>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct AppSpec {
    image: String,
    replicas: i32,
    pub(crate) secret: String,
    args: Option<Vec<String>>,
    /// Sorted, so that every reconcile produces the same list.
    env: Option<BTreeMap<String, String>>,
    service: Option<bool>,
}

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct AppStatus {
    observed_generation: Option<i64>,
    conditions: Vec<Condition>,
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
    Operator::new(factory, namespace).start(factory.informer_with(InformerSpec::new().namespace(namespace)))
}

/// What all reconciles share.
pub struct Operator {
    // Children are cached as JSON, which is smaller than typed objects.
    deployments: Informer<DynamicObject>,
    services: Informer<DynamicObject>,
    secrets: Informer<Secret>,
    events: EventRecorder,
}

impl Operator {
    /// Adds the informers of related objects to `factory`.
    pub fn new(factory: &Factory, namespace: &str) -> Arc<Self> {
        Arc::new(Operator {
            deployments: factory.informer_with(InformerSpec::of(Deployment::resource()).namespace(namespace)),
            services: factory.informer_with(InformerSpec::of(Service::resource()).namespace(namespace)),
            secrets: factory.informer_with(InformerSpec::new().namespace(namespace).without_managed_fields()),
            events: factory.client().event_recorder("example.com/app-operator"),
        })
    }

    /// Starts the controller, for all Apps or for those of one shard.
    pub fn start(self: Arc<Self>, apps: Informer<App>) -> RunningController {
        Controller::new(apps)
            .named("app")
            .field_manager("app-operator")
            .manages(&self.deployments)
            .manages(&self.services)
            .reads(&self.secrets)
            .start(move |key, cx| Arc::clone(&self).reconcile(key, cx))
    }

    async fn reconcile(self: Arc<Self>, key: Key, cx: Context<App>) -> Result<Outcome, ReconcileError> {
        let Some(app) = cx.get(&key) else { return Ok(Outcome::done()) };
        let cleanup = || async {
            cx.delete_children(&app).await?;
            // Release anything outside the cluster here. Without that, owner references are enough and no finalizer is needed.
            Ok(())
        };
        let Some(app) = cx.client().api().reconcile_finalizer(&app, "example.com/cleanup", cleanup).await? else {
            return Ok(Outcome::done());
        };

        let Some(secret) = cx.read(&self.secrets.lister(), &Key::new(key.namespace(), &app.spec.secret))? else {
            self.report(&cx, &app, false, "SecretNotFound", &format!("Secret {} does not exist", app.spec.secret))
                .await?;
            return Ok(Outcome::done());
        };
        for child in children(&app, &secret) {
            if let Err(error) = cx.apply_child(&app, child).await {
                if !error.is_outcome_unknown() {
                    self.report(&cx, &app, false, "ApplyFailed", &error.to_string()).await?;
                }
                return Err(error.into());
            }
        }
        cx.prune_children(&app).await?;
        self.report(&cx, &app, true, "Applied", "the children are up to date").await?;
        Ok(Outcome::done())
    }

    async fn report(
        &self,
        cx: &Context<App>,
        app: &Obj<App>,
        is_deployed: bool,
        reason: &str,
        message: &str,
    ) -> Result<(), Error> {
        if cx.set_status(app, json!({}), [Condition::new("Deployed", is_deployed, reason, message)]).await? {
            let record = if is_deployed { EventRecorder::normal } else { EventRecorder::warning };
            record(&self.events, app, reason, "Deploy", message);
        }
        Ok(())
    }
}

/// Returns everything that should exist for an App. Fields and children that are left out get removed.
pub(crate) fn children(app: &App, secret: &Secret) -> Vec<Value> {
    let (spec, labels) = (&app.spec, json!({"example.com/app": app.metadata.name}));
    let metadata = json!({"name": app.metadata.name, "labels": labels});
    let env = spec
        .env
        .as_ref()
        .map(|env| Vec::from_iter(env.iter().map(|(name, value)| json!({"name": name, "value": value}))));
    let mut children = vec![json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
        "spec": {
            "replicas": spec.replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels, "annotations": {"example.com/secret-checksum": checksum(secret)}},
                "spec": {"containers": [{
                    "name": "app", "image": spec.image, "args": spec.args,
                    "env": env, "envFrom": [{"secretRef": {"name": spec.secret}}],
                }]},
            },
        },
    })];
    if spec.service.unwrap_or(true) {
        children.push(json!({
            "apiVersion": "v1", "kind": "Service", "metadata": metadata,
            "spec": {"clusterIP": "None", "selector": labels, "ports": [{"port": 80}]},
        }));
    }
    children
}

/// Changes with the Secret's data, but not with its labels. The uid keeps a reader of the Deployment from testing guesses.
pub fn checksum(secret: &Secret) -> String {
    let content = json!([secret.metadata.uid, secret.data]).to_string();
    ring::digest::digest(&ring::digest::SHA256, content.as_bytes())
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
