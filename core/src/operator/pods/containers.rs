//! The causes in the status of a container.
//!
//! Termination messages, and the output of probes and hooks, can hold a password. Nothing here copies them.

use super::cause::{BRIEF, Cause, Evidence, SLOW, STALLED, age};
use super::events::EventQuery;
use crate::operator::json::{items, text};
use crate::operator::ready_notes::condition;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// A container that has run for this many seconds has left its crash loop.
const RECOVERED: u64 = 300;

const SIGTERM_EXIT: i64 = 143;

/// The causes in all containers of `pod`, in the order in which they start.
pub(super) fn container_causes(pod: &Value, now: u64) -> Vec<Cause> {
    let mut causes = Vec::new();
    for (specs, statuses) in [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")] {
        for spec in items(&pod["spec"][specs]) {
            let status = items(&pod["status"][statuses]).iter().find(|status| status["name"] == spec["name"]);
            let Some(status) = status else { continue };
            let container = Container { pod, spec, status, is_init: specs == "initContainers", now };
            causes.extend(container.not_created().or_else(|| container.crash()));
            causes.extend(container.hang());
        }
    }
    causes
}

struct Container<'a> {
    pod: &'a Value,
    spec: &'a Value,
    status: &'a Value,
    is_init: bool,
    now: u64,
}

impl Container<'_> {
    fn not_created(&self) -> Option<Cause> {
        let waiting = &self.status["state"]["waiting"];
        let image = text(&self.spec["image"]);
        let has_run = self.status["lastState"]["terminated"].is_object();
        match text(&waiting["reason"]) {
            "" | "ContainerCreating" | "PodInitializing" | "CrashLoopBackOff" => None,
            "ErrImagePull" | "ImagePullBackOff" | "RegistryUnavailable" | "SignatureValidationFailed" => {
                Some(self.cause(format!("cannot pull the image {image}")))
            }
            reason @ ("InvalidImageName" | "ErrImageNeverPull") => {
                Some(self.cause(format!("cannot use the image {image} ({reason})")))
            }
            _ if age(&self.pod["metadata"]["creationTimestamp"], self.now) < BRIEF => None,
            reason @ ("CreateContainerConfigError" | "CreateContainerError") => {
                let expands_variables =
                    items(&self.spec["volumeMounts"]).iter().any(|it| it["subPathExpr"].is_string());
                let detail = if has_run || expands_variables { "" } else { text(&waiting["message"]) };
                Some(self.cause(format!("cannot be created ({reason})")).with_detail(detail))
            }
            // These alternate with the back-off.
            _ if has_run => None,
            reason => Some(self.cause(format!("cannot start ({reason})"))),
        }
    }

    /// It is the same in each state of a crash loop.
    fn crash(&self) -> Option<Cause> {
        let mut ends = ["state", "lastState"].into_iter().map(|state| &self.status[state]["terminated"]);
        let end = ends.find(|end| end.is_object())?;
        let code = end["exitCode"].as_i64().unwrap_or(0);
        let is_done = code == 0 && (self.runs_once() || self.pod["spec"]["restartPolicy"] != "Always");
        // By a new image, or a reboot of the node.
        let was_stopped = end["reason"] == "Unknown"
            || (matches!(code, 0 | SIGTERM_EXIT) && self.status["restartCount"].as_i64() < Some(2));
        if is_done || was_stopped || self.running_for() >= RECOVERED {
            return None;
        }
        let has_probe = self.spec["livenessProbe"].is_object() || self.spec["startupProbe"].is_object();
        let cause = match text(&end["reason"]) {
            "OOMKilled" => self.cause("ran out of memory (OOMKilled)".into()),
            "StartError" | "ContainerCannotRun" => self.cause("cannot run its command (StartError)".into()),
            _ => Cause {
                events: has_probe.then(|| EventQuery::new(self.pod, self.spec["name"].as_str())),
                ..self.cause(format!("exited with code {code}"))
            },
        };
        Some(Cause { evidence: if self.status["ready"] == true { Evidence::Past } else { Evidence::Certain }, ..cause })
    }

    /// A startup probe has its own limit, after which the container is stopped.
    fn hang(&self) -> Option<Cause> {
        if self.runs_once() {
            return (self.running_for() >= STALLED).then(|| self.cause("has not finished for minutes".into()));
        }
        let probe = &self.spec["readinessProbe"];
        let seconds = |name: &str| probe[name].as_u64().unwrap_or(0);
        let probed_for = self.running_for().saturating_sub(seconds("initialDelaySeconds"));
        let failing_for = probed_for.min(age(&condition(self.pod, "Ready")["lastTransitionTime"], self.now));
        let is_failing = probe.is_object() && self.status["ready"] != true && self.status["started"] != false;
        (is_failing && failing_for >= SLOW.max(seconds("periodSeconds").saturating_mul(2)))
            .then(|| self.cause("fails its readiness probe".into()))
    }

    fn runs_once(&self) -> bool {
        self.is_init && self.spec["restartPolicy"] != "Always"
    }

    fn running_for(&self) -> u64 {
        age(&self.status["state"]["running"]["startedAt"], self.now)
    }

    fn cause(&self, what: String) -> Cause {
        let noun = if self.is_init { "init container" } else { "container" };
        Cause::new(format!("{noun} {} of Pod {} {what}", text(&self.spec["name"]), text(&self.pod["metadata"]["name"])))
    }
}
