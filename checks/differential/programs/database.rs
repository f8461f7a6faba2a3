//! A StatefulSet with claims, generated passwords that outlive the parent, and tokens for clients, which no Pod uses.

use crate::app::{App, claim_templates, crd, workload};
use informer_tokio::prelude::*;
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        apps.manages_kind::<Secret>().manages_kind::<StatefulSet>().reconcile(reconcile)
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    for name in &app.spec.passwords {
        // Unlike a random value, the image is the same on both sides, and an edit still changes it.
        cx.apply_child(&app, Child::new(secret(name, &app.spec.image)).create_only().outlive_parent()).await?;
    }
    for name in &app.spec.tokens {
        cx.apply_child(&app, secret(name, "token")).await?;
    }
    let labels = json!({"app": app.key().name()});
    let sources = Value::from_iter(app.spec.passwords.iter().map(|name| json!({"secretRef": {"name": name}})));
    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let container = json!({"name": "db", "image": app.spec.image, "envFrom": sources, "volumeMounts": mounts});
    let mut set = workload("StatefulSet", app.key().name(), &labels, &container);
    set["spec"]["replicas"] = 2.into();
    set["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": app.spec.partition}});
    set["spec"]["volumeClaimTemplates"] = claim_templates(&labels);
    cx.apply_child(&app, set).await?;
    Ok(End::complete())
}

fn secret(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": {name: ByteString(value.into())}})
}
