//! [`Workload`]: which Pods belong to a child.

use crate::object::Resource;
use crate::operator::children::{is_built_in_group, is_workload};
use crate::operator::json::{items, text};
use serde_json::Value;

/// The resource of Pods.
pub const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
pub(crate) const EVENTS: Resource = Resource::namespaced("", "v1", "events", "Event");

/// True for a Pod, and for the built-in kinds that select theirs.
pub(crate) fn has_pods(resource: &Resource) -> bool {
    is_workload(resource) && is_built_in_group(&resource.group) && resource.kind != "CronJob"
}

/// A child of a built-in kind that runs Pods. A cached object may lack its `kind`.
#[derive(Clone, Copy)]
pub(crate) struct Workload<'a> {
    pub(crate) kind: &'a str,
    pub(crate) object: &'a Value,
}

impl Workload<'_> {
    /// True if its status shows that Pods may still be started from an earlier template, even if it counts as ready.
    pub(crate) fn may_use_earlier_template(self) -> bool {
        let status = &self.object["status"];
        let count = |name: &str| status[name].as_i64().unwrap_or(0);
        match self.kind {
            "StatefulSet" | "Deployment" => count("updatedReplicas") < count("replicas"),
            "CronJob" => !items(&status["active"]).is_empty(),
            _ => false,
        }
    }

    /// The selectors of different workloads can overlap.
    pub(super) fn owns(self, pod: &Value) -> bool {
        let metadata = &self.object["metadata"];
        let mut owners = items(&pod["metadata"]["ownerReferences"]).iter();
        match self.kind {
            "Pod" => pod["metadata"]["uid"] == metadata["uid"],
            "Deployment" => owners.any(|owner| {
                let deployment = text(&owner["name"]).rsplit_once('-').map(|(name, _hash)| name);
                owner["kind"] == "ReplicaSet" && deployment == metadata["name"].as_str()
            }),
            _ => owners.any(|owner| owner["uid"] == metadata["uid"]),
        }
    }
}
