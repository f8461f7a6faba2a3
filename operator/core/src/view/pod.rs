//! [`PodView`], with its containers and their statuses.

use super::{ConditionView, Items, MetadataView, Timestamp, condition};
use serde_json::Value;

view! {
    /// A Pod, or the template of one.
    PodView {
        metadata: MetadataView<'a> = "metadata";
        name: &'a str = "metadata" / "name";
        /// The revision of its StatefulSet's template.
        revision: Option<&'a str> = "metadata" / "labels" / "controller-revision-hash";

        init_containers: Items<'a, ContainerView<'a>> = "spec" / "initContainers";
        containers: Items<'a, ContainerView<'a>> = "spec" / "containers";
        volumes: Items<'a, VolumeView<'a>> = "spec" / "volumes";
        restart_policy: &'a str = "spec" / "restartPolicy";
        node_name: Option<&'a str> = "spec" / "nodeName";
        scheduler_name: &'a str = "spec" / "schedulerName";
        grace_period_seconds: Option<u64> = "spec" / "terminationGracePeriodSeconds";

        phase: &'a str = "status" / "phase";
        reason: Option<&'a str> = "status" / "reason";
        started: Timestamp<'a> = "status" / "startTime";
        init_container_statuses: Items<'a, ContainerStatusView<'a>> = "status" / "initContainerStatuses";
        container_statuses: Items<'a, ContainerStatusView<'a>> = "status" / "containerStatuses";
    }
}

impl<'a> PodView<'a> {
    pub(crate) fn condition(self, type_: &str) -> ConditionView<'a> {
        condition(self.0, type_)
    }

    pub(crate) fn is_ready(self) -> bool {
        self.condition("Ready").is_true()
    }

    pub(crate) fn is_terminating(self) -> bool {
        self.metadata().is_terminating()
    }

    /// True if it has succeeded or failed.
    pub(crate) fn has_ended(self) -> bool {
        matches!(self.phase(), "Succeeded" | "Failed")
    }

    /// The statuses of its containers, and then those of its init containers.
    pub(crate) fn all_statuses(self) -> impl Iterator<Item = ContainerStatusView<'a>> {
        self.container_statuses().chain(self.init_container_statuses())
    }

    /// The names of the claims that it uses.
    pub(crate) fn claims(self) -> impl Iterator<Item = &'a str> {
        self.volumes().filter_map(VolumeView::claim_name)
    }
}

view! {
    /// A volume in the spec of a Pod.
    VolumeView {
        claim_name: Option<&'a str> = "persistentVolumeClaim" / "claimName";
    }
}

view! {
    /// A container in the spec of a Pod.
    ContainerView {
        name: Option<&'a str> = "name";
        image: Option<&'a str> = "image";
        restart_policy: &'a str = "restartPolicy";
        volume_mounts: &'a [Value] = "volumeMounts";
        liveness_probe: ProbeView<'a> = "livenessProbe";
        readiness_probe: ProbeView<'a> = "readinessProbe";
        startup_probe: ProbeView<'a> = "startupProbe";
    }
}

view! {
    /// A probe of a container.
    ProbeView {
        initial_delay_seconds: Option<u64> = "initialDelaySeconds";
        period_seconds: Option<u64> = "periodSeconds";
    }
}

impl ProbeView<'_> {
    pub(crate) fn exists(self) -> bool {
        self.0.is_object()
    }
}

view! {
    /// The status of one container.
    ContainerStatusView {
        name: Option<&'a str> = "name";
        image: &'a str = "image";
        image_id: &'a str = "imageID";
        is_ready: bool = "ready";
        has_started: Option<bool> = "started";
        restart_count: i64 = "restartCount";
        running_since: Timestamp<'a> = "state" / "running" / "startedAt";
        waiting: ContainerStateView<'a> = "state" / "waiting";
        terminated: ContainerStateView<'a> = "state" / "terminated";
        last_terminated: ContainerStateView<'a> = "lastState" / "terminated";
    }
}

view! {
    /// The details of a container that is waiting or has terminated.
    ContainerStateView {
        reason: &'a str = "reason";
        message: &'a str = "message";
        exit_code: i64 = "exitCode";
        finished: Timestamp<'a> = "finishedAt";
    }
}

impl ContainerStateView<'_> {
    pub(crate) fn exists(self) -> bool {
        self.0.is_object()
    }
}
