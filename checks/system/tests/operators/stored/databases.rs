//! The operator that has written the fixtures of 2aa2b9c and 6c87e37. Do not change what it applies.

use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::time::Duration;

/// Keeps the age of a fixture from deciding anything.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// `Child::shared`, which 2aa2b9c lacks.
pub(crate) type Share = Option<fn(Child) -> Child>;

#[derive(Deserialize, Serialize)]
pub(crate) struct Database {
    metadata: Metadata,
    status: Option<ParentStatus>,
}

impl_object!(Database, Resource::namespaced("example.com", "v1", "databases", "Database"));

fn definition() -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"status": {"type": "object"}}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "databases.example.com"},
        "spec": {
            "group": "example.com",
            "names": {"plural": "databases", "kind": "Database"},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn stateful_set(name: &str, release: &str) -> Value {
    let labels = json!({"database": name});
    let container = json!({"name": "db", "image": format!("db:{release}"), "envFrom": [{"secretRef": {"name": name}}]});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name},
        "spec": {
            "replicas": 1,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    })
}

fn reconcile(db: &Obj<Database>, cx: &Context<Database>, release: &str, share: Share) -> Result<End, ReconcileError> {
    let name = db.key().name();
    if cx.fetch::<Secret>(&Key::new(db.key().namespace(), &format!("{name}-licence")))?.is_none() {
        return Ok(End::waiting("NoLicence", "the licence is missing"));
    }
    let password = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"password": "example"}});
    cx.apply_child(db, Child::new(password).create_only())?;
    if let Some(share) = share {
        let entry =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "directory"}, "data": {name: "5432"}});
        cx.apply_child(db, share(Child::new(entry)))?;
    }
    cx.apply_child(db, Child::new(stateful_set(name, release)).recreate_orphaning())?;
    Ok(End::complete())
}

pub(crate) fn operator(release: &'static str, share: Share) -> Operator {
    Operator::new("database-operator", release).crd(definition()).controller(move |dbs: Controller<Database>| {
        let dbs = dbs.fetches::<Secret>().manages_kind::<Secret>();
        let dbs = dbs.manages_kind::<ConfigMap>().manages_kind::<StatefulSet>();
        dbs.rollout(Rollout::new(release).max_parents(1).repair_timeout(REPAIR_TIMEOUT))
            .reconcile(move |db, cx| reconcile(&db, &cx, release, share))
            .finalizer("example.com/backups", |_, _| Ok(End::complete()))
    })
}
