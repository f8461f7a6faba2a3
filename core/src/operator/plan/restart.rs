//! [`Restart`]: decides whether a change replaces a workload's Pods, and whether a deletion stops them.

use super::ObjectName;
use crate::operator::children::Dependents;
use crate::operator::json::items;
use serde_json::Value;

/// When the Pods are replaced.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Restart {
    Now,
    /// The update strategy is `OnDelete`.
    OnDelete,
    Paused,
    /// A StatefulSet's partition covers all of its Pods.
    Partitioned,
}

/// How a kind of workload reacts to a change of its spec.
enum Workload {
    /// The workload replaces its Pods when its template changes.
    Rolling,
    /// The workload keeps its Pods when its template changes.
    ReplicaSet,
    Pod,
}

impl Workload {
    fn of(object: &ObjectName) -> Option<Self> {
        match (object.group.as_str(), object.kind.as_str()) {
            ("apps", "Deployment" | "StatefulSet" | "DaemonSet") => Some(Workload::Rolling),
            ("apps", "ReplicaSet") | ("", "ReplicationController") => Some(Workload::ReplicaSet),
            ("", "Pod") => Some(Workload::Pod),
            _ => None,
        }
    }
}

impl Restart {
    pub(super) fn of_change(object: &ObjectName, before: &Value, after: &Value) -> Option<Self> {
        let workload = Workload::of(object).filter(|_| keeps_running(before, after))?;
        match workload {
            Workload::Rolling if before["spec"]["template"] != after["spec"]["template"] => Some(Restart::of(after)),
            Workload::Rolling => is_resumed(before, after).then_some(Restart::Now),
            Workload::ReplicaSet => None,
            Workload::Pod => (!images(before).eq(images(after))).then_some(Restart::Now),
        }
    }

    pub(super) fn of_recreation(
        object: &ObjectName,
        before: &Value,
        after: &Value,
        dependents: Dependents,
    ) -> Option<Self> {
        match (Workload::of(object)?, dependents) {
            (Workload::Pod, _) | (_, Dependents::Delete) => keeps_running(before, after).then_some(Restart::Now),
            (Workload::Rolling | Workload::ReplicaSet, Dependents::Orphan) => Restart::of_change(object, before, after),
        }
    }

    /// When this workload replaces Pods that have an old template.
    fn of(workload: &Value) -> Self {
        let spec = &workload["spec"];
        let partition = spec["updateStrategy"]["rollingUpdate"]["partition"].as_i64();
        if spec["paused"] == true {
            Restart::Paused
        } else if spec["updateStrategy"]["type"] == "OnDelete" {
            Restart::OnDelete
        } else if partition.is_some_and(|partition| partition >= spec["replicas"].as_i64().unwrap_or(1)) {
            Restart::Partitioned
        } else {
            Restart::Now
        }
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Restart::Now => "now",
            Restart::OnDelete => "onDelete",
            Restart::Paused => "paused",
            Restart::Partitioned => "partitioned",
        }
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            Restart::Now => "restarts Pods",
            Restart::OnDelete => "restarts Pods once they are deleted",
            Restart::Paused => "restarts Pods once it is resumed",
            Restart::Partitioned => "restarts Pods once its partition is lowered",
        }
    }
}

/// True if deleting `stored` with these `DeleteOptions` stops Pods. If it is null, the object is assumed to have some.
pub(super) fn deletion_stops_pods(object: &ObjectName, stored: &Value, options: &Value) -> bool {
    let status = &stored["status"];
    let has_pods = match (Workload::of(object), object.group.as_str(), object.kind.as_str()) {
        (Some(Workload::Pod), ..) => return status["phase"] != "Succeeded" && status["phase"] != "Failed",
        (Some(Workload::Rolling | Workload::ReplicaSet), ..) => stored["spec"]["replicas"] != 0,
        (None, "batch", "Job") => stored.is_null() || status["active"].as_i64().is_some_and(|active| active > 0),
        (None, "batch", "CronJob") => stored.is_null() || !items(&status["active"]).is_empty(),
        (None, ..) => false,
    };
    has_pods && dependents(object, stored, options) == Dependents::Delete
}

/// The server goes by the options, then by the object's finalizers, and then by the default of its kind.
fn dependents(object: &ObjectName, stored: &Value, options: &Value) -> Dependents {
    let has_finalizer = |name: &str| items(&stored["metadata"]["finalizers"]).iter().any(|entry| entry == name);
    let orphans = match (options["orphanDependents"].as_bool(), options["propagationPolicy"].as_str()) {
        (Some(orphans), _) => orphans,
        (None, Some(policy)) => policy == "Orphan",
        (None, None) if has_finalizer("orphan") => true,
        (None, None) if has_finalizer("foregroundDeletion") => false,
        (None, None) => matches!(object.kind.as_str(), "Job" | "ReplicationController"),
    };
    if orphans { Dependents::Orphan } else { Dependents::Delete }
}

fn keeps_running(before: &Value, after: &Value) -> bool {
    before["spec"]["replicas"] != 0 && after["spec"]["replicas"] != 0
}

/// True if the change lets go of a rollout that was waiting.
fn is_resumed(before: &Value, after: &Value) -> bool {
    let count = |name: &str| before["status"][name].as_i64().unwrap_or(0);
    let has_old_pods = count("updatedReplicas") < count("replicas")
        || count("updatedNumberScheduled") < count("currentNumberScheduled");
    let partition = |workload: &Value| workload["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64();
    let was_waiting =
        Restart::of(before) != Restart::Now || partition(before).unwrap_or(0) > partition(after).unwrap_or(0);
    has_old_pods && was_waiting && Restart::of(after) == Restart::Now
}

fn images(pod: &Value) -> impl Iterator<Item = &Value> {
    let containers = items(&pod["spec"]["initContainers"]).iter().chain(items(&pod["spec"]["containers"]));
    containers.map(|container| &container["image"])
}
