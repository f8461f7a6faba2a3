//! Finds the deletions that kube-controller-manager has yet to carry out or to finish.

use super::snapshot::{Entry, NAMESPACES, PODS, Snapshot, has_condition, has_finalizer, is_terminating};
use super::workloads::JOB_FINALIZER;
use crate::error::Error;
use crate::objects::{items, path, text};
use crate::real::Real;
use informer_core::{Key, Resource};
use serde_json::Value;

/// Describes one such deletion. An object that only a finalizer of another controller holds is not one.
pub(super) fn due(real: &Real, snapshot: &Snapshot) -> Result<Option<String>, Error> {
    for entry in snapshot.entries() {
        if is_terminating(&entry.object) {
            if can_finish(snapshot, entry) {
                return Ok(Some(format!("kube-controller-manager has not finished deleting {entry}")));
            }
            continue;
        }
        for owner in items(&entry.object, "/metadata/ownerReferences") {
            if !snapshot.contains(text(owner, "/uid")) && is_gone(real, owner, &entry.object)? {
                return Ok(Some(format!("kube-controller-manager has not collected {entry}, whose owner is gone")));
            }
        }
    }
    Ok(None)
}

/// False also for a reference that the garbage collector cannot resolve, because it then leaves the dependent alone.
fn is_gone(real: &Real, owner: &Value, dependent: &Value) -> Result<bool, Error> {
    let is_kind = |it: &Resource| it.kind == text(owner, "/kind") && it.is_api_version(text(owner, "/apiVersion"));
    let Some(resource) = real.find_resource(&is_kind)? else { return Ok(false) };
    let namespace = if resource.namespaced { text(dependent, "/metadata/namespace") } else { "" };
    if resource.namespaced && namespace.is_empty() {
        return Ok(false);
    }
    let found = real.gateway.get(&path(&resource, &Key::new(namespace, text(owner, "/name"))))?;
    Ok(found.is_none_or(|found| found["metadata"]["uid"] != owner["uid"]))
}

/// True if the controller manager can take a step in the deletion of a terminating object.
fn can_finish(snapshot: &Snapshot, entry: &Entry) -> bool {
    let object = &entry.object;
    has_finalizer(object, "orphan")
        || (has_finalizer(object, "foregroundDeletion") && !is_blocked_by_dependents(snapshot, object))
        || (has_finalizer(object, "kubernetes.io/pvc-protection") && !is_claim_in_use(snapshot, object))
        || (has_finalizer(object, "kubernetes.io/pv-protection") && object["status"]["phase"] != "Bound")
        || (has_finalizer(object, JOB_FINALIZER) && !has_owner(snapshot, object))
        || (entry.resource == NAMESPACES && !is_namespace_held(snapshot, object))
}

fn has_owner(snapshot: &Snapshot, object: &Value) -> bool {
    items(object, "/metadata/ownerReferences").iter().any(|owner| snapshot.contains(text(owner, "/uid")))
}

/// True if each dependent is being deleted, and the owner must wait for one of them.
fn is_blocked_by_dependents(snapshot: &Snapshot, owner: &Value) -> bool {
    let blocks = |dependent: &Entry| {
        let references = items(&dependent.object, "/metadata/ownerReferences");
        references.iter().any(|it| it["uid"] == owner["metadata"]["uid"] && it["blockOwnerDeletion"] == true)
    };
    snapshot.dependents(owner).all(|dependent| is_terminating(&dependent.object))
        && snapshot.dependents(owner).any(blocks)
}

/// Only a Pod on a node protects its claims.
fn is_claim_in_use(snapshot: &Snapshot, claim: &Value) -> bool {
    let metadata = &claim["metadata"];
    let is_owner =
        |pod: &Value| items(metadata, "/ownerReferences").iter().any(|it| it["uid"] == pod["metadata"]["uid"]);
    let mounts = |pod: &Value| {
        items(pod, "/spec/volumes").iter().any(|it| it["persistentVolumeClaim"]["claimName"] == metadata["name"])
    };
    snapshot.objects_of(&PODS).any(|pod| {
        pod["metadata"]["namespace"] == metadata["namespace"]
            && pod["spec"]["nodeName"].is_string()
            && (mounts(pod) || is_owner(pod))
    })
}

fn is_namespace_held(snapshot: &Snapshot, namespace: &Value) -> bool {
    let is_held = |entry: &Entry| {
        entry.object["metadata"]["namespace"] == namespace["metadata"]["name"] && is_terminating(&entry.object)
    };
    let is_emptied = !items(namespace, "/spec/finalizers").iter().any(|it| it == "kubernetes");
    is_emptied
        || has_condition(namespace, "NamespaceDeletionDiscoveryFailure")
        || (has_condition(namespace, "NamespaceContentRemaining") && snapshot.entries().any(is_held))
}
