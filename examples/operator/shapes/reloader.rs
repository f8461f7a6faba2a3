//! Restarts a Deployment when the Secret in its annotation `example.com/reload` changes, and once when it gets that
//! annotation. It runs on threads. See `docs/other-objects.md`.

use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;
use ring::digest::{SHA256, digest};
use serde_json::json;

const ANNOTATION: &str = "example.com/reload";

fn main() -> std::process::ExitCode {
    operator().main()
}

pub(crate) fn operator() -> Operator {
    Operator::new("reloader", env!("CARGO_PKG_VERSION"))
        .waive(Need::new(Deployment::resource(), &["create", "delete"]))
        .controller(|deployments: Controller<Deployment>| {
            deployments
                .only(|deployment| deployment.metadata().annotation(ANNOTATION).is_some())
                .manages_kind::<Deployment>()
                .fetches::<Secret>()
                .supports_plan()
                .reconcile(reconcile)
                .without_status()
        })
}

fn reconcile(deployment: Obj<Deployment>, cx: Context<Deployment>) -> Result<End, ReconcileError> {
    let name = deployment.metadata().annotation(ANNOTATION).unwrap_or_default();
    let Some(secret) = cx.fetch::<Secret>(&Key::new(deployment.key().namespace(), name))? else {
        return Err(format!("the Secret {name} does not exist").into());
    };
    // The checksum is in the key, because `kubectl rollout undo` or a restore takes over the field, and a new value for it
    // would then conflict. Each apply removes our previous key.
    let annotations = json!({format!("example.com/secret-{}", checksum(&secret)): name});
    let fields = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": deployment.key().name()},
        "spec": {"template": {"metadata": {"annotations": annotations}}},
    });
    // Without `keep`, opting out would change the template, and so restart the Pods.
    cx.apply_child(&deployment, Child::new(fields).shared().keep())?;
    Ok(End::complete())
}

/// The uid keeps readers of the Deployment from testing guesses at the values.
fn checksum(secret: &Secret) -> String {
    let hash = digest(&SHA256, json!([secret.metadata.uid, secret.data]).to_string().as_bytes());
    hash.as_ref()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}
