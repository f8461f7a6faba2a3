//! The parent kind `App`, and builders of children. Most programs share one type, so generic code compiles once.

use informer_tokio::prelude::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::LazyLock;

pub(crate) static GROUP: LazyLock<String> = LazyLock::new(|| format!("{}.example.com", setting("SITE")));

#[derive(Deserialize, Serialize)]
pub(crate) struct App {
    pub(crate) metadata: Metadata,
    pub(crate) spec: Spec,
    pub(crate) status: Option<ParentStatus<Fields>>,
}

impl_object!(App, apps());

/// Each program reads some of these fields.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Spec {
    pub(crate) image: String,
    pub(crate) partition: u32,
    pub(crate) paused: bool,
    pub(crate) secret: Option<String>,
    pub(crate) namespaces: Vec<String>,
    pub(crate) passwords: Vec<String>,
    pub(crate) tokens: Vec<String>,
    pub(crate) shared: Value,
    features: Vec<String>,
}

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct Fields {
    pub(crate) summary: Option<String>,
    pub(crate) offset: Option<u64>,
}

impl App {
    pub(crate) fn wants(&self, feature: &str) -> bool {
        self.spec.features.iter().any(|wanted| wanted == feature)
    }
}

pub(crate) fn setting(name: &str) -> String {
    std::env::var(name).expect(name)
}

pub(crate) fn apps() -> Resource {
    match &*setting("SCOPE") {
        "Cluster" => Resource::cluster(&GROUP, "v1", "apps", "App"),
        _ => Resource::namespaced(&GROUP, "v1", "apps", "App"),
    }
}

/// Another project's kind, like a ServiceMonitor.
#[derive(Deserialize, Serialize)]
pub(crate) struct Monitor {
    metadata: Metadata,
}

impl_object!(Monitor, Resource::namespaced(&GROUP, "v1", "monitors", "Monitor"));

pub(crate) fn monitors() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Monitor::resource()).optional()
}

pub(crate) fn crd() -> Value {
    let properties = json!({"summary": {"type": "string"}, "offset": {"type": "integer"}});
    crd_with_status(json!({"type": "object", "properties": properties}))
}

pub(crate) fn crd_with_status(status: Value) -> Value {
    let spec = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let schema = json!({"type": "object", "properties": {"spec": spec, "status": status}});
    let spec = json!({
        "group": *GROUP, "scope": setting("SCOPE"), "names": {"kind": "App", "plural": "apps"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
    });
    object("apiextensions.k8s.io/v1", "CustomResourceDefinition", &format!("apps.{}", *GROUP), spec)
}

pub(crate) fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

pub(crate) fn config_map(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": value}})
}

pub(crate) fn service(name: &str, selector: &Value) -> Value {
    object("v1", "Service", name, json!({"clusterIP": "None", "selector": selector, "ports": [{"port": 80}]}))
}

pub(crate) fn monitor(name: &str, selector: &Value) -> Value {
    object(&format!("{}/v1", *GROUP), "Monitor", name, json!({"selector": {"matchLabels": selector}}))
}

pub(crate) fn workload(kind: &str, name: &str, labels: &Value, container: &Value) -> Value {
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    object("apps/v1", kind, name, json!({"replicas": 1, "selector": {"matchLabels": labels}, "template": template}))
}

pub(crate) fn claim_templates(labels: &Value) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    json!([{"metadata": {"name": "data", "labels": labels}, "spec": spec}])
}
