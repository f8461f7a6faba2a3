//! [`Container`]: the status of one container, and the steps by which a kubelet changes it.

use crate::objects::text;
use serde_json::{Value, json};

/// How a container's process ends.
#[derive(Clone, Copy)]
pub(super) struct Exit {
    code: u8,
    reason: &'static str,
}

impl Exit {
    pub(super) const COMPLETED: Exit = Exit { code: 0, reason: "Completed" };
    pub(super) const ERROR: Exit = Exit { code: 1, reason: "Error" };
    pub(super) const OOM_KILLED: Exit = Exit { code: 137, reason: "OOMKilled" };
}

pub(super) struct Container<'a> {
    spec: &'a Value,
    now: &'a str,
    has_new_image: bool,
    state: Value,
    last_state: Value,
    restarts: u64,
}

impl<'a> Container<'a> {
    /// `statuses` are those of all containers of the Pod.
    pub(super) fn new(spec: &'a Value, statuses: &[Value], now: &'a str) -> Self {
        let status = statuses.iter().find(|it| it["name"] == spec["name"]).unwrap_or(&Value::Null);
        Container {
            spec,
            now,
            has_new_image: status["image"] != spec["image"],
            state: status["state"].clone(),
            last_state: status.get("lastState").cloned().unwrap_or(json!({})),
            restarts: status["restartCount"].as_u64().unwrap_or_default(),
        }
    }

    pub(super) fn create(&mut self) {
        self.replace(json!({"waiting": {"reason": "ContainerCreating"}}));
    }

    /// Starts or restarts the container, unless it already runs the image of its spec.
    pub(super) fn run(&mut self) {
        if self.is("running") && !self.has_new_image {
            return;
        }
        self.restarts += u64::from(self.has_run());
        self.replace(json!({"running": {"startedAt": self.now}}));
    }

    pub(super) fn run_until(&mut self, exit: Exit) {
        self.run();
        self.terminate(exit);
    }

    /// One step towards `CrashLoopBackOff`. A kubelet backs off only after the first restart.
    pub(super) fn crash(&mut self, exit: Exit) {
        let is_same_crash = |state: &Value| state["terminated"]["reason"] == exit.reason && !self.has_new_image;
        if self.waiting_reason() == "CrashLoopBackOff" && is_same_crash(&self.last_state) {
            return;
        }
        if self.restarts > 0 && is_same_crash(&self.state) {
            let message = format!("back-off restarting failed container={}", text(self.spec, "/name"));
            self.replace(json!({"waiting": {"reason": "CrashLoopBackOff", "message": message}}));
        } else {
            self.run_until(exit);
        }
    }

    /// One step towards `ImagePullBackOff`.
    pub(super) fn fail_to_pull(&mut self) {
        let image = &self.spec["image"];
        let error = format!("failed to pull and unpack image {image}: not found");
        let waiting = if matches!(self.waiting_reason(), "ErrImagePull" | "ImagePullBackOff") {
            let message = format!("Back-off pulling image {image}: ErrImagePull: {error}");
            json!({"reason": "ImagePullBackOff", "message": message})
        } else {
            json!({"reason": "ErrImagePull", "message": error})
        };
        self.replace(json!({"waiting": waiting}));
    }

    pub(super) fn has_run(&self) -> bool {
        self.is("running") || self.is("terminated") || self.last_state["terminated"].is_object()
    }

    pub(super) fn status(&self, is_ready: bool, image_id: &str) -> Value {
        json!({
            "name": self.spec["name"],
            "image": self.spec["image"],
            "imageID": image_id,
            "ready": is_ready,
            "started": self.is("running"),
            "restartCount": self.restarts,
            "state": self.state,
            "lastState": self.last_state,
        })
    }

    /// Stops the process if it runs, and keeps its end as the last state.
    fn replace(&mut self, state: Value) {
        if self.is("running") {
            self.terminate(Exit::COMPLETED);
        }
        if self.is("terminated") {
            self.last_state = self.state.take();
        }
        self.state = state;
    }

    fn terminate(&mut self, Exit { code, reason }: Exit) {
        let started = &self.state["running"]["startedAt"];
        self.state =
            json!({"terminated": {"exitCode": code, "reason": reason, "startedAt": started, "finishedAt": self.now}});
    }

    fn is(&self, state: &str) -> bool {
        self.state[state].is_object()
    }

    fn waiting_reason(&self) -> &str {
        text(&self.state, "/waiting/reason")
    }
}
