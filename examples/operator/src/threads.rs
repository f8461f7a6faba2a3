//! The operator of [`tasks`](super::tasks) on plain threads. It shares the types and the functions that do no IO.

use super::tasks::{App, Flags, Release, children, crd, is_lasting};
use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Secret, Service};
use std::process::ExitCode;
use std::sync::Arc;

/// Runs the operator, prints a plan or prints the CRD.
pub fn main() -> ExitCode {
    Operator::main_with(|flags: Flags| {
        operator(Release { workers: flags.workers, ..Release::new(flags.sidecar_image) })
    })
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
        .reconcile(move |app, cx| reconcile(app, cx, &release))
        .skip_timer_reconciles() // a reconciler that polls must then use `requeue_after`
        .owns_status()
        .finalizer("example.com/cleanup", clean_up)
}

fn reconcile(app: Obj<App>, cx: Context<App>, release: &Release) -> Result<End, ReconcileError> {
    let Some(secret) = cx.fetch::<Secret>(&Key::new(app.key().namespace(), &app.spec.secret))? else {
        let message = format!("Secret {} does not exist", app.spec.secret);
        report_deployed(&app, &cx, false, "SecretNotFound", &message)?;
        return Ok(End::waiting("SecretNotFound", message));
    };
    for child in children(&app, &secret, release) {
        if let Err(error) = cx.apply_child(&app, child) {
            if is_lasting(&error) {
                report_deployed(&app, &cx, false, "ApplyFailed", &error.to_string())?;
            }
            return Err(error.into());
        }
    }
    report_deployed(&app, &cx, true, "Applied", "the children are up to date")?;
    Ok(End::complete())
}

fn clean_up(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    cx.delete_children(&app)?;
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
