//! An operator on tokio: each `App` owns a Deployment and optionally a Service, and its Pods restart when its Secret changes.
//! A new release of the operator changes two Apps at a time, and stops if they do not become ready.

use informer_tokio::prelude::*;
use informer_tokio::{ErrorKind, RunningController};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::ExitCode;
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

impl_object!(App, Resource::namespaced("example.com", "v1", "apps", "App"));

impl App {
    pub(crate) fn has_condition(&self, wanted: &Condition) -> bool {
        let mut conditions = self.status.as_ref().map(|status| status.conditions.clone()).unwrap_or_default();
        // `set_condition` returns true if it changes something, here in a copy.
        !set_condition(&mut conditions, wanted.clone().observed_generation(self.metadata.generation))
    }
}

/// Operator settings that affect the generated Pods.
pub struct Release {
    /// The image of a container that is added to every App.
    pub sidecar: Option<String>,
    /// How the Apps move to this release.
    pub rollout: Rollout,
}

impl Release {
    /// Creates the settings and their rollout. The rollout revision must change whenever the children can change for the
    /// same App and Secret: here, with the operator version and the sidecar image.
    pub fn new(sidecar: Option<String>) -> Self {
        let settings = sidecar.as_ref().map(|image| format!("+{:.8}", sha256(image))).unwrap_or_default();
        Release { sidecar, rollout: Rollout::new(format!("{}{settings}", env!("CARGO_PKG_VERSION"))).max_parents(2) }
    }
}

/// Runs one replica until SIGTERM, in the namespace of its Pod or kubeconfig context. With `--plan`, prints what it would change.
#[tokio::main]
pub async fn main() -> Result<ExitCode, Box<dyn std::error::Error + Send + Sync>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let client = Client::connect_default()?;
    let mut options =
        ManagerOptions::new().leader_election(LeaderElection::new("app-operator")).standby_on_lease_loss();
    if let Ok(address) = std::env::var("LISTEN") {
        options = options.listen(address.parse::<std::net::SocketAddr>().map_err(|error| format!("LISTEN: {error}"))?);
        // Anyone who can reach the port can read the page.
        options = options.status_page(std::env::var_os("STATUS_PAGE").is_some());
    }
    let manager = Manager::new(client.clone(), options)?;
    setup(manager.factory(), &client.config().namespace);
    if std::env::args().any(|argument| argument == "--plan") {
        let plan = manager.plan().await?;
        println!("{plan}");
        return Ok(plan.exit_code().into());
    }
    manager.run().await?;
    Ok(ExitCode::SUCCESS)
}

/// Adds the informers and the controller to `factory`.
pub fn setup(factory: &Factory, namespace: &str) -> RunningController {
    Operator::new(factory).start(factory.informer_with(InformerSpec::new().namespace(namespace)))
}

/// What all reconciles share.
pub struct Operator {
    events: EventRecorder,
    release: Release,
}

impl Operator {
    /// Creates an operator with settings from the environment.
    pub fn new(factory: &Factory) -> Arc<Self> {
        Operator::with_release(factory, Release::new(std::env::var("SIDECAR_IMAGE").ok()))
    }

    /// Creates an operator with the given settings.
    pub fn with_release(factory: &Factory, release: Release) -> Arc<Self> {
        Arc::new(Operator { events: factory.client().event_recorder("example.com/app-operator"), release })
    }

    /// Starts the controller, for all Apps or for those of one shard.
    pub fn start(self: Arc<Self>, apps: Informer<App>) -> RunningController {
        Controller::new(apps)
            .named("app")
            .field_manager("app-operator")
            .manages_kind::<Deployment>()
            .manages_kind::<Service>()
            .fetches::<Secret>()
            .rollout(self.release.rollout.clone())
            // A plan runs the reconciler. Put any call to another system behind `if !cx.is_plan()`.
            .supports_plan()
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

        let Some(secret) = cx.fetch::<Secret>(&Key::new(key.namespace(), &app.spec.secret)).await? else {
            let message = format!("Secret {} does not exist", app.spec.secret);
            let [deployed, ready] =
                ["Deployed", "Ready"].map(|name| Condition::new(name, false, "SecretNotFound", &message));
            self.report(&cx, &app, deployed, ready).await?;
            return Ok(Outcome::done());
        };
        if !cx.may_roll_out(&app).await? {
            // The App's children stay at their revision until its turn comes.
            cx.set_status(&app, json!({}), [cx.readiness()?.into()]).await?;
            return Ok(Outcome::done());
        }
        let result = match self.apply(&cx, &app, &secret).await {
            // The write may have succeeded, or will on a retry, so do not set Deployed=False yet.
            Err(error) if error.is_outcome_unknown() || error.kind() == ErrorKind::TryAgain => return Err(error.into()),
            result => result,
        };
        let deployed = match &result {
            Ok(()) => Condition::new("Deployed", true, "Applied", "the children are up to date"),
            Err(error) => Condition::new("Deployed", false, "ApplyFailed", error.to_string()),
        };
        self.report(&cx, &app, deployed, cx.ready_condition(&result)).await?;
        result?;
        Ok(Outcome::done())
    }

    async fn apply(&self, cx: &Context<App>, app: &Obj<App>, secret: &Secret) -> Result<(), Error> {
        for child in children(app, secret, &self.release) {
            cx.apply_child(app, child).await?;
        }
        cx.prune_children(app).await
    }

    /// Writes both conditions, and an Event if the Deployed condition has changed.
    async fn report(
        &self,
        cx: &Context<App>,
        app: &Obj<App>,
        deployed: Condition,
        ready: Condition,
    ) -> Result<(), Error> {
        // The status has no fields besides its conditions and `observedGeneration`, which `set_status` adds.
        if cx.set_status(app, json!({}), [deployed.clone(), ready]).await? && !app.has_condition(&deployed) {
            if deployed.is_true() {
                self.events.normal(app, &deployed.reason, "Deploy", &deployed.message);
            } else {
                self.events.warning(app, &deployed.reason, "Deploy", &deployed.message);
            }
        }
        Ok(())
    }
}

/// Returns everything that should exist for an App. Fields and children that are left out get removed.
pub(crate) fn children(app: &App, secret: &Secret, release: &Release) -> Vec<Value> {
    let spec = &app.spec;
    let labels = json!({"example.com/app": app.metadata.name});
    let metadata = json!({"name": app.metadata.name, "labels": labels});
    let env = spec
        .env
        .as_ref()
        .map(|env| Vec::from_iter(env.iter().map(|(name, value)| json!({"name": name, "value": value}))));
    let mut containers = vec![json!({
        "name": "app", "image": spec.image, "args": spec.args,
        "env": env, "envFrom": [{"secretRef": {"name": spec.secret}}],
    })];
    containers.extend(release.sidecar.as_ref().map(|image| json!({"name": "sidecar", "image": image})));
    let mut children = vec![json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata,
        "spec": {
            "replicas": spec.replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels, "annotations": {"example.com/secret-checksum": checksum(secret)}},
                "spec": {"containers": containers},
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

/// Hashes the Secret's data, but not its labels. The uid salts the hash, so that someone who can read only the Deployment
/// cannot brute-force the Secret from it.
pub fn checksum(secret: &Secret) -> String {
    sha256(&json!([secret.metadata.uid, secret.data]).to_string())
}

fn sha256(content: &str) -> String {
    ring::digest::digest(&ring::digest::SHA256, content.as_bytes())
        .as_ref()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
