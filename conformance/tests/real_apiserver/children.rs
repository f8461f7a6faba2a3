//! Children and status on a real server. The controller applies whatever its parent's spec lists.

mod live;
mod oracle;
mod rules;
mod scene;

use informer_blocking::ErrorKind;
use informer_blocking::prelude::*;
use scene::{Cache, Scene};
use serde_json::{Value, json};

const KINDS: [Resource; 15] = [
    Resource::namespaced("apps", "v1", "deployments", "Deployment"),
    Resource::namespaced("", "v1", "services", "Service"),
    Resource::namespaced("", "v1", "secrets", "Secret"),
    Resource::namespaced("", "v1", "configmaps", "ConfigMap"),
    Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
    Resource::namespaced("", "v1", "pods", "Pod"),
    Resource::namespaced("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim"),
    Resource::namespaced("batch", "v1", "jobs", "Job"),
    Resource::namespaced("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget"),
    Resource::namespaced("rbac.authorization.k8s.io", "v1", "roles", "Role"),
    Resource::namespaced("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding"),
    Resource::cluster("rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole"),
    // Custom resources without a schema for the spec. The first two are named after the list type of their conditions.
    Resource::namespaced("children.test", "v1", "atomics", "Atomic"),
    Resource::namespaced("children.test", "v1", "maps", "Map"),
    Resource::cluster("children.test", "v1", "globals", "Global"),
];

fn resource(kind: &str) -> Resource {
    KINDS.into_iter().find(|resource| resource.kind == kind).unwrap()
}

fn object(kind: &str, name: &str, mut fields: Value) -> Value {
    (fields["apiVersion"], fields["kind"], fields["metadata"]["name"]) =
        (resource(kind).api_version().into(), kind.into(), name.into());
    fields
}

fn workload(label: &str, pod: Value) -> Value {
    json!({"spec": {"selector": {"matchLabels": {"app": label}}, "template": {"metadata": {"labels": {"app": label}}, "spec": pod}}})
}

fn definition(kind: &str) -> Value {
    let plural = resource(kind).plural;
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let mut condition = any.clone();
    let mut status = any.clone();
    (condition["required"], condition["properties"]) = (json!(["type"]), json!({"type": {"type": "string"}}));
    status["properties"]["conditions"] = json!({
        "type": "array", "items": condition,
        "x-kubernetes-list-type": if kind == "Map" { "map" } else { "atomic" }, "x-kubernetes-list-map-keys": (kind == "Map").then_some(["type"]),
    });
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": any, "status": status}}});
    let scope = if resource(kind).namespaced { "Namespaced" } else { "Cluster" };
    let metadata = json!({"name": format!("{plural}.children.test")});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": metadata, "spec": {
        "group": "children.test", "scope": scope, "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema}],
    }})
}

fn map(name: &str, value: &str, option: &str) -> Value {
    object("ConfigMap", name, json!({"data": {"v": value}, "option": option}))
}

#[track_caller]
fn assert_refused(result: Result<String, String>, kind: ErrorKind, cause: &str) {
    let prefix = format!("{kind:?}: ");
    assert!(result.as_ref().is_err_and(|error| error.starts_with(&prefix) && error.contains(cause)), "{result:?}");
}
