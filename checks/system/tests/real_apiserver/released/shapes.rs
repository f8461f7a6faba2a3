//! The programs of `examples/operator/shapes` without `only` and `shared`. `SHAPE` chooses one.

use informer_tokio::prelude::*;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

type Parent = Obj<DynamicObject>;
type Cx = Context<DynamicObject>;

fn setting(name: &str) -> String {
    std::env::var(name).expect(name)
}

async fn replicate(parent: Parent, cx: Cx) -> Result<End, ReconcileError> {
    let from = setting("NAMESPACE");
    let source = cx.fetch::<Secret>(&Key::new(&from, "token")).await?.ok_or("no source")?;
    for suffix in ["a-taken", "b", "c"] {
        let metadata = json!({"name": "token", "namespace": format!("{from}-{suffix}")});
        let copy = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": source.data});
        _ = cx.apply_child(&parent, copy).await;
    }
    Ok(End::complete())
}

/// It tries to apply one shared Deployment as a child, and prunes for the other.
async fn reload(parent: Parent, cx: Cx) -> Result<End, ReconcileError> {
    let name = parent.key().name();
    let Some(secret) = parent.metadata().annotation("example.com/reload") else { return Ok(End::complete()) };
    let secret = cx.fetch::<Secret>(&Key::new(parent.key().namespace(), secret)).await?.ok_or("no Secret")?;
    let annotations = json!({"example.com/version": secret.metadata.resource_version});
    let patch: Value = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
    let api = cx.client().api::<k8s_openapi::api::apps::v1::Deployment>();
    api.merge_patch(&parent.key().to_key(), &patch).await?;
    if name == "api" {
        cx.apply_child(&parent, json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}}))
            .await?;
    }
    Ok(End::complete())
}

async fn register(parent: Parent, _: Cx) -> Result<End, ReconcileError> {
    let file = format!("{}/{}.{}", setting("RECORDS"), parent.key().name(), parent.key().namespace());
    match parent.metadata().annotation("example.com/hostname").filter(|_| !parent.metadata().is_terminating()) {
        Some(hostname) => std::fs::write(file, hostname)?,
        None => _ = std::fs::remove_file(file),
    }
    Ok(End::complete())
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    use k8s_openapi::api::{apps::v1::Deployment, core::v1::Service};

    let operator = Operator::new(&setting("SHAPE"), "1").without_leader_election();
    let spec = |resource: Resource| move || InformerSpec::<DynamicObject>::of(resource.clone());
    let operator = match &*setting("SHAPE") {
        "replicator" => {
            let parents = spec(Resource::cluster("example.com", "v1", "replications", "Replication"));
            operator.controller_with(parents, |it| {
                it.fetches::<Secret>().manages_kind::<Secret>().reconcile(replicate).owns_status()
            })
        }
        "reloader" => operator.namespaces([setting("NAMESPACE")]).controller_with(spec(Deployment::resource()), |it| {
            it.fetches::<Secret>().manages_kind::<Deployment>().reconcile(reload).without_status()
        }),
        _ => operator.namespaces([setting("NAMESPACE")]).controller_with(spec(Service::resource()), |it| {
            it.reconcile(register).finalizer("example.com/registrar", register).without_status()
        }),
    };
    operator.main().await
}
