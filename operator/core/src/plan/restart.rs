//! [`Restart`]: decides whether a change replaces a workload's Pods, and whether a deletion stops them.

use super::ObjectName;
use crate::children::Dependents;
use crate::view::{ContainerView, PodView, WorkloadView, metadata};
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
            Workload::Rolling if WorkloadView(before).template() != WorkloadView(after).template() => {
                Some(Restart::of(after))
            }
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
        if is_active_job(object, before) {
            return (dependents == Dependents::Delete).then_some(Restart::Now);
        }
        match (Workload::of(object)?, dependents) {
            (Workload::Pod, _) | (_, Dependents::Delete) => keeps_running(before, after).then_some(Restart::Now),
            (Workload::Rolling | Workload::ReplicaSet, Dependents::Orphan) => Restart::of_change(object, before, after),
        }
    }

    /// When this workload replaces Pods that have an old template.
    fn of(workload: &Value) -> Self {
        let workload = WorkloadView(workload);
        if workload.is_paused() {
            Restart::Paused
        } else if workload.update_strategy() == "OnDelete" {
            Restart::OnDelete
        } else if workload.partition().is_some_and(|partition| partition >= workload.wanted_replicas()) {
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
    let has_pods = match Workload::of(object) {
        Some(Workload::Pod) => return !PodView(stored).has_ended(),
        Some(Workload::Rolling | Workload::ReplicaSet) => !WorkloadView(stored).is_scaled_to_zero(),
        None => is_active_job(object, stored),
    };
    has_pods && dependents(object, stored, options) == Dependents::Delete
}

/// True for a Job or CronJob that is running, or whose state is unknown because `stored` is null.
fn is_active_job(object: &ObjectName, stored: &Value) -> bool {
    match (object.group.as_str(), object.kind.as_str()) {
        ("batch", "Job") => stored.is_null() || WorkloadView(stored).active_pods() > 0,
        ("batch", "CronJob") => stored.is_null() || WorkloadView(stored).active_jobs().next().is_some(),
        _ => false,
    }
}

/// The server goes by the options, then by the object's finalizers, and then by the default of its kind.
fn dependents(object: &ObjectName, stored: &Value, options: &Value) -> Dependents {
    let has_finalizer = |name: &str| metadata(stored).finalizers().any(|entry| entry == name);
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
    !WorkloadView(before).is_scaled_to_zero() && !WorkloadView(after).is_scaled_to_zero()
}

/// True if the change lets go of a rollout that was waiting.
fn is_resumed(before: &Value, after: &Value) -> bool {
    let has_old_pods = WorkloadView(before).has_outdated_replicas() || WorkloadView(before).has_outdated_daemons();
    let partition = |workload| WorkloadView(workload).partition().unwrap_or(0);
    let was_waiting = Restart::of(before) != Restart::Now || partition(before) > partition(after);
    has_old_pods && was_waiting && Restart::of(after) == Restart::Now
}

fn images(pod: &Value) -> impl Iterator<Item = Option<&str>> {
    PodView(pod).init_containers().chain(PodView(pod).containers()).map(ContainerView::image)
}
