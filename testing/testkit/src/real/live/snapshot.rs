//! [`Snapshot`]: the objects on which kube-controller-manager may act, read one resource after the other.

use super::DEFINITIONS;
use crate::error::Error;
use crate::objects::{Refusal, items, key_of, text};
use crate::real::gateway::METADATA_LIST;
use crate::real::{Real, poll};
use informer_core::Resource;
use informer_sim::HttpRequest;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub(super) const NAMESPACES: Resource = Resource::cluster("", "v1", "namespaces", "Namespace");
pub(super) const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// Always read, with spec and status. Of other resources, only the metadata is read.
const READ_IN_FULL: [Resource; 9] = [
    NAMESPACES,
    Resource::namespaced("apps", "v1", "deployments", "Deployment"),
    Resource::namespaced("apps", "v1", "replicasets", "ReplicaSet"),
    Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
    Resource::namespaced("apps", "v1", "daemonsets", "DaemonSet"),
    Resource::namespaced("batch", "v1", "jobs", "Job"),
    PODS,
    Resource::namespaced("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim"),
    Resource::cluster("", "v1", "persistentvolumes", "PersistentVolume"),
];

/// Always read, because they change without a request through the gateway.
const READ_AS_METADATA: [Resource; 3] = [
    DEFINITIONS,
    Resource::namespaced("apps", "v1", "controllerrevisions", "ControllerRevision"),
    Resource::namespaced("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice"),
];

/// Resource versions by uid.
pub(crate) type Versions = BTreeMap<String, String>;

pub(super) struct Snapshot {
    /// The server's revision before the first list.
    revision: String,
    /// The resources that were read, as `plural.group`.
    resources: BTreeSet<String>,
    /// By uid.
    entries: BTreeMap<String, Entry>,
    /// The uids of each owner's dependents.
    dependents: BTreeMap<String, Vec<String>>,
}

pub(super) struct Entry {
    pub(super) resource: Resource,
    pub(super) object: Value,
}

impl Snapshot {
    /// Returns `previous` if nothing was written since it was taken.
    pub(super) fn take(real: &Real, previous: Option<Arc<Snapshot>>) -> Result<Arc<Snapshot>, Error> {
        let namespaces = list(real, &NAMESPACES, METADATA_LIST)?;
        let revision = text(&namespaces, "/metadata/resourceVersion").to_string();
        if let Some(previous) = previous.filter(|previous| previous.revision == revision) {
            return Ok(previous);
        }
        let mut snapshot =
            Snapshot { revision, resources: BTreeSet::new(), entries: BTreeMap::new(), dependents: BTreeMap::new() };
        for resource in &READ_IN_FULL {
            snapshot.read(real, resource, "application/json")?;
        }
        for resource in READ_AS_METADATA.iter().chain(&real.gateway.written()) {
            snapshot.read(real, resource, METADATA_LIST)?;
        }
        // Any object can hold such a deletion, also one that kubectl has written.
        if snapshot.entries().any(Entry::waits_for_others) {
            for resource in real.discover_all()?.iter().filter(|resource| resource.namespaced) {
                snapshot.read(real, resource, METADATA_LIST)?;
            }
        }
        Ok(Arc::new(snapshot))
    }

    fn read(&mut self, real: &Real, resource: &Resource, accept: &str) -> Result<(), Error> {
        // Events have no owners, and there can be many.
        if resource.plural == "events" || self.resources.contains(&resource.to_string()) {
            return Ok(());
        }
        let Value::Array(objects) = list(real, resource, accept)?["items"].take() else { return Ok(()) };
        self.resources.insert(resource.to_string());
        for object in objects {
            let uid = text(&object, "/metadata/uid").to_string();
            for owner in items(&object, "/metadata/ownerReferences") {
                self.dependents.entry(text(owner, "/uid").into()).or_default().push(uid.clone());
            }
            self.entries.insert(uid, Entry { resource: resource.clone(), object });
        }
        Ok(())
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    pub(super) fn objects_of(&self, resource: &Resource) -> impl Iterator<Item = &Value> {
        self.entries().filter(move |entry| entry.resource == *resource).map(|entry| &entry.object)
    }

    pub(super) fn contains(&self, uid: &str) -> bool {
        self.entries.contains_key(uid)
    }

    pub(super) fn dependents(&self, owner: &Value) -> impl Iterator<Item = &Entry> {
        let uids = self.dependents.get(text(owner, "/metadata/uid"));
        uids.into_iter().flatten().map(|uid| &self.entries[uid])
    }

    /// Leaves out Leases, which are renewed in the background.
    pub(super) fn versions(&self) -> Versions {
        let entries = self.entries.iter().filter(|(_, entry)| !informer_sim::is_background(&entry.resource));
        entries.map(|(uid, entry)| (uid.clone(), text(&entry.object, "/metadata/resourceVersion").into())).collect()
    }
}

impl Entry {
    /// True if it is being deleted, and stays until its dependents or its contents are gone.
    fn waits_for_others(&self) -> bool {
        is_terminating(&self.object)
            && (self.resource == NAMESPACES || has_finalizer(&self.object, "foregroundDeletion"))
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.resource, key_of(&self.object))
    }
}

pub(super) fn is_terminating(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub(super) fn has_finalizer(object: &Value, name: &str) -> bool {
    items(object, "/metadata/finalizers").iter().any(|it| it == name)
}

pub(super) fn has_condition(object: &Value, kind: &str) -> bool {
    items(object, "/status/conditions").iter().any(|it| it["type"] == kind && it["status"] == "True")
}

/// Null if the resource is gone or cannot be listed.
fn list(real: &Real, resource: &Resource, accept: &str) -> Result<Value, Error> {
    // With a limit, the server reads etcd if the resource's watch cache is not ready, instead of responding with 429.
    let path = format!("{}?limit={}", resource.path(None), i32::MAX);
    poll(&format!("{resource} can be listed"), || {
        match real.gateway.call(HttpRequest::get(&path).header("accept", accept)) {
            Ok(list) => Ok(Some(list)),
            Err(Refusal { code: 404 | 405, .. }) => Ok(Some(Value::Null)),
            // A conversion webhook or an aggregated server is down, so the garbage collector cannot read it either.
            Err(Refusal { code: 500 | 503, .. }) if resource.group.contains('.') => Ok(Some(Value::Null)),
            // The resource's watch cache lags.
            Err(Refusal { code: 429 | 504, .. }) => Ok(None),
            Err(refusal) => Err(Error::setup(&path, refusal.message)),
        }
    })
}
