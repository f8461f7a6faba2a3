//! [`StuckPod`]: a Pod that keeps its StatefulSet from going on to a newer template.
//!
//! A StatefulSet replaces no Pod while one is not ready, even if that has a template which was since corrected.

use crate::operator::json::{items, members, text};
use crate::wire::rfc3339_seconds;
use alloc::format;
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
    let labels =
        members(&set["spec"]["template"]["metadata"]["labels"]).map(|(name, value)| format!("{name}={}", text(value)));
    (is_current && replaces_pods && is_stalled).then(|| labels.collect::<Vec<_>>().join(","))
}

impl StuckPod {
    /// Finds one among `pods`. `set` must have been read from the server after them.
    pub fn find<'a>(set: &Value, pods: &'a [Value]) -> Option<(&'a Value, StuckPod)> {
        stuck_pod_selector(set)?;
        let is_owned = |pod: &&Value| {
            let mut owners = items(&pod["metadata"]["ownerReferences"]).iter();
            owners.any(|owner| owner["controller"] == true && owner["uid"] == set["metadata"]["uid"])
        };
        let owned: Vec<&Value> = pods.iter().filter(is_owned).collect();
        // One at a time, as the StatefulSet does.
        if owned.iter().any(|pod| !pod["metadata"]["deletionTimestamp"].is_null()) {
            return None;
        }
        // The new template may be the broken one, so a member of the last good one that is only starting must not get it.
        let status = &set["status"];
        let is_in_doubt = owned.iter().any(|pod| *revision(pod) == status["updateRevision"] && !is_ready(pod));
        let is_spared = |pod: &Value| is_in_doubt && *revision(pod) == status["currentRevision"];
        owned.into_iter().rev().find(|pod| is_stuck(set, pod) && !is_spared(pod)).map(|pod| (pod, StuckPod(())))
    }
}

fn is_stuck(set: &Value, pod: &Value) -> bool {
    let revision = revision(pod);
    let ready = ready_condition(pod);
    let ordinal = text(&pod["metadata"]["name"]).rsplit('-').next().and_then(|ordinal| ordinal.parse::<i64>().ok());
    let first_updated = set["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64().unwrap_or(0)
        + set["spec"]["ordinals"]["start"].as_i64().unwrap_or(0);
    let is_superseded =
        revision.is_string() && *revision != set["status"]["updateRevision"] && ordinal >= Some(first_updated);

    // A member of the last good template may be recovering, which a deletion would interrupt.
    let time = |value: &Value| rfc3339_seconds(text(value));
    let was_never_ready = ready.is_null()
        || time(&ready["lastTransitionTime"])
            .zip(time(&pod["status"]["startTime"]))
            .is_some_and(|(since, start)| since <= start + FIRST_REPORT_SECONDS);
    // After a late crash, that template is the broken one.
    let mut containers = items(&pod["status"]["containerStatuses"]).iter();
    let keeps_crashing = containers.any(|container| container["state"]["waiting"]["reason"] == "CrashLoopBackOff");
    let may_recover = *revision == set["status"]["currentRevision"] && !was_never_ready && !keeps_crashing;
    is_superseded && !is_ready(pod) && !may_recover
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
