//! An ordinary operator, with a ConfigMap, a Deployment, an optional Service, a rollout and a finalizer.

use crate::app::{App, Fields, config_map, crd, service, workload};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use serde_json::json;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        let apps = apps.manages_kind::<ConfigMap>().manages_kind::<Deployment>().manages_kind::<Service>();
        let apps = apps.fetches::<Secret>().rollout(Rollout::new(revision())).supports_plan();
        apps.reconcile(reconcile).finalizer("example.com/cleanup", clean_up)
    })
}

pub(crate) fn revision() -> String {
    std::env::var("REVISION").unwrap_or("1".into())
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    let name = app.key().name();
    if app.spec.paused {
        return Ok(End::paused());
    }
    if let Some(secret) = &app.spec.secret
        && cx.fetch::<Secret>(&Key::new(app.key().namespace(), secret)).await?.is_none()
    {
        return Ok(End::waiting("NoSecret", format!("the Secret {secret} does not exist")));
    }
    assert!(!app.spec.image.is_empty());
    let (_, tag) = app.spec.image.split_once(':').ok_or("the image has no tag")?;
    let settings = format!("{name}-{tag}");
    cx.apply_child(&app, config_map(&settings, tag)).await?;
    let labels = json!({"app": name});
    let sources = json!([{"configMapRef": {"name": settings}}]);
    let container = json!({"name": "web", "image": app.spec.image, "args": [revision()], "envFrom": sources});
    cx.apply_child(&app, workload("Deployment", name, &labels, &container)).await?;
    if app.wants("service") {
        cx.apply_child(&app, service(name, &labels)).await?;
    }
    cx.report(&app, |status: &mut Fields| status.summary = Some(format!("version {tag}")))?;
    Ok(End::complete())
}

async fn clean_up(app: Obj<App>, _: Context<App>) -> Result<End, ReconcileError> {
    if app.wants("protection") {
        return Err("it is protected".into());
    }
    Ok(End::complete())
}
