//! Gives a ConfigMap to the parents that have the annotation `example.com/member`. It has no finalizer.

use crate::app::{App, config_map, crd};
use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        let members = apps.only(|app| app.metadata.annotation("example.com/member").is_some());
        members.manages_kind::<ConfigMap>().reconcile(reconcile)
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    cx.apply_child(&app, config_map(app.key().name(), &app.spec.image)).await?;
    Ok(End::complete())
}
