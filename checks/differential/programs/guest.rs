//! Sets the fields in `spec.shared` on another's Deployment or Monitor.

use crate::app::{App, Monitor, crd, monitors};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).own_namespace().controller(|apps: Controller<App>| {
        let monitors = apps.related(monitors());
        let apps = apps.manages_kind::<Deployment>().manages(&monitors);
        apps.reconcile(reconcile)
            .may_prune::<Monitor>()
            .finalizer("example.com/cleanup", |_, _| async { Ok(End::complete()) })
    })
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    cx.apply_child(&app, Child::new(app.spec.shared.clone()).shared()).await?;
    Ok(End::complete())
}
