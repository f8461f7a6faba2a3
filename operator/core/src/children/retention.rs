//! [`Retention`]: why a child that a complete reconcile has not applied may have to stay.

use super::is_built_in_group;
use super::marker::{CREATE_ONLY_HASH, content_hash};
use crate::json::{items, members, text};
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

/// The members of a Pod's spec that refer to a Secret.
const SECRET_HOLDERS: &[&str] =
    &["secret", "secretRef", "secretKeyRef", "imagePullSecrets", "nodePublishSecretRef", "azureFile"];

/// How careful pruning is with a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retention {
    /// It is pruned at once.
    None,
    /// Pods read it, so it stays until the workloads are ready, and while one of them [requires](requires) it.
    WhileInUse,
    /// Deleting it can delete data, so it stays unless the controller allows its kind.
    HoldsData,
}

impl Retention {
    pub(crate) fn of(resource: &Resource) -> Self {
        match (&*resource.group, &*resource.plural) {
            ("", "persistentvolumeclaims" | "persistentvolumes" | "namespaces")
            | ("apps", "statefulsets")
            | ("apiextensions.k8s.io", "customresourcedefinitions") => Retention::HoldsData,
            ("", "configmaps" | "secrets" | "serviceaccounts") => Retention::WhileInUse,
            _ => Retention::None,
        }
    }

    /// The retention of one child. A create-only Secret or ConfigMap has contents that its reconciler cannot state again.
    pub(crate) fn of_child(resource: &Resource, child: &Value) -> Self {
        match Retention::of(resource) {
            Retention::WhileInUse
                if content_hash(child) == Some(CREATE_ONLY_HASH) && resource.plural != "serviceaccounts" =>
            {
                Retention::HoldsData
            }
            retention @ (Retention::None | Retention::WhileInUse | Retention::HoldsData) => retention,
        }
    }
}

/// True if a new object would not have the data of a lost one, and so would hide the loss.
pub(super) fn has_irreplaceable_data(resource: &Resource, is_create_only: bool) -> bool {
    match (&*resource.group, &*resource.plural) {
        ("", "persistentvolumeclaims") => true,
        ("", "secrets" | "configmaps") => is_create_only,
        _ => false,
    }
}

/// True for the kinds that run Pods. Any custom resource may.
pub(crate) fn is_workload(resource: &Resource) -> bool {
    match (&*resource.group, &*resource.plural) {
        ("apps", "deployments" | "statefulsets" | "daemonsets" | "replicasets")
        | ("batch", "jobs" | "cronjobs")
        | ("", "pods" | "replicationcontrollers") => true,
        (group, _) => !is_built_in_group(group),
    }
}

/// True if the Pods of `workload` cannot start without the ConfigMap, Secret or ServiceAccount of this name.
pub(crate) fn requires(workload: &Value, resource: &Resource, name: &str) -> bool {
    refers(&workload["spec"], holders(resource), &mut |reference| is_required(reference) && is_named(reference, name))
}

/// Like [`requires`], and an optional reference counts too.
pub(crate) fn mentions(workload: &Value, resource: &Resource, name: &str) -> bool {
    refers(&workload["spec"], holders(resource), &mut |reference| is_named(reference, name))
}

/// The names of the Secrets that `workload` [`mentions`].
pub(crate) fn mentioned_secrets(workload: &Value) -> Vec<String> {
    secret_names(workload, |_| true)
}

/// The names of the Secrets that `workload` [`requires`].
pub(crate) fn required_secrets(workload: &Value) -> Vec<String> {
    secret_names(workload, is_required)
}

fn secret_names(workload: &Value, counts: fn(&Value) -> bool) -> Vec<String> {
    let mut found = Vec::new();
    refers(&workload["spec"], SECRET_HOLDERS, &mut |reference| {
        if counts(reference) {
            found.extend(possible_names(reference).into_iter().filter_map(Value::as_str).map(String::from));
        }
        false
    });
    found
}

/// True if a string in the spec of a custom resource may refer to the ConfigMap, Secret or ServiceAccount `name`.
pub(crate) fn names_configuration(custom: &Value, name: &str) -> bool {
    names(custom, name, is_about_something_else)
}

/// True if any string in the spec of a cached custom resource is `name`. If it has no spec, the cache may have dropped it.
pub(crate) fn may_name(custom: &Value, name: &str) -> bool {
    custom["spec"].is_null() || names(custom, name, |_, _| false)
}

/// True if a string is `name` or ends in `/name`, outside the members for which `skips(holder, member)` is true. Some
/// kinds have their settings beside `spec`, so only the type, the metadata and the status are left out.
fn names(custom: &Value, name: &str, skips: fn(&Value, &str) -> bool) -> bool {
    fn has_name(value: &Value, name: &str, skips: fn(&Value, &str) -> bool) -> bool {
        text(value).rsplit('/').next() == Some(name)
            || items(value).iter().any(|item| has_name(item, name, skips))
            || members(value).any(|(member, inner)| !skips(value, member) && has_name(inner, name, skips))
    }
    let is_setting = |member: &str| !matches!(member, "apiVersion" | "kind" | "metadata" | "status");
    members(custom).any(|(member, value)| is_setting(member) && has_name(value, name, skips))
}

/// True for labels, and for the name in a reference to a Service or a workload. Those often have the parent's name, as
/// an unused Secret does. Any other `selector` may be one of a Secret's key.
fn is_about_something_else(holder: &Value, member: &str) -> bool {
    match member {
        "name" => matches!(text(&holder["kind"]), "Service" | "Deployment" | "StatefulSet" | "DaemonSet"),
        "labels" | "matchLabels" | "podLabels" => {
            holder[member].as_object().is_some_and(|labels| labels.values().all(Value::is_string))
        }
        "matchExpressions" => true,
        _ => false,
    }
}

/// The members of a Pod's spec that refer to an object of this kind.
fn holders(resource: &Resource) -> &'static [&'static str] {
    match &*resource.plural {
        "configmaps" => &["configMap", "configMapRef", "configMapKeyRef"],
        "secrets" => SECRET_HOLDERS,
        _ => &["serviceAccountName"],
    }
}

fn possible_names(reference: &Value) -> [&Value; 3] {
    [reference, &reference["name"], &reference["secretName"]]
}

fn is_required(reference: &Value) -> bool {
    reference["optional"] != true
}

fn is_named(reference: &Value, name: &str) -> bool {
    possible_names(reference).contains(&&name.into())
}

fn refers(value: &Value, holders: &[&str], counts: &mut dyn FnMut(&Value) -> bool) -> bool {
    items(value).iter().any(|item| refers(item, holders, counts))
        || members(value).any(|(member, value)| {
            let is_holder = holders.contains(&member.as_str());
            (is_holder && (counts(value) || items(value).iter().any(&mut *counts))) || refers(value, holders, counts)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn custom_resource_names_no_configuration_in_labels_or_references_to_other_kinds() {
        let expression = json!({"key": "app", "operator": "In", "values": ["web"]});
        for (spec, expected) in [
            (json!({"selector": {"matchLabels": {"app": "web"}, "matchExpressions": [expression]}}), false),
            (json!({"template": {"metadata": {"labels": {"app": "web"}}}}), false),
            (json!({"rules": [{"backendRefs": [{"kind": "Service", "name": "web"}]}]}), false),
            (json!({"targetRef": {"kind": "Deployment", "name": "web"}}), false),
            (json!({"certificateRefs": [{"kind": "Secret", "name": "web"}]}), true),
            (json!({"backend": {"kind": "Service", "name": "db", "login": "web"}}), true),
            (json!({"auth": {"kind": "Basic", "name": "web"}}), true),
            (json!({"selector": {"name": "web", "key": "password"}}), true),
            (json!({"labels": {"from": {"name": "web"}}}), true),
            (json!({"users": [{"login": "shop/web"}]}), true),
        ] {
            let custom = json!({"spec": spec});
            assert_eq!(names_configuration(&custom, "web"), expected, "{spec}");
            assert!(may_name(&custom, "web"), "{spec}");
        }
    }

    #[test]
    fn workload_requires_what_its_pods_refer_to_unless_that_is_optional() {
        let pod = json!({
            "serviceAccountName": "account",
            "imagePullSecrets": [{"name": "registry"}],
            "volumes": [
                {"csi": {"nodePublishSecretRef": {"name": "csi"}}},
                {"azureFile": {"secretName": "azure"}},
                {"rbd": {"secretRef": {"name": "ceph"}}},
                {"name": "volume", "secret": {"secretName": "tls"}},
                {"projected": {"sources": [{"configMap": {"name": "settings"}}]}},
                {"configMap": {"name": "extras", "optional": true}},
            ],
            "containers": [{"env": [{"valueFrom": {"secretKeyRef": {"name": "password", "key": "k"}}}]}],
        });
        let workload = json!({"spec": {"template": {"spec": pod}}});
        let required = |plural| {
            let resource = Resource::namespaced("", "v1", plural, "");
            let names =
                ["account", "volume", "tls", "settings", "extras", "password", "registry", "csi", "azure", "ceph"]
                    .into_iter();
            names.filter(|name| requires(&workload, &resource, name)).collect::<alloc::vec::Vec<_>>()
        };
        assert_eq!(required("secrets"), ["tls", "password", "registry", "csi", "azure", "ceph"]);
        let mut secrets = required_secrets(&workload);
        secrets.sort();
        assert_eq!(secrets, ["azure", "ceph", "csi", "password", "registry", "tls"]);
        assert_eq!(required("configmaps"), ["settings"]);
        assert_eq!(required("serviceaccounts"), ["account"]);
    }
}
