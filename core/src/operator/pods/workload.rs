//! [`Workload`]: which Pods belong to a child.

use crate::object::Resource;
use crate::operator::children::{is_built_in_group, is_workload, pod_selector};
use crate::operator::json::{items, text};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The resource of Pods.
pub const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
pub(crate) const EVENTS: Resource = Resource::namespaced("", "v1", "events", "Event");

/// The label of a Pod that has the uid of its Job.
const JOB_LABEL: &str = "batch.kubernetes.io/controller-uid";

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

    /// The label selector of its Pods. For a CronJob, those are the Pods of its active Jobs.
    pub(crate) fn selector(self) -> Option<String> {
        if self.kind != "CronJob" {
            return pod_selector(self.object);
        }
        let jobs = Vec::from_iter(items(&self.object["status"]["active"]).iter().map(|job| text(&job["uid"])));
        (!jobs.is_empty()).then(|| format!("{JOB_LABEL} in ({})", jobs.join(",")))
    }

    /// True if `pods` has a Pod of each [earlier template](Self::may_use_earlier_template), and so shows what those name.
    pub(crate) fn shows_earlier_templates(self, pods: &[Value]) -> bool {
        let status = &self.object["status"];
        let has_pod = |label: &str, value: &Value| pods.iter().any(|pod| pod["metadata"]["labels"][label] == *value);
        match self.kind {
            "StatefulSet" => has_pod("controller-revision-hash", &status["currentRevision"]),
            "CronJob" => items(&status["active"]).iter().all(|job| has_pod(JOB_LABEL, &job["uid"])),
            _ => Some(pods.iter().filter(|pod| self.owns(pod)).count() as u64) >= status["replicas"].as_u64(),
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
