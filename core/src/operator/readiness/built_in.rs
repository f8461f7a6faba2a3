//! The rules of the built-in kinds, except Pods. Each returns `None` if the object is ready.

use super::Readiness;
use super::status::{condition, count, explanation, not_observed, true_condition};
use super::status::{surplus, unavailable, updating, wanted_replicas};
use crate::operator::json::{items, text};
use crate::operator::quantity::quantity;
use alloc::format;
use serde_json::Value;

/// `readyReplicas` and `Available` count old Pods, and `NewReplicaSetAvailable` can be left from an earlier rollout.
pub(super) fn deployment(object: &Value) -> Option<Readiness> {
    let progressing = condition(object, "Progressing");
    if progressing["reason"] == "ProgressDeadlineExceeded" {
        return Some(Readiness::failed("ProgressDeadlineExceeded", explanation(progressing, "")));
    }
    let wanted = wanted_replicas(object);
    let pending =
        updating(count(object, "updatedReplicas"), wanted).or_else(|| surplus(count(object, "replicas"), wanted));
    if pending.is_some() && object["spec"]["paused"] == true {
        return Some(Readiness::in_progress("Paused", "it is paused, and has a pending change"));
    }
    pending.or_else(|| unsettled_pods(object)).map(|not_ready| with_replica_failure(object, not_ready))
}

/// A ReplicaSet or ReplicationController does not replace its Pods when its template changes, so they are only counted.
pub(super) fn replica_set(object: &Value) -> Option<Readiness> {
    let not_ready = surplus(count(object, "replicas"), wanted_replicas(object)).or_else(|| unsettled_pods(object))?;
    Some(with_replica_failure(object, not_ready))
}

/// The other counts leave out Pods that are being deleted, although those still run.
fn unsettled_pods(object: &Value) -> Option<Readiness> {
    let terminating = count(object, "terminatingReplicas");
    unavailable(count(object, "availableReplicas"), wanted_replicas(object)).or_else(|| {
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
    let wanted = wanted_replicas(object);
    let partition = object["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64().unwrap_or(0);
    updating(count(object, "updatedReplicas"), wanted.saturating_sub(partition))
        .or_else(|| surplus(count(object, "replicas"), wanted))
        .or_else(|| unavailable(count(object, "availableReplicas"), wanted))
}

pub(super) fn daemon_set(object: &Value) -> Option<Readiness> {
    let wanted = count(object, "desiredNumberScheduled");
    updating(count(object, "updatedNumberScheduled"), wanted)
        .or_else(|| unavailable(count(object, "numberAvailable"), wanted))
}

pub(super) fn job(object: &Value) -> Option<Readiness> {
    if let Some(failed) = true_condition(object, "Failed") {
        return Some(Readiness::failed("JobFailed", explanation(failed, "it has failed")));
    }
    true_condition(object, "Complete").is_none().then(|| Readiness::in_progress("Running", "it has not completed"))
}

/// A claim stays `Bound` while its volume is changed, and when that fails.
pub(super) fn claim(object: &Value) -> Option<Readiness> {
    match text(&object["status"]["phase"]) {
        "Bound" => expansion(object).or_else(|| modification(object)),
        "Lost" => Some(Readiness::failed("VolumeLost", "its volume is gone")),
        _ => {
            Some(Readiness::in_progress("NotBound", "it has no volume; some are bound only when a Pod uses the claim"))
        }
    }
}

fn expansion(claim: &Value) -> Option<Readiness> {
    let status = &claim["status"];
    let requested = &claim["spec"]["resources"]["requests"]["storage"];
    let exceeds = |one, other| quantity(one).zip(quantity(other)).is_some_and(|(one, other)| one > other);

    let error = true_condition(claim, "ControllerResizeError").or_else(|| true_condition(claim, "NodeResizeError"));
    let state = text(&status["allocatedResourceStatuses"]["storage"]);
    // Before Kubernetes 1.31, the states ended with `Failed`.
    if error.is_some() || state.ends_with("Infeasible") || state.ends_with("Failed") {
        // The failure is that of a larger request, which has been lowered since.
        if exceeds(&status["allocatedResources"]["storage"], requested) {
            return Some(not_observed());
        }
        let cause = error.map_or(state.into(), |error| explanation(error, text(&error["type"])));
        return Some(Readiness::failed("ResizeFailed", format!("its volume cannot be expanded: {cause}")));
    }
    if true_condition(claim, "FileSystemResizePending").is_some() {
        return Some(Readiness::in_progress("Resizing", "its file system is expanded only when a Pod mounts it"));
    }
    let capacity = &status["capacity"]["storage"];
    let message = || format!("its volume has {}, and {} are requested", text(capacity), text(requested));
    exceeds(requested, capacity).then(|| Readiness::in_progress("Resizing", message()))
}

/// A change of `volumeAttributesClassName`.
fn modification(claim: &Value) -> Option<Readiness> {
    Some(match claim["status"]["modifyVolumeStatus"]["status"].as_str()? {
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
    if names["status"] == "False" {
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
    (available["status"] != "True")
        .then(|| Readiness::in_progress("Unavailable", explanation(available, "it is not available")))
}
