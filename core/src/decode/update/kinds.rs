//! What the server does with an update, depending on the kind and the subresource.

use super::remove_at;
use crate::object::Resource;
use serde_json::Value;

/// The groups whose kinds accept an update without a version. Custom kinds, Leases and a few others require one.
const GROUPS_WITHOUT_VERSION: [&str; 12] = [
    "",
    "apps",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "discovery.k8s.io",
    "events.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "scheduling.k8s.io",
];

/// The kinds of `storage.k8s.io` that accept one.
const STORAGE_WITHOUT_VERSION: [&str; 2] = ["storageclasses", "volumeattributesclasses"];

/// Where the built-in kinds have a Pod's spec.
const POD_SPECS: [&str; 4] = ["/spec", "/spec/template/spec", "/spec/jobTemplate/spec/template/spec", "/template/spec"];

/// True if the server accepts an update without a version.
pub(super) fn allows_no_version(resource: &Resource, subresource: &str) -> bool {
    let is_storage_class = resource.group == "storage.k8s.io" && STORAGE_WITHOUT_VERSION.contains(&&*resource.plural);
    subresource == "scale" || is_storage_class || GROUPS_WITHOUT_VERSION.contains(&&*resource.group)
}

/// The top-level members that the server is known to ignore in an update of `stored`.
pub(super) fn ignored_members(resource: &Resource, subresource: &str, stored: &Value) -> &'static [&'static str] {
    let is_built_in = !resource.group.contains('.') || GROUPS_WITHOUT_VERSION.contains(&&*resource.group);
    let mut managers = stored["metadata"]["managedFields"].as_array().into_iter().flatten();
    let has_status_subresource = is_built_in || managers.any(|entry| entry["subresource"] == "status");
    match subresource {
        // An update of a built-in kind's status can change its labels and annotations.
        "status" if may_be_built_in(&resource.group) => &["spec"],
        "status" => &["spec", "metadata"],
        "" if has_status_subresource => &["status"],
        _ => &[],
    }
}

/// False only for the group of a custom kind, such as `example.com` or `gateway.networking.k8s.io`.
fn may_be_built_in(group: &str) -> bool {
    let name = group.strip_suffix(".k8s.io").unwrap_or(group);
    !name.contains('.') || name.ends_with(".apiserver") || name.ends_with(".authorization")
}

/// Removes a Pod's `serviceAccount` if the program has cleared its `serviceAccountName`, which the server would restore
/// from that older name.
pub(super) fn clear_service_account_alias(resource: &Resource, stored: &Value, merged: &mut Value) {
    if !matches!(&*resource.group, "" | "apps" | "batch") {
        return;
    }
    let has_name = |spec: &Value| spec["serviceAccountName"].as_str().is_some_and(|name| !name.is_empty());
    for pointer in POD_SPECS {
        let Some((before, after)) = stored.pointer(pointer).zip(merged.pointer(pointer)) else { continue };
        if has_name(before) && !has_name(after) && before["serviceAccount"] == after["serviceAccount"] {
            remove_at(merged, pointer, "serviceAccount");
        }
    }
}
