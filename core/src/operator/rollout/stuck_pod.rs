//! [`StuckPod`]: a Pod that keeps its StatefulSet from going on to a newer template.
//!
//! A StatefulSet replaces no Pod while one is not ready, even if that has a template which was since corrected.

use crate::operator::children::pod_selector;
use crate::operator::json::{items, text};
use crate::wire::rfc3339_seconds;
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
    let status = &set["status"];
    let count = |name: &str| status[name].as_i64().unwrap_or(0);
    let is_current =
        status["observedGeneration"] == set["metadata"]["generation"] && status["updateRevision"].is_string();
    let replaces_pods =
        set["spec"]["updateStrategy"]["type"] != "OnDelete" && set["metadata"]["deletionTimestamp"].is_null();
    let is_stalled = count("readyReplicas") < count("replicas") && count("updatedReplicas") < count("replicas");
    (is_current && replaces_pods && is_stalled).then(|| pod_selector(set))?
}

impl StuckPod {
    /// Finds one among `pods`. `set` must have been read from the server after them.
    pub fn find<'a>(set: &Value, pods: &'a [Value]) -> Option<(&'a Value, StuckPod)> {
        blocking_pods(set, pods).into_iter().rev().find(|pod| !may_recover(set, pod)).map(|pod| (pod, StuckPod(())))
    }
}

/// The unready Pods of a superseded template for which `set` waits. Some of them may be recovering.
pub(crate) fn blocking_pods<'a>(set: &Value, pods: &'a [Value]) -> Vec<&'a Value> {
    let is_owned = |pod: &&Value| {
        let mut owners = items(&pod["metadata"]["ownerReferences"]).iter();
        owners.any(|owner| owner["controller"] == true && owner["uid"] == set["metadata"]["uid"])
    };
    let owned: Vec<&Value> = pods.iter().filter(is_owned).collect();
    // One at a time, as the StatefulSet does.
    if stuck_pod_selector(set).is_none() || owned.iter().any(|pod| !pod["metadata"]["deletionTimestamp"].is_null()) {
        return Vec::new();
    }
    // The new template may be the broken one, so a member of the last good one that is only starting must not get it.
    let status = &set["status"];
    let is_in_doubt = owned.iter().any(|pod| *revision(pod) == status["updateRevision"] && !is_ready(pod));
    let is_spared = |pod: &Value| is_in_doubt && *revision(pod) == status["currentRevision"];
    owned.into_iter().filter(|pod| is_superseded(set, pod) && !is_ready(pod) && !is_spared(pod)).collect()
}

fn is_superseded(set: &Value, pod: &Value) -> bool {
    let revision = revision(pod);
    let ordinal = text(&pod["metadata"]["name"]).rsplit('-').next().and_then(|ordinal| ordinal.parse::<i64>().ok());
    let first_updated = set["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64().unwrap_or(0)
        + set["spec"]["ordinals"]["start"].as_i64().unwrap_or(0);
    revision.is_string() && *revision != set["status"]["updateRevision"] && ordinal >= Some(first_updated)
}

/// A member of the last good template may be recovering, which a deletion would interrupt.
fn may_recover(set: &Value, pod: &Value) -> bool {
    let ready = ready_condition(pod);
    let time = |value: &Value| rfc3339_seconds(text(value));
    let was_never_ready = ready.is_null()
        || time(&ready["lastTransitionTime"])
            .zip(time(&pod["status"]["startTime"]))
            .is_some_and(|(since, start)| since <= start + FIRST_REPORT_SECONDS);
    // After a late crash, that template is the broken one.
    let mut containers = items(&pod["status"]["containerStatuses"]).iter();
    let keeps_crashing = containers.any(|container| container["state"]["waiting"]["reason"] == "CrashLoopBackOff");
    *revision(pod) == set["status"]["currentRevision"] && !was_never_ready && !keeps_crashing
}

fn revision(pod: &Value) -> &Value {
    &pod["metadata"]["labels"]["controller-revision-hash"]
}

fn ready_condition(pod: &Value) -> &Value {
    items(&pod["status"]["conditions"]).iter().find(|condition| condition["type"] == "Ready").unwrap_or(&Value::Null)
}

fn is_ready(pod: &Value) -> bool {
    ready_condition(pod)["status"] == "True"
}
