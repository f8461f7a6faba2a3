//! Watches all namespaces, and applies a child of an optional kind for the parents that want one.

use crate::app::{App, Monitor, crd, monitor, monitors};
use informer_tokio::prelude::*;
use serde_json::json;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).controller(|apps: Controller<App>| {
        let monitors = apps.related(monitors());
        apps.manages(&monitors).reconcile(reconcile).may_prune::<Monitor>()
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    let name = app.key().name();
    if app.wants("monitor") {
        cx.apply_child(&app, monitor(name, &json!({"app": name}))).await?;
    }
    Ok(End::complete())
}
