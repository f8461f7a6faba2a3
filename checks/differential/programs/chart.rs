//! Copies all labels of the parent into its children, their selectors and their templates, and optionally its annotations.

use crate::app::{App, Monitor, claim_templates, crd, monitor, monitors, service, workload};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::Service;
use serde_json::{Value, json};

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        let monitors = apps.related(monitors());
        let apps = apps.manages_kind::<Deployment>().manages_kind::<StatefulSet>().manages_kind::<Service>();
        apps.manages(&monitors).reconcile(reconcile).may_prune::<Monitor>()
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    let name = app.key().name();
    let mut labels = Value::from_iter(app.metadata.labels());
    labels["app"] = name.into();
    let container = json!({"name": "web", "image": "web:1"});
    let mut children = vec![service(name, &labels)];
    if app.wants("monitor") {
        children.push(monitor(name, &labels));
    }
    if app.wants("deployment") {
        children.push(workload("Deployment", name, &labels, &container));
    }
    if app.wants("storage") {
        let mut set = workload("StatefulSet", name, &labels, &container);
        set["spec"]["volumeClaimTemplates"] = claim_templates(&labels);
        if app.wants("fixed-selector") {
            set["spec"]["selector"] = json!({"matchLabels": {"app": name}});
        }
        children.push(set);
    }
    for mut child in children {
        for pointer in ["/metadata", "/spec/template/metadata"] {
            let Some(metadata) = child.pointer_mut(pointer) else { continue };
            metadata["labels"] = labels.clone();
            if app.wants("annotations") {
                metadata["annotations"] = Value::from_iter(app.metadata.annotations());
            }
        }
        cx.apply_child(&app, child).await?;
    }
    Ok(End::complete())
}
