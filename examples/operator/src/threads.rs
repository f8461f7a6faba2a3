//! The operator of [`tasks`](super::tasks) on plain threads. It shares the types and the functions that do no IO.

use super::tasks::{App, children, needs_apply, owns, secret_key};
use informer_blocking::RunningController;
use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde::Serialize;
use serde_json::{Value, json};

type Result<T, E = ReconcileError> = std::result::Result<T, E>;

/// Runs one replica until SIGTERM, in the namespace of its Pod or kubeconfig context.
pub fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    tracing_subscriber::fmt::init();
    let client = Client::connect_default()?;
    let mut options = ManagerOptions::new().leader_election(LeaderElection::new("app-operator"));
    if let Ok(address) = std::env::var("LISTEN") {
        options = options.listen(address.parse::<std::net::SocketAddr>().map_err(|error| format!("LISTEN: {error}"))?);
    }
    let manager = Manager::new(client.clone(), options)?;
    setup(manager.factory(), &client.config().namespace);
    manager.run()?;
    Ok(())
}

/// Adds the informers and the controller to `factory`.
pub fn setup(factory: &Factory, namespace: &str) -> RunningController {
    let apps = factory.informer_with(InformerSpec::<App>::new().namespace(namespace));
    let deployments = factory.informer_with(InformerSpec::new().namespace(namespace));
    let services = factory.informer_with(InformerSpec::new().namespace(namespace));
    let secrets = factory.informer_with(InformerSpec::new().namespace(namespace));
    let by_secret = apps.index("secret", secret_key);
    let operator = Operator {
        client: factory.client().with_field_manager("app-operator"),
        events: factory.client().event_recorder("example.com/app-operator"),
        deployments: deployments.lister(),
        services: services.lister(),
        secrets: secrets.lister(),
    };
    Controller::new(apps)
        .named("app")
        .owns(&deployments)
        .owns(&services)
        .watches_fn(&secrets, move |secret| by_secret.keys(&secret.key().to_key()))
        .read_own_writes(Duration::from_secs(10))
        .start(move |key, cx| operator.reconcile(key, cx))
}

struct Operator {
    client: Client,
    events: EventRecorder,
    deployments: Lister<Deployment>,
    services: Lister<Service>,
    secrets: Lister<Secret>,
}

impl Operator {
    fn reconcile(&self, key: Key, cx: Context<App>) -> Result<Outcome> {
        let Some(app) = cx.get(&key) else { return Ok(Outcome::done()) };
        let apps = self.client.api::<App>();
        let cleanup = || Ok(self.delete::<Service>(&app).and(self.delete::<Deployment>(&app))?);
        let Some(app) = apps.reconcile_finalizer(&app, "example.com/cleanup", cleanup)? else {
            return Ok(Outcome::done());
        };

        let condition = if let Some(secret) = self.secrets.get(&secret_key(&app)) {
            let (deployment, service) = children(&app, &secret)?;
            self.apply(&app, &self.deployments, deployment)?;
            self.apply(&app, &self.services, service)?;
            Condition::new("Deployed", true, "Applied", "the Deployment and the Service are up to date")
        } else {
            Condition::new("Deployed", false, "SecretNotFound", format!("Secret {} does not exist", app.spec.secret))
        };

        let mut conditions = app.status.conditions.clone();
        if set_condition(&mut conditions, condition.clone().observed_generation(app.metadata.generation)) {
            apps.force().apply_status(&key, &json!({"status": {"conditions": conditions}}))?;
            let record = if condition.is_true() { EventRecorder::normal } else { EventRecorder::warning };
            record(&self.events, &app, &condition.reason, "Deploy", &condition.message);
        }
        Ok(Outcome::done())
    }

    fn apply<T: Object + Serialize>(&self, app: &Obj<App>, cache: &Lister<T>, child: Value) -> Result<()> {
        if needs_apply(app, cache.get(&app.key()), &child)? {
            self.client.api::<T>().force().apply(&app.key(), &child)?;
        }
        Ok(())
    }

    /// Reads from the server, because the cache may not have a new child yet.
    fn delete<T: Object>(&self, app: &Obj<App>) -> Result<(), Error> {
        match self.client.get::<T>(&app.key()).map(Obj::of) {
            Ok(Some(child)) if owns(app, &child) => {
                self.client.delete::<T>(&app.key(), DeleteOptions::default().with_uid(child.uid())).map(drop)
            }
            Err(error) if !error.is_not_found() => Err(error),
            _ => Ok(()),
        }
    }
}
