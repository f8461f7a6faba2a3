//! Gives each listed namespace a ConfigMap and a shared Pod Security label. A failed ConfigMap skips the label.

use crate::app::{App, config_map, crd};
use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use serde_json::json;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).controller(|apps: Controller<App>| {
        let apps = apps.manages_kind::<ConfigMap>().manages_kind::<Namespace>();
        apps.reconcile(reconcile).finalizer("example.com/cleanup", |_, _| async { Ok(End::complete()) })
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    for namespace in &app.spec.namespaces {
        let mut settings = config_map("settings", &app.spec.image);
        settings["metadata"]["namespace"] = json!(namespace);
        settings["immutable"] = true.into();
        if cx.apply_child(&app, settings).await.is_err() {
            continue;
        }
        let metadata = json!({"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}});
        let fields = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
        _ = cx.apply_child(&app, Child::new(fields).shared()).await;
    }
    Ok(End::complete())
}
