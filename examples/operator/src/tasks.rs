//! An operator on tokio: each `App` owns a Deployment and optionally a Service, and its Pods restart when its Secret changes.
//! A new release of the operator changes two Apps at a time, and stops if they do not become ready.

use informer_tokio::ErrorKind;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;

/// The custom resource, defined in `crd`.
#[derive(Debug, Deserialize, Serialize)]
pub struct App {
    pub(crate) metadata: Metadata,
    pub(crate) spec: AppSpec,
    status: Option<ParentStatus>,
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

impl_object!(App, Resource::namespaced("example.com", "v1", "apps", "App"));

impl App {
    pub(crate) fn has_deployed(&self, reason: &str, message: &str) -> bool {
        self.status.as_ref().and_then(|status| status.condition("Deployed")).is_some_and(|deployed| {
            deployed.reason == reason
                && deployed.message == message
                && deployed.observed_generation == self.metadata.generation
        })
    }
}

/// The definition of [`App`]. The library adds the status. With `kube::CustomResource`, this is `App::crd()`.
pub(crate) fn crd() -> Value {
    let spec = json!({
        "type": "object",
        "required": ["image", "replicas", "secret"],
        "properties": {
            "image": {"type": "string", "minLength": 1},
            "replicas": {"type": "integer", "format": "int32", "minimum": 0},
            "secret": {"type": "string", "minLength": 1, "description": "The Secret that holds the container's environment."},
            "args": {"type": "array", "items": {"type": "string"}},
            "env": {"type": "object", "additionalProperties": {"type": "string"}},
            "service": {"type": "boolean", "description": "Set it to false for an App without a Service."},
        },
    });
    // The Service gets the same name.
    let name = json!({"type": "string", "maxLength": 63, "pattern": "^[a-z][-a-z0-9]*$"});
    let properties = json!({"metadata": {"type": "object", "properties": {"name": name}}, "spec": spec});
    let deployed = r#".status.conditions[?(@.type=="Deployed")].status"#;
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "apps.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"kind": "App", "listKind": "AppList", "plural": "apps", "singular": "app"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "additionalPrinterColumns": [{"name": "Deployed", "type": "string", "jsonPath": deployed}],
                "schema": {"openAPIV3Schema": {"type": "object", "required": ["spec"], "properties": properties}},
            }],
        },
    })
}

/// The settings of one release of the operator.
pub struct Release {
    /// The image of a container that is added to every App.
    pub sidecar: Option<String>,
    /// How the Apps move to this release.
    pub rollout: Rollout,
    /// Replaces the default limit of concurrent reconciles.
    pub workers: Option<usize>,
}

impl Release {
    /// Creates the settings and their rollout. The rollout revision must change whenever the children can change for the
    /// same App and Secret: here, with the operator version and the sidecar image.
    pub fn new(sidecar: Option<String>) -> Self {
        let settings = sidecar.as_ref().map(|image| format!("+{:.8}", sha256(image))).unwrap_or_default();
        Release {
            sidecar,
            workers: None,
            rollout: Rollout::new(format!("{}{settings}", env!("CARGO_PKG_VERSION"))).max_parents(2),
        }
    }
}

/// Runs a Deployment and a Service for each App.
#[derive(clap::Args)]
pub(crate) struct Flags {
    /// Add a container with this image to every App
    #[arg(long, env = "SIDECAR_IMAGE", value_name = "IMAGE")]
    pub(crate) sidecar_image: Option<String>,
    /// Limit how many Apps are reconciled at once
    #[arg(long, env = "APP_WORKERS", value_name = "COUNT")]
    pub(crate) workers: Option<usize>,
    /// The same as the command `run`
    #[arg(long)]
    replica: bool,
}

/// Runs the operator, prints a plan or prints the CRD.
#[tokio::main]
pub async fn main() -> ExitCode {
    Operator::main_with(|flags: Flags| {
        operator(Release { workers: flags.workers, ..Release::new(flags.sidecar_image) })
    })
    .await
}

/// The operator, for `main` and for tests.
pub fn operator(release: Release) -> Operator {
    let release = Arc::new(release);
    Operator::new("app-operator", env!("CARGO_PKG_VERSION"))
        .crd(crd())
        .own_namespace()
        .controller(move |apps| declare(apps, Arc::clone(&release)))
}

/// Declares what the controller of the Apps uses.
pub fn declare(apps: Controller<App>, release: Arc<Release>) -> Reconciler<App> {
    let apps = if let Some(workers) = release.workers { apps.workers(workers) } else { apps };
    apps.named("app")
        .event_source("example.com/app-operator")
        .manages_kind::<Deployment>()
        .manages_kind::<Service>()
        .fetches::<Secret>()
        .rollout(release.rollout.clone())
        // A plan runs the reconciler. Put any call to another system behind `if !cx.is_plan()`.
        .supports_plan()
        .reconcile(move |app, cx| reconcile(app, cx, Arc::clone(&release)))
        .skip_timer_reconciles() // a reconciler that polls must then use `requeue_after`
        .owns_status()
        .finalizer("example.com/cleanup", clean_up)
}

async fn reconcile(app: Obj<App>, cx: Context<App>, release: Arc<Release>) -> Result<End, ReconcileError> {
    let Some(secret) = cx.fetch::<Secret>(&Key::new(app.key().namespace(), &app.spec.secret)).await? else {
        let message = format!("Secret {} does not exist", app.spec.secret);
        report_deployed(&app, &cx, false, "SecretNotFound", &message)?;
        return Ok(End::waiting("SecretNotFound", message));
    };
    for child in children(&app, &secret, &release) {
        if let Err(error) = cx.apply_child(&app, child).await {
            if is_lasting(&error) {
                report_deployed(&app, &cx, false, "ApplyFailed", &error.to_string())?;
            }
            return Err(error.into());
        }
    }
    report_deployed(&app, &cx, true, "Applied", "the children are up to date")?;
    Ok(End::complete())
}

async fn clean_up(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    cx.delete_children(&app).await?;
    // Release anything outside the cluster here. Without that, owner references are enough and no finalizer is needed.
    Ok(End::complete())
}

/// Reports a condition of our own, with an Event if it has changed. The library adds `Ready`.
fn report_deployed(app: &App, cx: &Context<App>, status: bool, reason: &str, message: &str) -> Result<(), Error> {
    match (app.has_deployed(reason, message), status) {
        (true, _) => {}
        (false, true) => cx.events().normal(app, reason, "Deploy", message),
        (false, false) => cx.events().warning(app, reason, "Deploy", message),
    }
    cx.report_condition(Condition::new("Deployed", status, reason, message))
}

/// False if the write may have succeeded, or will on a retry.
pub(crate) fn is_lasting(error: &Error) -> bool {
    !error.is_outcome_unknown() && error.kind() != ErrorKind::TryAgain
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
