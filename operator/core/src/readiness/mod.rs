//! [`Readiness`]: whether the applied spec of a child is fully in effect.
//!
//! ```text
//! object ─► judge ─► Finding ─► memory ─► Readiness, and when to judge again
//! ```
//!
//! `judge` picks the rule of the kind from `built_in`, `pod` or `custom`, and needs only the object. `memory` adds what the object
//! cannot show: the schema of its kind, and the time since it was written. [`Readiness`] has the rules as tables.

mod built_in;
mod custom;
mod evidence;
mod ignored;
mod image;
mod judge;
mod known_kinds;
mod memory;
mod pod;
mod schema;
mod status;
#[cfg(test)]
mod tests;

pub use ignored::{check_status_is_unread, differs_only_in_status};
pub use judge::{Judge, READINESS_FIELDS};
pub use memory::{Clocks, ReadinessMemory};
pub use schema::StatusSchema;

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use informer_core::object::{Condition, Key, Resource};
use serde_json::Value;

/// A condition's message may have 32 KiB, but that is too long to read in `kubectl describe`.
const MAX_MESSAGE_CHARS: usize = 1_000;

/// The reason for an error of the reconciler.
pub const RECONCILE_FAILED: &str = "ReconcileFailed";
/// The reason for a reconcile that has not applied its children.
pub(crate) const NOT_APPLIED: &str = "NotApplied";
/// The reason of a parent's `Ready` for each ordinary stage of a workload, so that a new stage changes only the message.
pub(crate) const IN_PROGRESS: &str = "InProgress";
/// The reason that replaces it once the cause is known.
pub(crate) const POD_PROBLEM: &str = "PodProblem";
/// The reason for a child whose status is older than its spec.
pub(crate) const NOT_OBSERVED: &str = "NotObserved";
const NOT_OBSERVED_MESSAGE: &str = "its controller has not seen the latest spec";

/// Whether a child, or all children of a parent, are ready, in progress or failed, and why.
///
/// Ready means that the applied spec is fully in effect: no Pod of an earlier template is left, for example. Failed is not
/// final, because the next spec may repair the child. `Display` is the message.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::Readiness; }
/// use informer_tokio::Readiness;
/// use serde_json::{Value, json};
///
/// /// A rule for `Controller::ready_when`.
/// fn bucket_readiness(bucket: &Value) -> Readiness {
///     match bucket["status"]["state"].as_str() {
///         Some("Online") => Readiness::ready(),
///         Some("Broken") => Readiness::failed("BucketBroken", "the provider reports a fault"),
///         _ => Readiness::in_progress("Provisioning", "the bucket is not online yet"),
///     }
/// }
///
/// assert!(bucket_readiness(&json!({"status": {"state": "Online"}})).is_ready());
/// assert_eq!(bucket_readiness(&json!({})).reason(), "Provisioning");
/// ```
///
/// # Built-in kinds
///
/// An object that is being deleted is in progress. So is one whose `status.observedGeneration` is behind. Otherwise:
///
/// | Kind | Ready when | Failed when |
/// |---|---|---|
/// | Deployment | All wanted Pods are updated and available, and no others exist or, if the server counts them, are terminating | Its progress deadline has passed |
/// | StatefulSet | All wanted Pods are available, no others exist, and at least as many are updated as there are from the `partition` on. Like kubectl, this only counts them, so a set is ready while a partitioned canary is being undone. With `OnDelete`, someone has to delete the old Pods. | |
/// | DaemonSet | All scheduled Pods are updated and available | |
/// | ReplicaSet, ReplicationController | All wanted Pods are available, and no others exist | |
/// | Job | It is `Complete` | It has `Failed` |
/// | Pod | It is `Ready` and runs the images of its spec, or has succeeded | It has failed |
/// | PersistentVolumeClaim | It is `Bound`, has the requested capacity, and is not being modified | It is `Lost`, or its expansion or modification has failed |
/// | Service | It is not a load balancer, or has an address | |
/// | CustomResourceDefinition | It is `Established` | Its names are not accepted |
/// | APIService | It is `Available` | |
/// | Other built-in kinds | It exists | |
///
/// # Custom resources
///
/// | The object has | Verdict |
/// |---|---|
/// | `Ready`, `Available`, `Programmed`, `Healthy`, `RevisionHealthy` or `Accepted`; or `status.ready` or `readyToUse` | Ready if they are true. Without `Ready`, it must also not be `Progressing`, and its replica counts must agree. |
/// | `Synced`, `Reconciled`, `ResolvedRefs`, `Installed`, `Admitted` or `RuntimeHealthy` | In progress unless they are true too |
/// | A true `Reconciling`, `Degraded` or `NotReady`, or a `phase` such as `Pending` or `Upgrading` | In progress |
/// | A true `Stalled`, `Failed` or `InvalidSpec`, or a false `Accepted` or `Admitted` | Failed |
/// | Conditions for each listener, gateway or router | Each set must pass. A route needs one from every gateway in its `parentRefs`. |
/// | No status in its schema | Ready |
/// | A status in its schema that has none of the above | Failed with `NoReadinessRule`, because it can never become ready |
/// | Nothing of the above yet | In progress with `NoReadyCondition` |
///
/// The schema comes from `/openapi/v3`: once for each custom kind, and again after 5 minutes while a verdict depends on it. Argo
/// Rollouts, RabbitmqClusters, Gateways and Crossplane's CompositeResourceDefinitions have rules of their own. Istio's
/// configuration, the Prometheus operator's monitors and rules, and Crossplane's Compositions and ProviderConfigs need no status.
///
/// For the last two rows, give the kind a rule with `Controller::ready_when`.
///
/// # After a change
///
/// A status from before your apply is no evidence. If a changed Pod or custom resource names no `observedGeneration`, it is in
/// progress with `Settling` until its condition has a `lastTransitionTime` after the apply, or for 10 s. The parent then runs
/// again. That holds for a `ready_when` rule too, unless the child has no status. A child whose controller takes longer than 10 s
/// to withdraw its `Ready` counts as ready until then.
///
/// A Pod is in progress while a container or sidecar from before the apply reports another image. Registry prefixes and digests are
/// taken into account. A node may report any tag of an image, so a Pod that is still `Ready` 5 minutes after its grace period
/// counts as ready.
///
/// The time of the apply is in the child's `managedFields`, so these waits survive a restart or a failover if its informer keeps
/// them.
#[derive(Clone, Debug, Eq)]
#[doc(alias = "kstatus", alias = "Health")]
pub struct Readiness {
    level: Level,
    reason: String,
    message: String,
    /// It is an ordinary stage on the way to being ready.
    is_stage: bool,
}

impl PartialEq for Readiness {
    fn eq(&self, other: &Self) -> bool {
        self.level == other.level && self.reason == other.reason && self.message == other.message
    }
}

/// Worse levels are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Ready,
    InProgress,
    Failed,
}

/// Replaces the built-in rule of one kind.
pub type ReadinessRule = Arc<dyn Fn(&Value) -> Readiness + Send + Sync>;

impl Readiness {
    /// The spec is fully in effect.
    pub fn ready() -> Self {
        Readiness::new(Level::Ready, "Ready", "")
    }

    /// The spec is not in effect yet. `reason` is one word in CamelCase, as in a condition.
    pub fn in_progress(reason: &str, message: impl AsRef<str>) -> Self {
        Readiness::new(Level::InProgress, reason, message.as_ref())
    }

    /// The spec will not take effect without a change. `reason` is one word in CamelCase, as in a condition.
    pub fn failed(reason: &str, message: impl AsRef<str>) -> Self {
        Readiness::new(Level::Failed, reason, message.as_ref())
    }

    /// True if the spec is fully in effect.
    pub fn is_ready(&self) -> bool {
        self.level == Level::Ready
    }

    /// True if the child's own controller has given up, or has reported that it makes no progress.
    pub fn is_failed(&self) -> bool {
        self.level == Level::Failed
    }

    /// One word for programs, such as `Updating` or `ProgressDeadlineExceeded`.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// What is missing, in at most 1,000 characters. It is empty if the child is ready.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The condition `Ready` that the library writes for these children.
    pub(crate) fn into_parent_condition(mut self) -> Condition {
        // Later stages are written with a delay, so the words for the first one have to stay true.
        if self.reason == NOT_OBSERVED {
            self.message = self.message.replace(NOT_OBSERVED_MESSAGE, "its latest spec is not in effect yet");
        }
        if self.is_stage { Readiness { reason: IN_PROGRESS.into(), ..self }.into() } else { self.into() }
    }

    fn stage(reason: &str, message: impl AsRef<str>) -> Self {
        Readiness { is_stage: true, ..Readiness::in_progress(reason, message) }
    }

    /// Puts the name of a part, such as a listener, before the message.
    fn about(&self, part: &str) -> Self {
        let message = format!("{part}: {}", self.message);
        Readiness { is_stage: self.is_stage, ..Readiness::new(self.level, &self.reason, &message) }
    }

    fn new(level: Level, reason: &str, message: &str) -> Self {
        let message = message.chars().take(MAX_MESSAGE_CHARS).collect();
        Readiness { level, reason: reason.into(), message, is_stage: false }
    }
}

/// The condition `Ready`, with the same reason and message.
impl From<Readiness> for Condition {
    fn from(readiness: Readiness) -> Self {
        Condition::new("Ready", readiness.is_ready(), &readiness.reason, readiness.message)
    }
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_ready() { "ready" } else { &self.message })
    }
}

/// The readiness of several children: that of the first one that has failed, or else of the first one in progress.
pub(crate) struct CombinedReadiness(Readiness);

impl Default for CombinedReadiness {
    fn default() -> Self {
        CombinedReadiness(Readiness::ready())
    }
}

impl CombinedReadiness {
    /// Adds a child of `parent`. One outside the parent's namespace is named with its own.
    pub(crate) fn add(&mut self, parent: &Key, resource: &Resource, key: &Key, child: &Readiness) {
        if child.level > self.0.level {
            let is_elsewhere = !parent.namespace().is_empty() && key.namespace() != parent.namespace();
            let name = if is_elsewhere { format!("{key}") } else { key.name().into() };
            self.0 = child.about(&format!("{} {name}", resource.kind));
        }
    }

    /// The result.
    pub(crate) fn finish(self) -> Readiness {
        self.0
    }
}
