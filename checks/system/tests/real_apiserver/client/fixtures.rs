//! A custom resource without a status subresource, and other data for the client tests.

use crate::harness::{Cluster, eventually};
use crate::sync::DEFINITIONS;
use informer_core::{LossyObjectMeta, Metadata, Object, Resource, impl_object};
use informer_runtime::Error;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Gauge {
    pub(super) metadata: Metadata,
    spec: Spec,
}

#[derive(Debug, Serialize, Deserialize)]
struct Spec {
    single: Vec<f32>,
    double: Vec<f64>,
}

impl Object for Gauge {
    type Meta = Metadata;

    fn resource() -> Resource {
        Resource::namespaced("client.example.com", "v1", "gauges", "Gauge")
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// Some of the fields of a Deployment.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialDeployment {
    pub(super) metadata: LossyObjectMeta,
    pub(super) spec: PartialSpec,
    pub(super) status: PartialStatus,
}
impl_object!(PartialDeployment, Resource::namespaced("apps", "v1", "deployments", "Deployment"), LossyObjectMeta);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct PartialSpec {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) min_ready_seconds: Option<u32>,
    pub(super) template: PartialTemplate,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialTemplate {
    pub(super) spec: PartialPodSpec,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialPodSpec {
    pub(super) containers: Vec<PartialContainer>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialContainer {
    pub(super) name: String,
    pub(super) image: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialStatus {
    pub(super) replicas: u32,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PartialScale {
    metadata: LossyObjectMeta,
    pub(super) spec: BTreeMap<String, u32>,
}

/// Has every field of its CRD, and skips those that the server sets by default.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Route {
    metadata: k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta,
    pub(super) spec: RouteSpec,
}
impl_object!(
    Route,
    Resource::namespaced("client.example.com", "v1", "routes", "Route"),
    k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta
);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RouteSpec {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) note: Option<String>,
    pub(super) rules: Vec<Rule>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Rule {
    pub(super) host: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) weight: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    optional: bool,
}

pub(super) fn define_gauges(cluster: &Cluster) {
    define(cluster, &Gauge::resource(), &json!({"x-kubernetes-preserve-unknown-fields": true}));
}

pub(super) fn define_routes(cluster: &Cluster) {
    let rule = json!({"type": "object", "properties": {
        "host": {"type": "string"},
        "weight": {"type": "integer", "default": 1},
        "optional": {"type": "boolean", "default": false},
    }});
    let properties = json!({"note": {"type": "string"}, "rules": {"type": "array", "items": rule}});
    define(cluster, &Route::resource(), &json!({"type": "object", "properties": properties}));
}

fn define(cluster: &Cluster, resource: &Resource, spec: &Value) {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}});
    let definition = json!({"metadata": {"name": format!("{}.client.example.com", resource.plural)}, "spec": {
        "group": "client.example.com", "scope": "Namespaced", "names": {"plural": resource.plural, "kind": resource.kind},
        "versions": [{"name": "v1", "served": true, "storage": true, "deprecated": true, "schema": schema}],
    }});
    let response = cluster.admin().ask("POST", DEFINITIONS, &definition.to_string());
    assert!(matches!(response.status, 201 | 409), "{}", response.body);
    eventually("the resource is served", || {
        let response = cluster.admin().ask("GET", &resource.path(None), "");
        if response.status == 200 { Ok(()) } else { Err(response.body) }
    });
}

pub(super) fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

pub(super) fn pod(container: &str) -> Value {
    json!({"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": container, "image": "i"}]}})
}

#[track_caller]
pub(super) fn status_code(error: Error) -> u16 {
    let Error::Api(refused) = error else { panic!("{error}") };
    refused.status.code
}
