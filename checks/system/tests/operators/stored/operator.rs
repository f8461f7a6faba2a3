//! The operator that has written the fixtures. Do not change what it applies.

use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
pub(crate) struct Site {
    metadata: Metadata,
    status: Option<ParentStatus<Fields>>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Fields {
    address: String,
}

impl_object!(Site, Resource::namespaced("example.com", "v1", "sites", "Site"));

fn definition() -> Value {
    let status = json!({"type": "object", "properties": {"address": {"type": "string"}}});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"status": status}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "sites.example.com"},
        "spec": {
            "group": "example.com",
            "names": {"plural": "sites", "kind": "Site"},
            "scope": "Namespaced",
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn reconcile(site: &Obj<Site>, cx: &Context<Site>, release: &str) -> Result<End, ReconcileError> {
    let name = site.key().name();
    let child = |api_version: &str, kind: &str, member: &str, value: Value| {
        Child::new(json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, member: value}))
    };
    cx.apply_child(site, child("v1", "Secret", "stringData", json!({"password": "example"})).create_only())?;
    cx.apply_child(site, child("v1", "ConfigMap", "data", json!({"greeting": "hello"})).outlive_parent())?;
    cx.apply_child(site, child("v1", "Service", "spec", json!({"clusterIP": "None"})))?;

    let labels = json!({"site": name});
    let containers = json!([{"name": "web", "image": format!("web:{release}")}]);
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": containers}});
    let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "template": template});
    cx.apply_child(site, child("apps/v1", "Deployment", "spec", spec).recreate())?;

    cx.report(site, |fields: &mut Fields| fields.address = format!("{name}.default.svc"))?;
    Ok(End::complete())
}

pub(crate) fn operator(release: &'static str) -> Operator {
    Operator::new("site-operator", release).crd(definition()).controller(move |sites: Controller<Site>| {
        let sites = sites.manages_kind::<Secret>().manages_kind::<ConfigMap>();
        let sites = sites.manages_kind::<Service>().manages_kind::<Deployment>();
        sites.rollout(Rollout::new(release)).reconcile(move |site, cx| reconcile(&site, &cx, release))
    })
}
