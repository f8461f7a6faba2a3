//! Finds deletions that would need kube-controller-manager, on a server that has none.

use super::Real;
use super::gateway::METADATA_LIST;
use crate::error::Error;
use crate::objects::{items, key_of, path, text};
use informer_core::Resource;
use serde_json::Value;
use std::collections::BTreeSet;

impl Real {
    /// Fails once for each object that waits for the garbage collector or the namespace controller.
    pub(crate) fn check_garbage(&self) -> Result<(), Error> {
        if self.controller_manager.is_some() {
            return Ok(());
        }
        // Taken before the lists, so that an owner that is missing from them is really gone.
        let deleted = self.gateway.record().deleted.clone();
        if deleted.values().all(|(_, metadata)| text(metadata, "/name").starts_with(super::rbac::MARKER)) {
            return Ok(());
        }
        let mut resources = self.gateway.written();
        // Events have no owners, and there can be many.
        resources.retain(|resource| resource.plural != "events");
        let mut objects = Vec::new();
        for resource in &resources {
            objects
                .extend(self.gateway.list(&resource.path(None), METADATA_LIST)?.into_iter().map(|it| (resource, it)));
        }
        let existing: BTreeSet<_> = objects.iter().map(|(_, object)| text(object, "/metadata/uid")).collect();
        let is_gone =
            |owner: &Value| deleted.contains_key(text(owner, "/uid")) && !existing.contains(text(owner, "/uid"));
        let mut stuck = Vec::new();
        for (resource, object) in &objects {
            let (owners, finalizers) =
                (items(object, "/metadata/ownerReferences"), items(object, "/metadata/finalizers"));
            let cause = if !object["metadata"]["deletionTimestamp"].is_string() {
                (!owners.is_empty() && owners.iter().all(is_gone)).then_some("stays after its owner was deleted")
            } else if resource.to_string() == "namespaces" {
                Some("stays Terminating")
            } else {
                let waits = finalizers.iter().any(|name| name == "foregroundDeletion" || name == "orphan");
                waits.then_some("stays, because it was deleted with foreground or orphan propagation")
            };
            if let Some(cause) = cause
                && self.is_unchanged(resource, object)?
                && self.gateway.record().reported.insert(text(object, "/metadata/uid").into())
            {
                stuck.push(format!("{resource} {} {cause}", key_of(object)));
            }
        }
        let Some(first) = stuck.first() else { return Ok(()) };
        let others = if stuck.len() > 1 { format!(" (and {} more)", stuck.len() - 1) } else { String::new() };
        Err(Error::Setup(format!(
            "{first}{others}: a real test server has no garbage collection; use Cluster::simulated() for this test, \
             or add kube-controller-manager to KUBEBUILDER_ASSETS"
        )))
    }

    /// Reads a listed object again. The lists are from different moments: after a dependent was listed, a finalizer may have
    /// deleted or released it, and then let its owner go.
    fn is_unchanged(&self, resource: &Resource, listed: &Value) -> Result<bool, Error> {
        let Some(current) = self.gateway.get(&path(resource, &key_of(listed)))? else { return Ok(false) };
        let fields = ["uid", "ownerReferences", "deletionTimestamp"];
        Ok(fields.iter().all(|field| current["metadata"][field] == listed["metadata"][field]))
    }
}
