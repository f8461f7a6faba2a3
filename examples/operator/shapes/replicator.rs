//! Copies a Secret into each namespace that a `Replication` selects. See `docs/other-objects.md`.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// It can copy any Secret, so only administrators should be allowed to create one.
#[derive(Deserialize, Serialize)]
struct Replication {
    metadata: Metadata,
    spec: Spec,
    status: Option<ParentStatus>,
}

#[derive(Deserialize, Serialize)]
struct Spec {
    secret: String,
    from: String,
    to: v1::LabelSelector,
}

impl_object!(Replication, Resource::cluster("example.com", "v1", "replications", "Replication"));

#[tokio::main]
async fn main() -> std::process::ExitCode {
    operator().main().await
}

pub(crate) fn operator() -> Operator {
    Operator::new("replicator", env!("CARGO_PKG_VERSION")).crd(crd()).controller(|replications| {
        let namespaces = replications.related(InformerSpec::<Namespace>::new());
        let lister = namespaces.lister();
        let replications = replications.reads(&namespaces).fetches::<Secret>().manages_kind::<Secret>().supports_plan();
        replications.reconcile(move |parent, cx| reconcile(parent, cx, lister.clone())).prune_other_namespaces()
    })
}

async fn reconcile(
    parent: Obj<Replication>,
    cx: Context<Replication>,
    namespaces: Lister<Namespace>,
) -> Result<End, ReconcileError> {
    let Spec { secret, from, to } = &parent.spec;
    if let Some(label) = lost_label(&parent) {
        return Ok(End::waiting("InvalidSelector", format!("the label {label} in spec.to has no value")));
    }
    let source_key = Key::new(from, secret);
    // After an edit of `from`, the source may be one of our copies, which would be pruned. This also makes `Ready`
    // false while the source is missing. `End::waiting` would then let a namespace that has left keep its copy.
    cx.skip_child(&Secret::resource(), &source_key)?;
    let source = cx.fetch::<Secret>(&source_key).await?;
    for namespace in cx.read_matching(&namespaces, &to.try_into()?)? {
        let name = namespace.key().name();
        if name == from || namespace.metadata().is_terminating() {
            continue;
        }
        let Some(source) = &source else {
            cx.skip_child(&Secret::resource(), &Key::new(name, secret))?;
            continue;
        };
        let copy = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": name, "name": secret},
            "type": source.type_, "data": source.data,
        });
        // The library reports and retries a failed apply, so go on with the next namespace. Return any other error with `?`,
        // and do not `break`: `prune_other_namespaces` deletes the copies that the loop has not reached.
        _ = cx.apply_child(&parent, Child::new(copy).recreate()).await;
    }
    Ok(End::complete())
}

/// A label that was written without a value. `kubectl apply` leaves it out of the selector, which then matches more
/// namespaces, and keeps it only in this annotation.
fn lost_label(parent: &Replication) -> Option<String> {
    let applied = parent.metadata.annotation("kubectl.kubernetes.io/last-applied-configuration")?;
    let applied: Value = serde_json::from_str(applied).ok()?;
    let is_stored = |name: &str| parent.spec.to.match_labels.as_ref().is_some_and(|labels| labels.contains_key(name));
    let mut labels = applied["spec"]["to"]["matchLabels"].as_object()?.iter();
    labels.find(|(name, value)| value.is_null() && !is_stored(name)).map(|(name, _)| name.clone())
}

/// With `kube::CustomResource`, this is `Replication::crd()`.
fn crd() -> Value {
    let text = json!({"type": "string"});
    let expression = json!({"key": text, "operator": text, "values": {"type": "array", "items": text}});
    let expression = json!({"type": "object", "required": ["key", "operator"], "properties": expression});
    // The server drops a label without a value unless that is nullable. If it stays, the parent does not fit its type.
    let label = json!({"type": "string", "nullable": true});
    // An empty selector would match every namespace.
    let selector = json!({
        "matchLabels": {"type": "object", "minProperties": 1, "additionalProperties": label},
        "matchExpressions": {"type": "array", "minItems": 1, "items": expression},
    });
    let to = json!({"type": "object", "minProperties": 1, "properties": selector});
    let fields = json!({"secret": text, "from": text, "to": to});
    let spec = json!({"type": "object", "required": ["secret", "from", "to"], "properties": fields});
    let schema = json!({"type": "object", "required": ["spec"], "properties": {"spec": spec}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "replications.example.com"},
        "spec": {
            "group": "example.com", "scope": "Cluster", "names": {"kind": "Replication", "plural": "replications"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    })
}
