//! The causes that a workload and its Pods show.

use super::cause::{BRIEF, Cause, Evidence, SLOW, STALLED};
use super::containers::container_causes;
use super::events::{EventQuery, without_pod_name};
use super::workload::Workload;

use crate::rollout::blocking_pods;
use crate::view::{PodView, condition};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The causes at the Unix time `now`, with the best one first.
pub(super) fn causes(workload: Workload<'_>, listed: &[Value], now: u64) -> Vec<Cause> {
    // An evicted Pod stays long after it was replaced.
    let is_history = |pod: PodView<'_>| match pod.phase() {
        "Failed" => !matches!(workload.kind, "Job" | "Pod") && pod.metadata().created().age(now) >= STALLED,
        phase => phase == "Succeeded",
    };
    let mut pods: Vec<_> = listed.iter().map(PodView).filter(|pod| workload.owns(*pod) && !is_history(*pod)).collect();
    pods.sort_unstable_by_key(|pod| (pod.name().len(), pod.name()));
    let blocking = blocking_pods(workload.view(), listed);
    let mut causes = Vec::from_iter(missing_claim(workload, &pods));
    for &pod in &pods {
        for mut cause in pod_causes(pod, now) {
            if blocking.iter().any(|other| other.name() == pod.name()) {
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

fn pod_causes(pod: PodView<'_>, now: u64) -> Vec<Cause> {
    let cause = |what: &str| Cause::new(format!("Pod {} {what}", pod.name()));
    if pod.is_terminating() {
        let is_overdue = pod.metadata().deleted().age(now) >= SLOW;
        return Vec::from_iter(is_overdue.then(|| cause("does not terminate; check its node and its finalizers")));
    }
    if let Some(reason) = pod.reason().filter(|_| pod.phase() == "Failed") {
        return [cause(&format!("has failed ({reason})"))].into();
    }
    let causes = container_causes(pod, now);
    let scheduled = pod.condition("PodScheduled");
    let pod_age = pod.metadata().created().age(now);
    if !causes.is_empty() || pod.is_ready() || pod_age < BRIEF {
        return causes;
    }
    Vec::from_iter(if scheduled.is_false() {
        // The later sentences are about preemption.
        let why = scheduled.message().split(". ").next().unwrap_or_default();
        Some(cause(&format!("cannot be scheduled{}", with_claims(pod))).with_detail(why.trim_end_matches('.')))
    } else if pod.node_name().is_none() {
        // The scheduler reports nothing while it waits for a provisioner.
        let is_stalled =
            pod_age >= STALLED && (!with_claims(pod).is_empty() || pod.scheduler_name() != "default-scheduler");
        is_stalled.then(|| cause(&format!("has not been scheduled{}", with_claims(pod))))
    } else if pod.all_statuses().all(|status| status.waiting().exists()) {
        let is_stalled = scheduled.last_transition().age(now) >= STALLED;
        let evidence = if is_stalled { Evidence::Certain } else { Evidence::Suspected };
        let events = Some(EventQuery::new(pod.metadata(), None));
        Some(Cause { evidence, events, ..cause("has not started its containers") })
    } else {
        let is_held =
            pod.condition("ContainersReady").is_true() && pod.condition("Ready").last_transition().age(now) >= STALLED;
        is_held.then(|| cause("is not ready although its containers are; check its node and its readiness gates"))
    })
}

/// A StatefulSet that was recreated with another claim template tries for ever to add that volume to its first Pod.
fn missing_claim(workload: Workload<'_>, pods: &[PodView<'_>]) -> Option<Cause> {
    let lacking = |pod: PodView<'_>| {
        let mut templates = workload.view().claim_templates().map(|template| template.metadata().name());
        templates.find(|template| !pod.claims().any(|claim| claim == format!("{template}-{}", pod.name())))
    };
    // The next Pod is named when the last one is back.
    if pods.iter().any(|&pod| pod.is_terminating() || (lacking(pod).is_none() && !pod.is_ready())) {
        return None;
    }
    let (pod, template) = pods.iter().find_map(|&pod| Some((pod, lacking(pod)?)))?;
    Some(Cause::new(format!(
        "Pod {0} cannot gain the claim {template}-{0}, so the update waits; restore the former claim templates, or run {1}, \
         which copies no data to that claim",
        pod.name(),
        deletion(pod)
    )))
}

/// The server does not accept the workload's Pods.
fn refusal(workload: Workload<'_>, pods: &[PodView<'_>]) -> Option<Cause> {
    let cause = Cause::new("its Pods cannot be created".into());
    let failure = condition(workload.object, "ReplicaFailure");
    let wanted = match workload.kind {
        "StatefulSet" => workload.view().stated_replicas(),
        "DaemonSet" => workload.view().desired_number_scheduled(),
        "Job" => None,
        _ => return failure.is_true().then(|| cause.with_detail(without_pod_name(failure.message()))),
    };
    let events = Some(EventQuery::new(workload.view().metadata(), None));
    let is_next_due = (pods.len() as i64) < wanted.unwrap_or(1) && pods.iter().all(|pod| pod.is_ready());
    is_next_due.then_some(Cause { evidence: Evidence::Suspected, events, ..cause })
}

/// The scheduler does not name an unbound claim.
fn with_claims(pod: PodView<'_>) -> String {
    let names = Vec::from_iter(pod.claims()).join(", ");
    if names.is_empty() { names } else { format!(" (it uses the claim {names})") }
}

fn deletion(pod: PodView<'_>) -> String {
    format!("`kubectl delete pod {} -n {}`", pod.name(), pod.metadata().namespace().unwrap_or_default())
}
