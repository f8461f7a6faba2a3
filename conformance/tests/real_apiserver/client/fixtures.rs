//! A custom resource without a status subresource, and other data for the client tests.

use crate::harness::{Cluster, eventually};
use crate::sync::DEFINITIONS;
use informer_core::{Metadata, Object, Resource};
use informer_runtime::Error;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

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

pub(super) fn define_gauges(cluster: &Cluster) {
    let properties = json!({"spec": {"x-kubernetes-preserve-unknown-fields": true}});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    let definition = json!({"metadata": {"name": "gauges.client.example.com"}, "spec": {
        "group": "client.example.com", "scope": "Namespaced", "names": {"plural": "gauges", "kind": "Gauge"},
        "versions": [{"name": "v1", "served": true, "storage": true, "deprecated": true, "schema": schema}],
    }});
    let response = cluster.admin().ask("POST", DEFINITIONS, &definition.to_string());
    assert!(matches!(response.status, 201 | 409), "{}", response.body);
    eventually("gauges are served", || {
        let response = cluster.admin().ask("GET", &Gauge::resource().path(None), "");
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
