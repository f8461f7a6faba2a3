//! The operator of `reconciles::histories`, with the same children. `IMAGE` is its revision, and `NAMESPACE` what it watches.

use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Deserialize, Serialize)]
struct Db {
    metadata: Metadata,
    spec: Value,
    status: Option<ParentStatus>,
}

impl_object!(Db, Resource::namespaced("example.com", "v1", "dbs", "Db"));

fn setting(name: &str) -> String {
    std::env::var(name).expect(name)
}

fn config_map(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": value}})
}

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let name = db.key().name();
    if db.spec["paused"] == true {
        return Ok(End::paused());
    }
    cx.apply_child(&db, config_map(&format!("{name}-tls"), "pem")).await?;
    cx.apply_child(&db, config_map(name, db.spec["config"].as_str().unwrap_or_default())).await?;
    if let Some(secret) = db.spec["password"].as_str()
        && cx.fetch::<Secret>(&Key::new(db.key().namespace(), secret)).await?.is_none()
    {
        return Ok(End::waiting("NoPassword", format!("StatefulSet {name}: its password is missing")));
    }
    let labels = json!({"db": name});
    let image = db.spec["image"].as_str().map_or_else(|| setting("IMAGE"), String::from);
    let container = json!({"name": "db", "image": image, "envFrom": [{"configMapRef": {"name": name}}]});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "template": template});
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec});
    cx.apply_child(&db, set).await?;
    let spec = json!({"clusterIP": "None"});
    cx.apply_child(&db, json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}))
        .await?;
    Ok(End::complete())
}

fn controller(dbs: Controller<Db>) -> Reconciler<Db> {
    let rollout = Rollout::new(setting("IMAGE")).repair_timeout(Duration::from_secs(2)).replace_stuck_pods();
    let dbs = dbs.manages_kind::<ConfigMap>().manages_kind::<StatefulSet>().manages_kind::<Service>();
    dbs.fetches::<Secret>().rollout(rollout).reconcile(reconcile).owns_status()
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    let operator = Operator::new("db-operator", "1").namespaces([setting("NAMESPACE")]).without_leader_election();
    operator.controller(controller).main().await
}
