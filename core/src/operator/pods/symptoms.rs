//! The causes that a workload and its Pods show.

use super::cause::{BRIEF, Cause, Evidence, SLOW, STALLED, age};
use super::containers::container_causes;
use super::events::{EventQuery, without_pod_name};
use super::workload::Workload;
use crate::operator::json::{items, text};
use crate::operator::ready_notes::condition;
use crate::operator::rollout::blocking_pods;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The causes at the Unix time `now`, with the best one first.
pub(super) fn causes(workload: Workload<'_>, listed: &[Value], now: u64) -> Vec<Cause> {
    // An evicted Pod stays long after it was replaced.
    let is_history = |pod: &Value| match text(&pod["status"]["phase"]) {
        "Failed" => {
            !matches!(workload.kind, "Job" | "Pod") && age(&pod["metadata"]["creationTimestamp"], now) >= STALLED
        }
        phase => phase == "Succeeded",
    };
    let mut pods: Vec<&Value> = listed.iter().filter(|pod| workload.owns(pod) && !is_history(pod)).collect();
    pods.sort_unstable_by_key(|pod| (name(pod).len(), name(pod)));
    let blocking = blocking_pods(workload.object, listed);
    let mut causes = Vec::from_iter(missing_claim(workload, &pods));
    for pod in &pods {
        for mut cause in pod_causes(pod, now) {
            if blocking.iter().any(|other| name(other) == name(pod)) {
                cause.advice = format!(
                    "; the update waits for this outdated Pod, so unless it is recovering, run {}",
                    deletion(pod)
                );
            }
            causes.push(cause);
        }
    }
    causes.extend(refusal(workload, &pods));
    causes.sort_by_key(|cause| cause.evidence);
    causes
}

fn pod_causes(pod: &Value, now: u64) -> Vec<Cause> {
    let cause = |what: &str| Cause::new(format!("Pod {} {what}", name(pod)));
    if is_terminating(pod) {
        let is_overdue = age(&pod["metadata"]["deletionTimestamp"], now) >= SLOW;
        return Vec::from_iter(is_overdue.then(|| cause("does not terminate; check its node and its finalizers")));
    }
    if let Some(reason) = pod["status"]["reason"].as_str().filter(|_| pod["status"]["phase"] == "Failed") {
        return [cause(&format!("has failed ({reason})"))].into();
    }
    let causes = container_causes(pod, now);
    let scheduled = condition(pod, "PodScheduled");
    let pod_age = age(&pod["metadata"]["creationTimestamp"], now);
    if !causes.is_empty() || is_ready(pod) || pod_age < BRIEF {
        return causes;
    }
    let mut statuses =
        ["initContainerStatuses", "containerStatuses"].into_iter().flat_map(|it| items(&pod["status"][it]));
    Vec::from_iter(if scheduled["status"] == "False" {
        // The later sentences are about preemption.
        let why = text(&scheduled["message"]).split(". ").next().unwrap_or_default();
        Some(cause(&format!("cannot be scheduled{}", with_claims(pod))).with_detail(why.trim_end_matches('.')))
    } else if pod["spec"]["nodeName"].is_null() {
        // The scheduler reports nothing while it waits for a provisioner.
        let is_stalled =
            pod_age >= STALLED && (!with_claims(pod).is_empty() || pod["spec"]["schedulerName"] != "default-scheduler");
        is_stalled.then(|| cause(&format!("has not been scheduled{}", with_claims(pod))))
    } else if statuses.all(|status| status["state"]["waiting"].is_object()) {
        let is_stalled = age(&scheduled["lastTransitionTime"], now) >= STALLED;
        let evidence = if is_stalled { Evidence::Certain } else { Evidence::Suspected };
        Some(Cause { evidence, events: Some(EventQuery::new(pod, None)), ..cause("has not started its containers") })
    } else {
        let containers = condition(pod, "ContainersReady");
        let is_held =
            containers["status"] == "True" && age(&condition(pod, "Ready")["lastTransitionTime"], now) >= STALLED;
        is_held.then(|| cause("is not ready although its containers are; check its node and its readiness gates"))
    })
}

/// A StatefulSet that was recreated with another claim template tries for ever to add that volume to its first Pod.
fn missing_claim(workload: Workload<'_>, pods: &[&Value]) -> Option<Cause> {
    let lacking = |pod: &Value| {
        let mut templates = items(&workload.object["spec"]["volumeClaimTemplates"]).iter().map(name);
        templates.find(|template| !claims(pod).any(|claim| claim == format!("{template}-{}", name(pod))))
    };
    // The next Pod is named when the last one is back.
    if pods.iter().any(|pod| is_terminating(pod) || (lacking(pod).is_none() && !is_ready(pod))) {
        return None;
    }
    let (pod, template) = pods.iter().find_map(|pod| Some((pod, lacking(pod)?)))?;
    Some(Cause::new(format!(
        "Pod {0} cannot gain the claim {template}-{0}, so the update waits; restore the former claim templates, or run {1}, \
         which copies no data to that claim",
        name(pod),
        deletion(pod)
    )))
}

/// The server does not accept the workload's Pods.
fn refusal(workload: Workload<'_>, pods: &[&Value]) -> Option<Cause> {
    let cause = Cause::new("its Pods cannot be created".into());
    let failure = condition(workload.object, "ReplicaFailure");
    let wanted = match workload.kind {
        "StatefulSet" => workload.object["spec"]["replicas"].as_u64(),
        "DaemonSet" => workload.object["status"]["desiredNumberScheduled"].as_u64(),
        "Job" => None,
        _ => {
            return (failure["status"] == "True")
                .then(|| cause.with_detail(without_pod_name(text(&failure["message"]))));
        }
    };
    let events = Some(EventQuery::new(workload.object, None));
    let is_next_due = (pods.len() as u64) < wanted.unwrap_or(1) && pods.iter().all(|pod| is_ready(pod));
    is_next_due.then_some(Cause { evidence: Evidence::Suspected, events, ..cause })
}

fn claims(pod: &Value) -> impl Iterator<Item = &str> {
    items(&pod["spec"]["volumes"]).iter().filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}

/// The scheduler does not name an unbound claim.
fn with_claims(pod: &Value) -> String {
    let names = Vec::from_iter(claims(pod)).join(", ");
    if names.is_empty() { names } else { format!(" (it uses the claim {names})") }
}

fn deletion(pod: &Value) -> String {
    format!("`kubectl delete pod {} -n {}`", name(pod), text(&pod["metadata"]["namespace"]))
}

fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

fn is_ready(pod: &Value) -> bool {
    condition(pod, "Ready")["status"] == "True"
}

fn is_terminating(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_string()
}
