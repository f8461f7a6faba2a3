//! The immutable fields of built-in kinds. A test changes them on a real server.
//!
//! A field that may only grow or shrink is not listed. Nor is any of a CustomResourceDefinition or a Node, because deleting one
//! also deletes its objects or Pods.

use crate::view::ClaimView;
use serde_json::Value;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) pointer: &'static str,
    /// Pointers into the field's value.
    pub(super) mutable_parts: &'static [&'static str],
    /// Where the server reports a change, if not at the field itself.
    pub(super) other_causes: &'static [&'static str],
    pub(super) condition: Condition,
}

/// When a field is immutable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Always,
    /// The object has `immutable: true`.
    Sealed,
    /// The claim has never had a volume.
    Unbound,
}

impl Condition {
    pub(super) fn holds_for(self, live: &Value) -> bool {
        match self {
            Condition::Always => true,
            Condition::Sealed => live["immutable"] == true,
            Condition::Unbound => {
                ClaimView(live).volume_name().is_none_or(str::is_empty) && ClaimView(live).phase() != "Bound"
            }
        }
    }
}

const fn field(pointer: &'static str) -> Row {
    Row { pointer, mutable_parts: &[], other_causes: &[], condition: Condition::Always }
}

impl Row {
    const fn except(self, mutable_parts: &'static [&'static str]) -> Row {
        Row { mutable_parts, ..self }
    }

    const fn reported_at(self, other_causes: &'static [&'static str]) -> Row {
        Row { other_causes, ..self }
    }

    const fn when(self, condition: Condition) -> Row {
        Row { condition, ..self }
    }
}

const SELECTOR: &[Row] = &[field("/spec/selector")];
const ROLE_REF: &[Row] = &[field("/roleRef")];
const SPEC: &[Row] = &[field("/spec")];

/// The group, the kind and its fields.
const TABLE: &[(&str, &str, &[Row])] = &[
    (
        "",
        "ConfigMap",
        &[
            field("/data").when(Condition::Sealed),
            field("/binaryData").when(Condition::Sealed),
            field("/immutable").when(Condition::Sealed),
        ],
    ),
    (
        "",
        "PersistentVolume",
        &[
            field("/spec")
                .except(&[
                    "/accessModes",
                    "/capacity",
                    "/claimRef",
                    "/mountOptions",
                    "/nodeAffinity",
                    "/persistentVolumeReclaimPolicy",
                    "/storageClassName",
                    "/volumeAttributesClassName",
                ])
                .reported_at(&["spec.persistentvolumesource", "volumeMode"]),
            field("/spec/nodeAffinity").reported_at(&["nodeAffinity"]),
        ],
    ),
    (
        "",
        "PersistentVolumeClaim",
        &[
            field("/spec").except(&["/resources/requests/storage", "/volumeAttributesClassName"]),
            field("/spec/resources/requests/storage").when(Condition::Unbound).reported_at(&["spec"]),
        ],
    ),
    (
        "",
        "Pod",
        &[
            field("/spec")
                .except(&["/containers/*/image", "/initContainers/*/image", "/activeDeadlineSeconds", "/tolerations"])
                .reported_at(&["spec.containers", "spec.initContainers"]),
            field("/spec/tolerations"),
        ],
    ),
    ("", "ResourceQuota", &[field("/spec/scopes")]),
    (
        "",
        "Secret",
        &[field("/type"), field("/data").when(Condition::Sealed), field("/immutable").when(Condition::Sealed)],
    ),
    (
        "",
        "Service",
        &[
            field("/spec/clusterIP").reported_at(&["spec.clusterIPs"]),
            field("/spec/clusterIPs"),
            field("/spec/ipFamilies"),
            field("/spec/healthCheckNodePort"),
            field("/spec/loadBalancerClass"),
        ],
    ),
    ("apps", "ControllerRevision", &[field("/data")]),
    ("apps", "DaemonSet", SELECTOR),
    ("apps", "Deployment", SELECTOR),
    ("apps", "ReplicaSet", SELECTOR),
    (
        "apps",
        "StatefulSet",
        &[
            field("/spec/selector").reported_at(&["spec"]),
            field("/spec/serviceName").reported_at(&["spec"]),
            field("/spec/podManagementPolicy").reported_at(&["spec"]),
            field("/spec/volumeClaimTemplates").reported_at(&["spec"]),
        ],
    ),
    (
        "batch",
        "Job",
        &[
            field("/spec/template").reported_at(&["spec.template.spec"]),
            field("/spec/selector"),
            field("/spec/completions"),
            field("/spec/completionMode"),
            field("/spec/podFailurePolicy"),
            field("/spec/successPolicy"),
            field("/spec/backoffLimitPerIndex"),
            field("/spec/managedBy"),
        ],
    ),
    ("discovery.k8s.io", "EndpointSlice", &[field("/addressType")]),
    ("networking.k8s.io", "IngressClass", &[field("/spec/controller")]),
    ("networking.k8s.io", "IPAddress", &[field("/spec/parentRef")]),
    ("node.k8s.io", "RuntimeClass", &[field("/handler")]),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding", ROLE_REF),
    ("rbac.authorization.k8s.io", "RoleBinding", ROLE_REF),
    ("resource.k8s.io", "ResourceClaim", SPEC),
    ("resource.k8s.io", "ResourceClaimTemplate", SPEC),
    ("scheduling.k8s.io", "PriorityClass", &[field("/value"), field("/preemptionPolicy")]),
    (
        "storage.k8s.io",
        "CSIDriver",
        &[field("/spec/attachRequired").reported_at(&["spec.attachedRequired"]), field("/spec/volumeLifecycleModes")],
    ),
    ("storage.k8s.io", "CSIStorageCapacity", &[field("/nodeTopology"), field("/storageClassName")]),
    (
        "storage.k8s.io",
        "StorageClass",
        &[field("/provisioner"), field("/parameters"), field("/reclaimPolicy"), field("/volumeBindingMode")],
    ),
    ("storage.k8s.io", "VolumeAttachment", SPEC),
    ("storage.k8s.io", "VolumeAttributesClass", &[field("/driverName"), field("/parameters")]),
];

pub(super) fn rows(group: &str, kind: &str) -> impl Iterator<Item = &'static Row> + use<> {
    let entry = TABLE.iter().find(|(its_group, its_kind, _)| *its_group == group && *its_kind == kind);
    entry.into_iter().flat_map(|(_, _, rows)| *rows)
}

/// The kind and pointer of every field, so that a test can check that it covers them.
pub fn built_in_immutable_fields() -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLE.iter().flat_map(|(_, kind, rows)| rows.iter().map(move |row| (*kind, row.pointer)))
}
