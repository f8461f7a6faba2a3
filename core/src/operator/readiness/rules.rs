//! The built-in rule of each kind. `docs/upgrades.md` has them as a table.

use super::Readiness;
use crate::operator::children::is_built_in_group;
use crate::operator::field_mask::FieldMask;
use crate::operator::json::{items, text};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// What the built-in rules read of a child.
pub const READINESS_FIELDS: FieldMask = FieldMask(&[
    ("metadata", FieldMask(&[("generation", FieldMask::ALL), ("deletionTimestamp", FieldMask::ALL)])),
    (
        "spec",
        FieldMask(&[
            ("replicas", FieldMask::ALL),
            ("paused", FieldMask::ALL),
            ("updateStrategy", FieldMask::ALL),
            ("type", FieldMask::ALL),
            ("externalIPs", FieldMask::ALL),
        ]),
    ),
    ("status", FieldMask::ALL),
]);

/// Selects the readiness rule for an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Deployment,
    StatefulSet,
    DaemonSet,
    Job,
    Pod,
    Claim,
    Service,
    Definition,
    /// Any other built-in kind.
    Plain,
    Custom,
}

impl Kind {
    pub(super) fn of(group: &str, kind: &str) -> Self {
        match (group, kind) {
            ("apps", "Deployment") => Kind::Deployment,
            ("apps", "StatefulSet") => Kind::StatefulSet,
            ("apps", "DaemonSet") => Kind::DaemonSet,
            ("batch", "Job") => Kind::Job,
            ("", "Pod") => Kind::Pod,
            ("", "PersistentVolumeClaim") => Kind::Claim,
            ("", "Service") => Kind::Service,
            ("apiextensions.k8s.io", "CustomResourceDefinition") => Kind::Definition,
            _ if is_built_in_group(group) => Kind::Plain,
            _ => Kind::Custom,
        }
    }

    /// Returns a result if the status says nothing about the current spec. A failure in it would be an old one.
    pub(super) fn check_currency(self, object: &Value) -> Option<Readiness> {
        if !object["metadata"]["deletionTimestamp"].is_null() {
            return Some(Readiness::in_progress("Terminating", "it is being deleted"));
        }
        let is_workload = matches!(self, Kind::Deployment | Kind::StatefulSet | Kind::DaemonSet);
        let is_missing = is_workload && object["status"]["observedGeneration"].as_i64().unwrap_or(0) == 0;
        (is_missing || is_outdated(&object["status"], object)).then(not_observed)
    }

    pub(super) fn judge(self, object: &Value) -> Readiness {
        let not_ready = match self {
            Kind::Deployment => deployment(object),
            Kind::StatefulSet => stateful_set(object),
            Kind::DaemonSet => daemon_set(object),
            Kind::Job => job(object),
            Kind::Pod => pod(object),
            Kind::Claim => claim(object),
            Kind::Service => service(object),
            Kind::Definition => definition(object),
            Kind::Plain => None,
            Kind::Custom => custom(object),
        };
        not_ready.unwrap_or_else(Readiness::ready)
    }
}

/// True if `report` describes an older generation of `object`. `report` is a status or a condition. A generation that
/// is not a number counts as absent.
fn is_outdated(report: &Value, object: &Value) -> bool {
    let generations = report["observedGeneration"].as_i64().zip(object["metadata"]["generation"].as_i64());
    generations.is_some_and(|(observed, current)| observed < current)
}

fn not_observed() -> Readiness {
    Readiness::in_progress("NotObserved", "its controller has not seen the latest spec")
}

fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    items(&object["status"]["conditions"]).iter().find(|condition| condition["type"] == name).unwrap_or(&Value::Null)
}

fn true_condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    Some(condition(object, name)).filter(|condition| condition["status"] == "True")
}

fn explanation(condition: &Value, default: &str) -> String {
    let given = [text(&condition["message"]), text(&condition["reason"])];
    given.into_iter().find(|text| !text.is_empty()).unwrap_or(default).into()
}

fn count(object: &Value, name: &str) -> i64 {
    object["status"][name].as_i64().unwrap_or(0)
}

fn wanted_replicas(object: &Value) -> i64 {
    object["spec"]["replicas"].as_i64().unwrap_or(1)
}

fn updating(updated: i64, wanted: i64) -> Option<Readiness> {
    (updated < wanted).then(|| Readiness::in_progress("Updating", format!("{updated} of {wanted} Pods are updated")))
}

fn surplus(existing: i64, wanted: i64) -> Option<Readiness> {
    (existing > wanted)
        .then(|| Readiness::in_progress("Updating", format!("{existing} Pods exist, and {wanted} are wanted")))
}

fn unavailable(available: i64, wanted: i64) -> Option<Readiness> {
    let message = || format!("{available} of {wanted} Pods are available");
    (available < wanted).then(|| Readiness::in_progress("Unavailable", message()))
}

/// `readyReplicas` and `Available` count old Pods, and `NewReplicaSetAvailable` can be left from an earlier rollout.
fn deployment(object: &Value) -> Option<Readiness> {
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
    let not_ready = pending.or_else(|| unavailable(count(object, "availableReplicas"), wanted))?;
    // A quota or a policy that rejects the Pods shows nowhere else.
    let failure = true_condition(object, "ReplicaFailure");
    Some(failure.map_or(not_ready, |failure| Readiness::in_progress("ReplicaFailure", explanation(failure, ""))))
}

/// The revisions are not compared: with `OnDelete`, `currentRevision` stays old after all Pods were replaced.
fn stateful_set(object: &Value) -> Option<Readiness> {
    let wanted = wanted_replicas(object);
    let partition = object["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64().unwrap_or(0);
    updating(count(object, "updatedReplicas"), wanted.saturating_sub(partition))
        .or_else(|| surplus(count(object, "replicas"), wanted))
        .or_else(|| unavailable(count(object, "availableReplicas"), wanted))
}

fn daemon_set(object: &Value) -> Option<Readiness> {
    let wanted = count(object, "desiredNumberScheduled");
    updating(count(object, "updatedNumberScheduled"), wanted)
        .or_else(|| unavailable(count(object, "numberAvailable"), wanted))
}

fn job(object: &Value) -> Option<Readiness> {
    if let Some(failed) = true_condition(object, "Failed") {
        return Some(Readiness::failed("JobFailed", explanation(failed, "it has failed")));
    }
    true_condition(object, "Complete").is_none().then(|| Readiness::in_progress("Running", "it has not completed"))
}

fn pod(object: &Value) -> Option<Readiness> {
    let ready = condition(object, "Ready");
    match text(&object["status"]["phase"]) {
        "Succeeded" => None,
        "Failed" => Some(Readiness::failed("PodFailed", explanation(&object["status"], "it has failed"))),
        _ if ready["status"] == "True" => None,
        _ => Some(Readiness::in_progress("NotReady", explanation(ready, "it is not ready"))),
    }
}

fn claim(object: &Value) -> Option<Readiness> {
    match text(&object["status"]["phase"]) {
        "Bound" => None,
        "Lost" => Some(Readiness::failed("VolumeLost", "its volume is gone")),
        _ => {
            Some(Readiness::in_progress("NotBound", "it has no volume; some are bound only when a Pod uses the claim"))
        }
    }
}

fn service(object: &Value) -> Option<Readiness> {
    let addresses = [&object["status"]["loadBalancer"]["ingress"], &object["spec"]["externalIPs"]];
    let is_waiting = object["spec"]["type"] == "LoadBalancer" && addresses.iter().all(|list| items(list).is_empty());
    is_waiting.then(|| Readiness::in_progress("NoAddress", "its load balancer has no address"))
}

fn definition(object: &Value) -> Option<Readiness> {
    let names = condition(object, "NamesAccepted");
    if names["status"] == "False" {
        return Some(Readiness::failed("NamesNotAccepted", explanation(names, "its names are taken")));
    }
    true_condition(object, "Established")
        .is_none()
        .then(|| Readiness::in_progress("NotEstablished", "it is not served yet"))
}

fn custom(object: &Value) -> Option<Readiness> {
    let current = |name| true_condition(object, name).filter(|condition| !is_outdated(condition, object));
    if let Some(stalled) = current("Stalled") {
        return Some(Readiness::failed("Stalled", explanation(stalled, "it has stalled")));
    }
    let ready = condition(object, "Ready");
    if ready.is_null() {
        let message = "it has no Ready condition; a kind that never has one needs Controller::ready_when";
        return Some(Readiness::in_progress("NoReadyCondition", message));
    }
    if is_outdated(ready, object) {
        return Some(not_observed());
    }
    if ready["status"] != "True" {
        return Some(Readiness::in_progress("NotReady", explanation(ready, "it is not ready")));
    }
    current("Reconciling")
        .map(|busy| Readiness::in_progress("Reconciling", explanation(busy, "it is being reconciled")))
}
