//! [`PodState`], and the status that a kubelet would report for it.

use crate::objects::{items, text};
use serde_json::{Value, json};

/// The state to which [`Cluster::run_pods`](crate::Cluster::run_pods) brings a Pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PodState {
    /// The containers have not started. The phase is `Pending`, as for a new Pod.
    Pending,
    /// The phase is `Running`, and the `Ready` condition is true.
    Ready,
    /// The phase is `Running`, but the `Ready` condition is false, as when a readiness probe fails.
    Failing,
    /// The containers have exited with code 0. The phase is `Succeeded`, which is final.
    Succeeded,
    /// The containers have exited with code 1. The phase is `Failed`, which is final.
    Failed,
}

impl PodState {
    pub(crate) fn of(pod: &Value) -> PodState {
        let is_ready =
            items(pod, "/status/conditions").iter().any(|it| it["type"] == "Ready" && it["status"] == "True");
        match text(pod, "/status/phase") {
            "Running" if is_ready => PodState::Ready,
            "Running" => PodState::Failing,
            "Succeeded" => PodState::Succeeded,
            "Failed" => PodState::Failed,
            _ => PodState::Pending,
        }
    }

    pub(crate) fn is_final(self) -> bool {
        matches!(self, PodState::Succeeded | PodState::Failed)
    }

    /// A merge patch for the status of `pod`. It has no IP address, so that nothing tries to connect to the Pod.
    pub(crate) fn status(self, pod: &Value, now: &str) -> Value {
        let started = pod["status"]["startTime"].as_str().unwrap_or(now);
        let exited = |code: u8, reason: &str| json!({"terminated": {"exitCode": code, "reason": reason, "startedAt": started, "finishedAt": now}});
        let (phase, container_state) = match self {
            PodState::Pending => ("Pending", json!({"waiting": {"reason": "ContainerCreating"}})),
            PodState::Ready | PodState::Failing => ("Running", json!({"running": {"startedAt": started}})),
            PodState::Succeeded => ("Succeeded", exited(0, "Completed")),
            PodState::Failed => ("Failed", exited(1, "Error")),
        };
        let container_status = |container: &Value| {
            json!({
                "name": container["name"],
                "image": container["image"],
                "imageID": "",
                "ready": self == PodState::Ready,
                "started": phase == "Running",
                "restartCount": 0,
                "state": container_state,
            })
        };
        let containers: Vec<Value> = items(pod, "/spec/containers").iter().map(container_status).collect();
        json!({
            "phase": phase,
            "startTime": started,
            "conditions": self.conditions(pod, now),
            "containerStatuses": containers,
        })
    }

    /// Keeps the conditions of others, and the transition times of those that do not change.
    fn conditions(self, pod: &Value, now: &str) -> Vec<Value> {
        let is_ready = self == PodState::Ready;
        let mut conditions = items(pod, "/status/conditions").to_vec();
        for (kind, holds) in [("Initialized", true), ("ContainersReady", is_ready), ("Ready", is_ready)] {
            let status = if holds { "True" } else { "False" };
            let condition = json!({"type": kind, "status": status, "lastTransitionTime": now});
            match conditions.iter_mut().find(|it| it["type"] == kind) {
                Some(old) if old["status"] == status => {}
                Some(old) => *old = condition,
                None => conditions.push(condition),
            }
        }
        conditions
    }
}

/// True if the spec of a container has another image than its status.
pub(crate) fn has_outdated_image(pod: &Value) -> bool {
    items(pod, "/status/containerStatuses").iter().any(|status| {
        items(pod, "/spec/containers").iter().any(|it| it["name"] == status["name"] && it["image"] != status["image"])
    })
}
