//! The operator of [`tasks`](super::tasks) on plain threads. It shares the types and the functions that do no IO.

use super::tasks::{App, children};
use informer_blocking::RunningController;
use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde_json::json;
use std::sync::Arc;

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
            .start(move |key, cx| self.reconcile(key, cx))
    }

    fn reconcile(&self, key: Key, cx: Context<App>) -> Result<Outcome, ReconcileError> {
        let Some(app) = cx.get(&key) else { return Ok(Outcome::done()) };
        let cleanup = || {
            cx.delete_children(&app)?;
            // Release anything outside the cluster here. Without that, owner references are enough and no finalizer is needed.
            Ok(())
        };
        let Some(app) = cx.client().api().reconcile_finalizer(&app, "example.com/cleanup", cleanup)? else {
            return Ok(Outcome::done());
        };

        let Some(secret) = cx.read(&self.secrets.lister(), &Key::new(key.namespace(), &app.spec.secret))? else {
            self.report(&cx, &app, false, "SecretNotFound", &format!("Secret {} does not exist", app.spec.secret))?;
            return Ok(Outcome::done());
        };
        for child in children(&app, &secret) {
            if let Err(error) = cx.apply_child(&app, child) {
                if !error.is_outcome_unknown() {
                    self.report(&cx, &app, false, "ApplyFailed", &error.to_string())?;
                }
                return Err(error.into());
            }
        }
        cx.prune_children(&app)?;
        self.report(&cx, &app, true, "Applied", "the children are up to date")?;
        Ok(Outcome::done())
    }

    fn report(
        &self,
        cx: &Context<App>,
        app: &Obj<App>,
        is_deployed: bool,
        reason: &str,
        message: &str,
    ) -> Result<(), Error> {
        if cx.set_status(app, json!({}), [Condition::new("Deployed", is_deployed, reason, message)])? {
            let record = if is_deployed { EventRecorder::normal } else { EventRecorder::warning };
            record(&self.events, app, reason, "Deploy", message);
        }
        Ok(())
    }
}
