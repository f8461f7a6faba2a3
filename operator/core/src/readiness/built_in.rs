//! The rules of the built-in kinds, except Pods. Each returns `None` if the object is ready.

use super::Readiness;
use super::status::{explanation, not_observed, true_condition};
use super::status::{surplus, unavailable, updating};
use crate::json::{items, text};
use crate::view::{ClaimView, WorkloadView, condition};
use alloc::format;
use informer_core::__private::parse::quantity;
use serde_json::Value;

/// `readyReplicas` and `Available` count old Pods, and `NewReplicaSetAvailable` can be left from an earlier rollout.
pub(super) fn deployment(object: &Value) -> Option<Readiness> {
    let progressing = condition(object, "Progressing");
    if progressing.reason() == "ProgressDeadlineExceeded" {
        return Some(Readiness::failed("ProgressDeadlineExceeded", explanation(progressing, "")));
    }
    let deployment = WorkloadView(object);
    let wanted = deployment.wanted_replicas();
    let pending = updating(deployment.updated_replicas(), wanted).or_else(|| surplus(deployment.replicas(), wanted));
    if pending.is_some() && deployment.is_paused() {
        return Some(Readiness::in_progress("Paused", "it is paused, and has a pending change"));
    }
    pending.or_else(|| unsettled_pods(deployment)).map(|not_ready| with_replica_failure(object, not_ready))
}

/// A ReplicaSet or ReplicationController does not replace its Pods when its template changes, so they are only counted.
pub(super) fn replica_set(object: &Value) -> Option<Readiness> {
    let set = WorkloadView(object);
    let not_ready = surplus(set.replicas(), set.wanted_replicas()).or_else(|| unsettled_pods(set))?;
    Some(with_replica_failure(object, not_ready))
}

/// The other counts leave out Pods that are being deleted, although those still run.
fn unsettled_pods(workload: WorkloadView<'_>) -> Option<Readiness> {
    let terminating = workload.terminating_replicas();
    unavailable(workload.available_replicas(), workload.wanted_replicas()).or_else(|| {
        (terminating > 0).then(|| Readiness::stage("Updating", format!("{terminating} old Pods are terminating")))
    })
}

/// A quota or a policy that rejects the Pods shows nowhere else.
fn with_replica_failure(object: &Value, not_ready: Readiness) -> Readiness {
    let failure = true_condition(object, "ReplicaFailure");
    failure.map_or(not_ready, |failure| {
        Readiness::in_progress("ReplicaFailure", explanation(failure, "its Pods cannot be created"))
    })
}

/// The revisions are not compared: with `OnDelete`, `currentRevision` stays old after all Pods were replaced.
pub(super) fn stateful_set(object: &Value) -> Option<Readiness> {
    let set = WorkloadView(object);
    let wanted = set.wanted_replicas();
    updating(set.updated_replicas(), wanted.saturating_sub(set.partition().unwrap_or(0)))
        .or_else(|| surplus(set.replicas(), wanted))
        .or_else(|| unavailable(set.available_replicas(), wanted))
}

pub(super) fn daemon_set(object: &Value) -> Option<Readiness> {
    let set = WorkloadView(object);
    let wanted = set.desired_number_scheduled().unwrap_or(0);
    updating(set.updated_number_scheduled(), wanted).or_else(|| unavailable(set.number_available(), wanted))
}

pub(super) fn job(object: &Value) -> Option<Readiness> {
    if let Some(failed) = true_condition(object, "Failed") {
        return Some(Readiness::failed("JobFailed", explanation(failed, "it has failed")));
    }
    true_condition(object, "Complete").is_none().then(|| Readiness::in_progress("Running", "it has not completed"))
}

/// A claim stays `Bound` while its volume is changed, and when that fails.
pub(super) fn claim(object: &Value) -> Option<Readiness> {
    let claim = ClaimView(object);
    match claim.phase() {
        "Bound" => expansion(claim).or_else(|| modification(claim)),
        "Lost" => Some(Readiness::failed("VolumeLost", "its volume is gone")),
        _ => {
            Some(Readiness::in_progress("NotBound", "it has no volume; some are bound only when a Pod uses the claim"))
        }
    }
}

fn expansion(claim: ClaimView<'_>) -> Option<Readiness> {
    let requested = claim.requested_size();
    let exceeds = |one, other| quantity(one).zip(quantity(other)).is_some_and(|(one, other)| one > other);

    let error = true_condition(claim.0, "ControllerResizeError").or_else(|| true_condition(claim.0, "NodeResizeError"));
    let state = claim.resize_status();
    // Before Kubernetes 1.31, the states ended with `Failed`.
    if error.is_some() || state.ends_with("Infeasible") || state.ends_with("Failed") {
        // The failure is that of a larger request, which has been lowered since.
        if exceeds(claim.allocated_size(), requested) {
            return Some(not_observed());
        }
        let cause = error.map_or(state.into(), |error| explanation(error, error.type_()));
        return Some(Readiness::failed("ResizeFailed", format!("its volume cannot be expanded: {cause}")));
    }
    if true_condition(claim.0, "FileSystemResizePending").is_some() {
        return Some(Readiness::in_progress("Resizing", "its file system is expanded only when a Pod mounts it"));
    }
    let capacity = claim.capacity();
    let message = || format!("its volume has {}, and {} are requested", text(capacity), text(requested));
    exceeds(requested, capacity).then(|| Readiness::in_progress("Resizing", message()))
}

/// A change of `volumeAttributesClassName`.
fn modification(claim: ClaimView<'_>) -> Option<Readiness> {
    Some(match claim.modify_status()? {
        "Infeasible" => Readiness::failed("ModifyFailed", "its driver has rejected the VolumeAttributesClass"),
        _ => Readiness::in_progress("Modifying", "its volume does not have the VolumeAttributesClass yet"),
    })
}

pub(super) fn service(object: &Value) -> Option<Readiness> {
    let addresses = [&object["status"]["loadBalancer"]["ingress"], &object["spec"]["externalIPs"]];
    let is_waiting = object["spec"]["type"] == "LoadBalancer" && addresses.iter().all(|list| items(list).is_empty());
    is_waiting.then(|| Readiness::in_progress("NoAddress", "its load balancer has no address"))
}

pub(super) fn definition(object: &Value) -> Option<Readiness> {
    let names = condition(object, "NamesAccepted");
    if names.is_false() {
        return Some(Readiness::failed("NamesNotAccepted", explanation(names, "its names are taken")));
    }
    if true_condition(object, "Terminating").is_some() {
        return Some(Readiness::in_progress("Terminating", "it is being deleted"));
    }
    true_condition(object, "Established")
        .is_none()
        .then(|| Readiness::in_progress("NotEstablished", "it is not served yet"))
}

pub(super) fn api_service(object: &Value) -> Option<Readiness> {
    let available = condition(object, "Available");
    (!available.is_true()).then(|| Readiness::in_progress("Unavailable", explanation(available, "it is not available")))
}
