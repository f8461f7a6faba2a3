//! Rolls out one Deployment for each parent, and leaves its `replicas` to others.

use crate::app::{App, crd, object};
use crate::web::revision;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use serde_json::json;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        apps.manages_kind::<Deployment>().rollout(Rollout::new(revision())).reconcile(reconcile)
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    let labels = json!({"app": app.key().name()});
    let container = json!({"name": "web", "image": format!("{}:{}", app.spec.image, revision())});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    let spec = json!({"selector": {"matchLabels": labels}, "strategy": {"type": "Recreate"}, "template": template});
    cx.apply_child(&app, object("apps/v1", "Deployment", app.key().name(), spec)).await?;
    Ok(End::complete())
}
