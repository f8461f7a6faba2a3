//! Finds the workloads whose status does not reflect their spec and their Pods yet.
//!
//! The controllers write the status after they have acted, so a current status means that they have seen the last change.

use super::snapshot::{Snapshot, has_condition, has_finalizer, is_terminating};
use crate::objects::text;
use serde_json::Value;

/// Holds a Pod until its Job has counted it.
pub(super) const JOB_FINALIZER: &str = "batch.kubernetes.io/job-tracking";

/// Describes one such workload.
pub(super) fn outdated(snapshot: &Snapshot) -> Option<String> {
    let entry = snapshot.entries().find(|entry| {
        let object = &entry.object;
        let owned = |kind: &str| -> Vec<&Value> {
            snapshot.dependents(object).filter(|it| it.resource.kind == kind).map(|it| &it.object).collect()
        };
        let is_current = match &*entry.resource.kind {
            // Other groups may have kinds of the same names, of which only the metadata is read.
            _ if is_terminating(object) || object["spec"].is_null() => true,
            "Deployment" => is_deployment_current(object, &owned("ReplicaSet")),
            "ReplicaSet" => is_replica_set_current(object, &owned("Pod")),
            "StatefulSet" => is_stateful_set_current(object, &owned("Pod")),
            "DaemonSet" => is_observed(object),
            "Job" => is_job_current(object, &owned("Pod")),
            _ => true,
        };
        !is_current
    })?;
    Some(format!("kube-controller-manager has not updated the status of {entry}"))
}

fn is_deployment_current(deployment: &Value, replica_sets: &[&Value]) -> bool {
    let is_sum =
        |field: &str| count(deployment, field) == replica_sets.iter().map(|it| count(it, field)).sum::<usize>();
    is_observed(deployment)
        && (!replica_sets.is_empty() || deployment["spec"]["paused"] == true)
        && ["replicas", "readyReplicas", "availableReplicas"].into_iter().all(is_sum)
}

fn is_replica_set_current(set: &Value, pods: &[&Value]) -> bool {
    let active = active(pods);
    is_observed(set)
        && counts_pods(set, &active)
        && (set["spec"]["replicas"] == active.len() || has_condition(set, "ReplicaFailure"))
}

fn is_stateful_set_current(set: &Value, pods: &[&Value]) -> bool {
    let at_revision =
        |pod: &Value| pod["metadata"]["labels"]["controller-revision-hash"] == set["status"]["updateRevision"];
    let updated = pods.iter().filter(|pod| !is_terminating(pod) && at_revision(pod)).count();
    // With every Pod ready, nothing keeps the controller from creating the next one.
    let can_grow = pods.iter().all(|pod| is_ready(pod) && !is_terminating(pod))
        && set["spec"]["minReadySeconds"].is_null()
        && set["spec"]["replicas"].as_u64().is_some_and(|wanted| wanted > pods.len() as u64);
    is_observed(set) && counts_pods(set, pods) && count(set, "updatedReplicas") == updated && !can_grow
}

fn is_job_current(job: &Value, pods: &[&Value]) -> bool {
    if !matches!(text(job, "/spec/managedBy"), "" | "kubernetes.io/job-controller") {
        return true;
    }
    if has_condition(job, "Complete") || has_condition(job, "Failed") {
        return job["spec"]["ttlSecondsAfterFinished"] != 0;
    }
    let active = active(pods);
    let has_started = job["status"]["startTime"].is_string();
    let is_suspended = has_condition(job, "Suspended");
    let follows_suspend = if job["spec"]["suspend"] == true { is_suspended } else { has_started && !is_suspended };
    let is_finishing = has_condition(job, "SuccessCriteriaMet") || has_condition(job, "FailureTarget");
    let is_counting = job["status"]["uncountedTerminatedPods"].as_object().is_some_and(|uids| !uids.is_empty())
        || pods.iter().any(|pod| has_ended(pod) && has_finalizer(pod, JOB_FINALIZER));
    follows_suspend
        && !is_finishing
        && !is_counting
        && count(job, "active") == active.len()
        && count(job, "ready") == active.iter().filter(|pod| is_ready(pod)).count()
}

fn is_observed(object: &Value) -> bool {
    object["status"]["observedGeneration"] == object["metadata"]["generation"]
}

fn counts_pods(set: &Value, pods: &[&Value]) -> bool {
    count(set, "replicas") == pods.len()
        && count(set, "readyReplicas") == pods.iter().filter(|pod| is_ready(pod)).count()
}

/// A number in the status. The server leaves out zeros.
fn count(object: &Value, field: &str) -> usize {
    object["status"][field].as_u64().unwrap_or_default() as usize
}

fn active<'a>(pods: &[&'a Value]) -> Vec<&'a Value> {
    pods.iter().copied().filter(|pod| !has_ended(pod) && !is_terminating(pod)).collect()
}

fn has_ended(pod: &Value) -> bool {
    matches!(text(pod, "/status/phase"), "Succeeded" | "Failed")
}

fn is_ready(pod: &Value) -> bool {
    has_condition(pod, "Ready")
}
