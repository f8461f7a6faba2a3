//! Children and status on a real server. The controller applies whatever its parent's spec lists.

mod immutable_table;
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

/// A scene watches these only on request.
const FURTHER_KINDS: [Resource; 21] = [
    Resource::namespaced("", "v1", "resourcequotas", "ResourceQuota"),
    Resource::cluster("", "v1", "persistentvolumes", "PersistentVolume"),
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition"),
    Resource::namespaced("apps", "v1", "controllerrevisions", "ControllerRevision"),
    Resource::namespaced("apps", "v1", "daemonsets", "DaemonSet"),
    Resource::namespaced("apps", "v1", "replicasets", "ReplicaSet"),
    Resource::namespaced("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
    Resource::cluster("networking.k8s.io", "v1", "ingressclasses", "IngressClass"),
    Resource::cluster("networking.k8s.io", "v1", "ipaddresses", "IPAddress"),
    Resource::cluster("node.k8s.io", "v1", "runtimeclasses", "RuntimeClass"),
    Resource::cluster("rbac.authorization.k8s.io", "v1", "clusterrolebindings", "ClusterRoleBinding"),
    Resource::namespaced("resource.k8s.io", "v1", "resourceclaims", "ResourceClaim"),
    Resource::namespaced("resource.k8s.io", "v1", "resourceclaimtemplates", "ResourceClaimTemplate"),
    Resource::cluster("scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass"),
    Resource::cluster("storage.k8s.io", "v1", "csidrivers", "CSIDriver"),
    Resource::namespaced("storage.k8s.io", "v1", "csistoragecapacities", "CSIStorageCapacity"),
    Resource::cluster("storage.k8s.io", "v1", "storageclasses", "StorageClass"),
    Resource::cluster("storage.k8s.io", "v1", "volumeattachments", "VolumeAttachment"),
    Resource::cluster("storage.k8s.io", "v1", "volumeattributesclasses", "VolumeAttributesClass"),
    // It has CEL rules.
    Resource::namespaced("children.test", "v1", "volumes", "Volume"),
    // Its CRD changes in tests.
    Resource::namespaced("children.test", "v2", "widgets", "Widget"),
];

fn resource(kind: &str) -> Resource {
    KINDS.into_iter().chain(FURTHER_KINDS).find(|resource| resource.kind == kind).unwrap()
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
    let spec = if kind == "Volume" { volume_schema() } else { any };
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}});
    let scope = if resource(kind).namespaced { "Namespaced" } else { "Cluster" };
    let metadata = json!({"name": format!("{plural}.children.test")});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": metadata, "spec": {
        "group": "children.test", "scope": scope, "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema}],
    }})
}

fn volume_schema() -> Value {
    let rule = |rule: &str, message: &str| json!([{"rule": rule, "message": message}]);
    let text = json!({"type": "string"});
    json!({
        "type": "object",
        "x-kubernetes-validations": rule("!has(oldSelf.size) || !has(self.size) || self.size >= oldSelf.size", "may only grow"),
        "properties": {
            "class": {"type": "string", "x-kubernetes-validations": rule("self == oldSelf", "is immutable")},
            "size": {"type": "integer"},
            "zone": text,
            "tags": {"type": "object", "additionalProperties": text, "x-kubernetes-validations": rule("size(self) <= 2", "too many")},
            "hosts": {
                "type": "array", "items": text, "x-kubernetes-list-type": "set",
                "x-kubernetes-validations": rule("size(self) <= 2", "too many"),
            },
            "source": {
                "type": "object", "properties": {"url": text, "path": text},
                "x-kubernetes-validations": rule("!has(self.url) || !has(self.path)", "exclude each other"),
            },
        },
    })
}

fn map(name: &str, value: &str, option: &str) -> Value {
    object("ConfigMap", name, json!({"data": {"v": value}, "option": option}))
}

#[track_caller]
fn assert_refused(result: Result<String, String>, kind: ErrorKind, cause: &str) {
    let prefix = format!("{kind:?}: ");
    assert!(result.as_ref().is_err_and(|error| error.starts_with(&prefix) && error.contains(cause)), "{result:?}");
}
