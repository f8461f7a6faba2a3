//! The operator that has written `fdaed3fb.json`. Do not change what it applies.

use informer_blocking::LeaderElection;
use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
struct Tenant {
    metadata: Metadata,
    spec: Spec,
    status: Option<ParentStatus>,
}

#[derive(Deserialize, Serialize)]
struct Spec {
    class: String,
    valid: bool,
}

impl_object!(Tenant, Resource::namespaced("example.com", "v1", "tenants", "Tenant"));

fn definition() -> Value {
    let spec = json!({"type": "object", "properties": {"class": {"type": "string"}, "valid": {"type": "boolean"}}});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "tenants.example.com"},
        "spec": {
            "group": "example.com",
            "names": {"plural": "tenants", "kind": "Tenant"},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn database(name: &str) -> Value {
    let labels = json!({"tenant": name});
    let containers = json!([{"name": "db", "image": "db:1", "envFrom": [{"secretRef": {"name": name}}]}]);
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let spec = json!({
        "replicas": 0,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": containers}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    });
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec})
}

fn reconcile(tenant: Obj<Tenant>, cx: Context<Tenant>) -> Result<End, ReconcileError> {
    if !tenant.spec.valid {
        return Err(ReconcileError::give_up("the spec is not valid"));
    }
    let name = tenant.key().name();
    let data = json!({"password": "example"});
    let password = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
    cx.apply_child(&tenant, Child::new(password).create_only().outlive_parent())?;
    cx.apply_child(&tenant, database(name))?;
    let metadata = json!({"name": name, "namespace": "elsewhere"});
    cx.apply_child(&tenant, json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}))?;
    Ok(End::complete())
}

/// The installation for `class`, which is also the name of its Lease.
pub(crate) fn operator(class: &'static str) -> Operator {
    let operator = Operator::new("tenant-operator", "1").crd(definition());
    let operator = operator.options(move |options| options.leader_election(LeaderElection::new(class)));
    operator.controller(move |tenants: Controller<Tenant>| {
        let tenants = tenants.only(move |tenant| tenant.spec.class == class);
        let tenants = tenants.manages_kind::<Secret>().manages_kind::<StatefulSet>();
        let reconciler = tenants.manages_kind_elsewhere::<ConfigMap>().reconcile(reconcile);
        reconciler.finalizer("example.com/tenant", |_, _| Ok(End::complete()))
    })
}
