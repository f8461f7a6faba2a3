//! Copies a Secret into the other namespaces of its tenant. See `docs/other-objects.md`.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The label of a Namespace that names its tenant. Only administrators should be allowed to change it.
const TENANT: &str = "example.com/tenant";

/// A user who may create one can copy the Secrets of its namespace to the other namespaces of the tenant.
#[derive(Deserialize, Serialize)]
struct Share {
    metadata: Metadata,
    spec: Spec,
    status: Option<ParentStatus>,
}

#[derive(Deserialize, Serialize)]
struct Spec {
    secret: String,
}

impl_object!(Share, Resource::namespaced("example.com", "v1", "shares", "Share"));

#[tokio::main]
async fn main() -> std::process::ExitCode {
    operator().main().await
}

pub(crate) fn operator() -> Operator {
    Operator::new("sharer", env!("CARGO_PKG_VERSION")).crd(crd()).controller(|shares| {
        let namespaces = shares.related(InformerSpec::<Namespace>::new());
        let lister = namespaces.lister();
        let shares = shares.reads(&namespaces).fetches::<Secret>().manages_kind_elsewhere::<Secret>().supports_plan();
        shares.reconcile(move |share, cx| reconcile(share, cx, lister.clone())).prune_other_namespaces()
    })
}

async fn reconcile(
    share: Obj<Share>,
    cx: Context<Share>,
    namespaces: Lister<Namespace>,
) -> Result<End, ReconcileError> {
    let key = share.key();
    let name = &share.spec.secret;
    let Some(home) = cx.read(&namespaces, &Key::new("", key.namespace()))? else {
        return Ok(End::waiting("NoNamespace", "its Namespace is not cached yet"));
    };
    let source = cx.fetch::<Secret>(&Key::new(key.namespace(), name)).await?;
    // A copy is no source, or two Shares would keep a deleted Secret alive for each other.
    let source = source.filter(|secret| !secret.metadata().owners().any(|owner| owner.kind == "Namespace"));
    // The spec names no namespace, so a user cannot reach another tenant.
    let (Some(source), Some(tenant)) = (source, home.metadata().label(TENANT)) else {
        cx.report_condition(Condition::new("Ready", false, "NotShared", "its Secret or its tenant is missing"))?;
        return Ok(End::complete()); // deletes the copies
    };
    for namespace in cx.read_matching(&namespaces, &format!("{TENANT}={tenant}").parse()?)? {
        if namespace.key() == home.key() || namespace.metadata().is_terminating() {
            continue;
        }
        let copy = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace.key().name(), "name": name},
            "type": source.type_, "data": source.data,
        });
        // The library reports and retries a failed apply, so go on with the next namespace. Do not `break`:
        // `prune_other_namespaces` deletes the copies that the loop has not reached.
        _ = cx.apply_child(&share, Child::new(copy).recreate()).await;
    }
    Ok(End::complete())
}

/// With `kube::CustomResource`, this is `Share::crd()`.
fn crd() -> Value {
    let spec = json!({"type": "object", "required": ["secret"], "properties": {"secret": {"type": "string"}}});
    let schema = json!({"type": "object", "required": ["spec"], "properties": {"spec": spec}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "shares.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"kind": "Share", "plural": "shares"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    })
}
