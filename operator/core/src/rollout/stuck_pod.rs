//! [`StuckPod`]: a Pod that keeps its StatefulSet from going on to a newer template.
//!
//! A StatefulSet replaces no Pod while one is not ready, even if that has a template which was since corrected.
//! Such a Pod is *blocking*. It is *stuck* unless it may be recovering by itself.

use crate::children::pod_selector;
use crate::view::{OwnerView, PodView, WorkloadView};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The kubelet first reports a Pod as not ready within this many seconds of its start.
const FIRST_REPORT_SECONDS: u64 = 2;

/// The proof that a Pod is not ready, and that its StatefulSet wants to replace it.
#[derive(Clone, Copy, Debug)]
pub struct StuckPod(());

/// The label selector of the Pods of `set`, if one of them may be stuck.
pub(crate) fn stuck_pod_selector(set: &Value) -> Option<String> {
    let set = WorkloadView(set);
    let is_current = set.observed_generation() == set.metadata().generation() && set.update_revision().is_some();
    let replaces_pods = set.update_strategy() != "OnDelete" && !set.metadata().is_terminating();
    let is_stalled = set.ready_replicas() < set.replicas() && set.has_outdated_replicas();
    if is_current && replaces_pods && is_stalled { pod_selector(set.0) } else { None }
}

impl StuckPod {
    /// Finds one among `pods`. `set` must have been read from the server after them.
    pub fn find<'a>(set: &Value, pods: &'a [Value]) -> Option<(&'a Value, StuckPod)> {
        let set = WorkloadView(set);
        blocking_pods(set, pods).into_iter().rfind(|pod| !may_recover(set, *pod)).map(|pod| (pod.0, StuckPod(())))
    }
}

/// The unready Pods of a superseded template for which `set` waits. Some of them may be recovering.
pub(crate) fn blocking_pods<'a>(set: WorkloadView<'_>, pods: &'a [Value]) -> Vec<PodView<'a>> {
    let is_set = |owner: OwnerView<'_>| owner.is_controller() && owner.uid() == set.metadata().uid();
    let owned = Vec::from_iter(pods.iter().map(PodView).filter(|pod| pod.metadata().owners().any(is_set)));
    // One at a time, as the StatefulSet does.
    if stuck_pod_selector(set.0).is_none() || owned.iter().any(|pod| pod.is_terminating()) {
        return Vec::new();
    }
    // The new template may be the broken one, so a Pod of the last good one that is only starting must not get it.
    let is_update_unready = owned.iter().any(|pod| pod.revision() == set.update_revision() && !pod.is_ready());
    let must_stay = |pod: PodView<'_>| is_update_unready && pod.revision() == set.current_revision();
    owned.into_iter().filter(|&pod| is_superseded(set, pod) && !pod.is_ready() && !must_stay(pod)).collect()
}

/// True if `set` wants another template for `pod`. With `partition: 2`, it does so for `db-2`, and not for `db-1`.
fn is_superseded(set: WorkloadView<'_>, pod: PodView<'_>) -> bool {
    let ordinal = pod.name().rsplit('-').next().and_then(|ordinal| ordinal.parse::<i64>().ok());
    let first_updated = set.partition().unwrap_or(0) + set.first_ordinal();
    pod.revision().is_some() && pod.revision() != set.update_revision() && ordinal >= Some(first_updated)
}

/// A Pod of the last good template, which is the set's current revision, may be recovering. A deletion would stop that.
fn may_recover(set: WorkloadView<'_>, pod: PodView<'_>) -> bool {
    let ready = pod.condition("Ready");
    let times = ready.last_transition().seconds().zip(pod.started().seconds());
    let was_never_ready = !ready.exists() || times.is_some_and(|(since, start)| since <= start + FIRST_REPORT_SECONDS);
    // After a late crash, that template is the broken one.
    let keeps_crashing = pod.container_statuses().any(|container| container.waiting().reason() == "CrashLoopBackOff");
    pod.revision() == set.current_revision() && !was_never_ready && !keeps_crashing
}
