//! Gives each namespace that a cluster-scoped parent lists a deny-all NetworkPolicy. Its loop ends at the first error.

use crate::app::{App, crd, object};
use informer_tokio::prelude::*;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use serde_json::json;

pub(crate) fn declare(operator: Operator) -> Operator {
    operator.crd(crd()).controller(|apps: Controller<App>| apps.manages_kind::<NetworkPolicy>().reconcile(reconcile))
}

async fn reconcile(app: Obj<App>, cx: Context<App>) -> Result<End, ReconcileError> {
    for namespace in &app.spec.namespaces {
        let spec = json!({"podSelector": {}, "policyTypes": ["Ingress"]});
        let mut policy = object("networking.k8s.io/v1", "NetworkPolicy", "deny-all", spec);
        policy["metadata"]["namespace"] = json!(namespace);
        if cx.apply_child(&app, policy).await.is_err() {
            break;
        }
    }
    Ok(End::complete())
}
