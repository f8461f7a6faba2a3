//! [`PodState`], and the status that a kubelet would report for it.

mod container;
#[cfg(test)]
mod tests;

use crate::objects::{items, text};
use container::{Container, Exit};
use serde_json::{Value, json};

/// Marks the containers that a rule has put into a back-off, as opposed to those whose status a test has patched.
const BACK_OFF_IMAGE_ID: &str = "testkit://back-off";

/// The state to which [`Cluster::run_pods`](crate::Cluster::run_pods) brings a Pod.
///
/// It applies to each container, except init containers. A back-off has no timer, and lasts until the rule returns
/// another state. For a Pod that is ready between its crashes, alternate between `Ready` and `CrashLoopBackOff`: each
/// restart raises `restartCount` and keeps the crash in `lastState`.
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
    /// The images cannot be pulled. The containers wait with `ErrImagePull`, and then with `ImagePullBackOff`.
    #[doc(alias = "ErrImagePull")]
    ImagePullBackOff,
    /// The containers exit with code 1. After their first restart, they wait with `CrashLoopBackOff`. With
    /// `restartPolicy: Never`, the Pod fails instead.
    CrashLoopBackOff,
    /// Like [`CrashLoopBackOff`](Self::CrashLoopBackOff), with code 137 and the reason `OOMKilled`.
    OomKilled,
}

impl PodState {
    /// Reads only the phase and the readiness, so a back-off counts as `Pending` or `Failing`.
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

    fn backs_off(self) -> bool {
        matches!(self, PodState::ImagePullBackOff | PodState::CrashLoopBackOff | PodState::OomKilled)
    }

    /// A merge patch that takes the status of `pod` one step towards this state, or `None` if no step is left.
    pub(crate) fn next_status(self, pod: &Value, now: &str) -> Option<Value> {
        let current = PodState::of(pod);
        let containers = items(pod, "/status/containerStatuses");
        let is_in_back_off = containers.iter().any(|it| it["imageID"] == BACK_OFF_IMAGE_ID);
        if current.is_final() || (self == current && !is_in_back_off && !has_outdated_image(pod)) {
            return None;
        }
        let status = self.status(pod, now);
        let has_arrived = self.backs_off() && items(&status, "/containerStatuses") == containers;
        (!has_arrived).then_some(status)
    }

    /// The status has no IP address, so that nothing tries to connect to the Pod.
    fn status(self, pod: &Value, now: &str) -> Value {
        let image_id = if self.backs_off() { BACK_OFF_IMAGE_ID } else { "" };
        let mut containers = Vec::new();
        let mut has_run = false;
        for spec in items(pod, "/spec/containers") {
            let mut container = Container::new(spec, items(pod, "/status/containerStatuses"), now);
            self.advance(&mut container);
            has_run |= container.has_run();
            containers.push(container.status(self == PodState::Ready, image_id));
        }
        let phase = match self {
            PodState::ImagePullBackOff if has_run => "Running",
            PodState::Pending | PodState::ImagePullBackOff => "Pending",
            PodState::CrashLoopBackOff | PodState::OomKilled if pod["spec"]["restartPolicy"] == "Never" => "Failed",
            PodState::Ready | PodState::Failing | PodState::CrashLoopBackOff | PodState::OomKilled => "Running",
            PodState::Succeeded => "Succeeded",
            PodState::Failed => "Failed",
        };
        json!({
            "phase": phase,
            "startTime": pod["status"]["startTime"].as_str().unwrap_or(now),
            "conditions": self.conditions(pod, phase, now),
            "containerStatuses": containers,
        })
    }

    fn advance(self, container: &mut Container<'_>) {
        match self {
            PodState::Pending => container.create(),
            PodState::Ready | PodState::Failing => container.run(),
            PodState::Succeeded => container.run_until(Exit::COMPLETED),
            PodState::Failed => container.run_until(Exit::ERROR),
            PodState::ImagePullBackOff => container.fail_to_pull(),
            PodState::CrashLoopBackOff => container.crash(Exit::ERROR),
            PodState::OomKilled => container.crash(Exit::OOM_KILLED),
        }
    }

    /// Keeps the conditions of others, and the transition times of those that do not change.
    fn conditions(self, pod: &Value, phase: &str, now: &str) -> Vec<Value> {
        let unready_reason = match phase {
            "Succeeded" => "PodCompleted",
            "Failed" => "PodFailed",
            _ => "ContainersNotReady",
        };
        let is_ready = self == PodState::Ready;
        let mut conditions = items(pod, "/status/conditions").to_vec();
        for (kind, holds) in [("Initialized", true), ("ContainersReady", is_ready), ("Ready", is_ready)] {
            let status = if holds { "True" } else { "False" };
            let reason = if holds { "" } else { unready_reason };
            let condition = json!({"type": kind, "status": status, "reason": reason, "lastTransitionTime": now});
            match conditions.iter_mut().find(|it| it["type"] == kind) {
                Some(old) if old["status"] == status => old["reason"] = reason.into(),
                Some(old) => *old = condition,
                None => conditions.push(condition),
            }
        }
        conditions
    }
}

/// True if the spec of a container has another image than its status.
fn has_outdated_image(pod: &Value) -> bool {
    items(pod, "/status/containerStatuses").iter().any(|status| {
        items(pod, "/spec/containers").iter().any(|it| it["name"] == status["name"] && it["image"] != status["image"])
    })
}
