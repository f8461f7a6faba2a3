//! The operator of [`tasks`](super::tasks) on plain threads. It shares the types and the functions that do no IO.

use super::tasks::{App, Release, children};
use informer_blocking::prelude::*;
use informer_blocking::{ErrorKind, RunningController};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use serde_json::json;
use std::process::ExitCode;
use std::sync::Arc;

/// Runs one replica until SIGTERM, in the namespace of its Pod or kubeconfig context. With `--plan`, prints what it would change.
pub fn main() -> Result<ExitCode, Box<dyn std::error::Error + Send + Sync>> {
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
        let plan = manager.plan()?;
        println!("{plan}");
        return Ok(plan.exit_code().into());
    }
    manager.run()?;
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

        let Some(secret) = cx.fetch::<Secret>(&Key::new(key.namespace(), &app.spec.secret))? else {
            let message = format!("Secret {} does not exist", app.spec.secret);
            let [deployed, ready] =
                ["Deployed", "Ready"].map(|name| Condition::new(name, false, "SecretNotFound", &message));
            self.report(&cx, &app, deployed, ready)?;
            return Ok(Outcome::done());
        };
        if !cx.may_roll_out(&app)? {
            // The App's children stay at their revision until its turn comes.
            cx.set_status(&app, json!({}), [cx.readiness()?.into()])?;
            return Ok(Outcome::done());
        }
        let result = match self.apply(&cx, &app, &secret) {
            // The write may have succeeded, or will on a retry, so do not set Deployed=False yet.
            Err(error) if error.is_outcome_unknown() || error.kind() == ErrorKind::TryAgain => return Err(error.into()),
            result => result,
        };
        let deployed = match &result {
            Ok(()) => Condition::new("Deployed", true, "Applied", "the children are up to date"),
            Err(error) => Condition::new("Deployed", false, "ApplyFailed", error.to_string()),
        };
        self.report(&cx, &app, deployed, cx.ready_condition(&result))?;
        result?;
        Ok(Outcome::done())
    }

    fn apply(&self, cx: &Context<App>, app: &Obj<App>, secret: &Secret) -> Result<(), Error> {
        for child in children(app, secret, &self.release) {
            cx.apply_child(app, child)?;
        }
        cx.prune_children(app)
    }

    /// Writes both conditions, and an Event if the Deployed condition has changed.
    fn report(&self, cx: &Context<App>, app: &Obj<App>, deployed: Condition, ready: Condition) -> Result<(), Error> {
        // The status has no fields besides its conditions and `observedGeneration`, which `set_status` adds.
        if cx.set_status(app, json!({}), [deployed.clone(), ready])? && !app.has_condition(&deployed) {
            if deployed.is_true() {
                self.events.normal(app, &deployed.reason, "Deploy", &deployed.message);
            } else {
                self.events.warning(app, &deployed.reason, "Deploy", &deployed.message);
            }
        }
        Ok(())
    }
}
