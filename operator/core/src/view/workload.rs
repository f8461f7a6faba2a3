//! [`WorkloadView`]: the members of the built-in kinds that run Pods.

use super::{ClaimView, Items, MetadataView};
use serde_json::Value;

view! {
    /// A Deployment, StatefulSet, DaemonSet, ReplicaSet, Job or CronJob, or a custom kind that copies their members.
    WorkloadView {
        metadata: MetadataView<'a> = "metadata";

        /// `spec.replicas`. See [`wanted_replicas`](Self::wanted_replicas) for its default.
        stated_replicas: Option<i64> = "spec" / "replicas";
        selector: &'a Value = "spec" / "selector";
        template: &'a Value = "spec" / "template";
        is_paused: bool = "spec" / "paused";
        update_strategy: &'a str = "spec" / "updateStrategy" / "type";
        partition: Option<i64> = "spec" / "updateStrategy" / "rollingUpdate" / "partition";
        first_ordinal: i64 = "spec" / "ordinals" / "start";
        claim_templates: Items<'a, ClaimView<'a>> = "spec" / "volumeClaimTemplates";
        claims_when_deleted: &'a str = "spec" / "persistentVolumeClaimRetentionPolicy" / "whenDeleted";
        claims_when_scaled: &'a str = "spec" / "persistentVolumeClaimRetentionPolicy" / "whenScaled";

        observed_generation: Option<i64> = "status" / "observedGeneration";
        /// `status.replicas`: the Pods that exist.
        replicas: i64 = "status" / "replicas";
        updated_replicas: i64 = "status" / "updatedReplicas";
        ready_replicas: i64 = "status" / "readyReplicas";
        available_replicas: i64 = "status" / "availableReplicas";
        terminating_replicas: i64 = "status" / "terminatingReplicas";
        current_revision: Option<&'a str> = "status" / "currentRevision";
        update_revision: Option<&'a str> = "status" / "updateRevision";
        desired_number_scheduled: Option<i64> = "status" / "desiredNumberScheduled";
        current_number_scheduled: i64 = "status" / "currentNumberScheduled";
        updated_number_scheduled: i64 = "status" / "updatedNumberScheduled";
        number_available: i64 = "status" / "numberAvailable";
        /// Of a Job.
        active_pods: i64 = "status" / "active";
        /// Of a CronJob: the references to its Jobs.
        active_jobs: Items<'a, ReferenceView<'a>> = "status" / "active";
    }
}

impl WorkloadView<'_> {
    pub(crate) fn wanted_replicas(self) -> i64 {
        self.stated_replicas().unwrap_or(1)
    }

    pub(crate) fn is_scaled_to_zero(self) -> bool {
        self.stated_replicas() == Some(0)
    }

    /// True for a StatefulSet whose deletion leaves claims behind.
    pub(crate) fn retains_claims(self) -> bool {
        self.claim_templates().next().is_some() && self.claims_when_deleted() != "Delete"
    }

    /// True if some of its replicas have an earlier template.
    pub(crate) fn has_outdated_replicas(self) -> bool {
        self.updated_replicas() < self.replicas()
    }

    /// True if some Pods of a DaemonSet have an earlier template.
    pub(crate) fn has_outdated_daemons(self) -> bool {
        self.updated_number_scheduled() < self.current_number_scheduled()
    }
}

view! {
    /// An `ObjectReference`.
    ReferenceView {
        uid: Option<&'a str> = "uid";
    }
}
