//! [`Workload`]: which Pods belong to a child.

use crate::children::{is_built_in_group, is_workload, pod_selector};
use crate::view::{PodView, WorkloadView};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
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

impl<'a> Workload<'a> {
    pub(super) fn view(self) -> WorkloadView<'a> {
        WorkloadView(self.object)
    }

    /// True if its status shows that Pods may still be started from an earlier template, even if it counts as ready.
    pub(crate) fn may_use_earlier_template(self) -> bool {
        match self.kind {
            "StatefulSet" | "Deployment" => self.view().has_outdated_replicas(),
            "CronJob" => self.view().active_jobs().next().is_some(),
            _ => false,
        }
    }

    /// The label selector of its Pods. For a CronJob, those are the Pods of its active Jobs.
    pub(crate) fn selector(self) -> Option<String> {
        if self.kind != "CronJob" {
            return pod_selector(self.object);
        }
        let jobs = Vec::from_iter(self.view().active_jobs().map(|job| job.uid().unwrap_or_default()));
        (!jobs.is_empty()).then(|| format!("{JOB_LABEL} in ({})", jobs.join(",")))
    }

    /// True if `pods` has a Pod of each [earlier template](Self::may_use_earlier_template), and so shows what those name.
    pub(crate) fn shows_earlier_templates(self, pods: &[Value]) -> bool {
        let view = self.view();
        let pods = || pods.iter().map(PodView);
        match self.kind {
            "StatefulSet" => pods().any(|pod| pod.revision() == view.current_revision()),
            "CronJob" => view.active_jobs().all(|job| pods().any(|pod| pod.metadata().label(JOB_LABEL) == job.uid())),
            _ => pods().filter(|pod| self.owns(*pod)).count() as i64 >= view.replicas(),
        }
    }

    /// The selectors of different workloads can overlap.
    pub(super) fn owns(self, pod: PodView<'_>) -> bool {
        let own = self.view().metadata();
        let mut owners = pod.metadata().owners();
        match self.kind {
            "Pod" => pod.metadata().uid() == own.uid(),
            "Deployment" => owners.any(|owner| {
                let deployment = owner.name().and_then(|name| name.rsplit_once('-')).map(|(name, _hash)| name);
                owner.kind() == Some("ReplicaSet") && deployment == own.stated_name()
            }),
            _ => owners.any(|owner| owner.uid() == own.uid()),
        }
    }
}
