//! The causes in the status of a container.
//!
//! Termination messages, and the output of probes and hooks, can hold a password. Nothing here copies them.

use super::cause::{BRIEF, Cause, Evidence, SLOW, STALLED};
use super::events::EventQuery;
use crate::view::{ContainerStatusView, ContainerView, PodView};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// A container that has run for this many seconds has left its crash loop.
const RECOVERED: u64 = 300;

const SIGTERM_EXIT: i64 = 143;

/// The causes in all containers of `pod`, in the order in which they start.
pub(super) fn container_causes(pod: PodView<'_>, now: u64) -> Vec<Cause> {
    let mut causes = Vec::new();
    for (is_init, specs, statuses) in [
        (true, pod.init_containers(), pod.init_container_statuses()),
        (false, pod.containers(), pod.container_statuses()),
    ] {
        for spec in specs {
            let Some(status) = statuses.clone().find(|status| status.name() == spec.name()) else { continue };
            let container = Container { pod, spec, status, is_init, now };
            causes.extend(container.not_created().or_else(|| container.crash()));
            causes.extend(container.hang());
        }
    }
    causes
}

struct Container<'a> {
    pod: PodView<'a>,
    spec: ContainerView<'a>,
    status: ContainerStatusView<'a>,
    is_init: bool,
    now: u64,
}

impl Container<'_> {
    fn not_created(&self) -> Option<Cause> {
        let waiting = self.status.waiting();
        let image = self.spec.image().unwrap_or_default();
        let has_run = self.status.last_terminated().exists();
        match waiting.reason() {
            "" | "ContainerCreating" | "PodInitializing" | "CrashLoopBackOff" => None,
            "ErrImagePull" | "ImagePullBackOff" | "RegistryUnavailable" | "SignatureValidationFailed" => {
                Some(self.cause(format!("cannot pull the image {image}")))
            }
            reason @ ("InvalidImageName" | "ErrImageNeverPull") => {
                Some(self.cause(format!("cannot use the image {image} ({reason})")))
            }
            _ if self.pod.metadata().created().age(self.now) < BRIEF => None,
            reason @ ("CreateContainerConfigError" | "CreateContainerError") => {
                let expands_variables = self.spec.volume_mounts().iter().any(|it| it["subPathExpr"].is_string());
                let detail = if has_run || expands_variables { "" } else { waiting.message() };
                Some(self.cause(format!("cannot be created ({reason})")).with_detail(detail))
            }
            // These alternate with the back-off.
            _ if has_run => None,
            reason => Some(self.cause(format!("cannot start ({reason})"))),
        }
    }

    /// It is the same in each state of a crash loop.
    fn crash(&self) -> Option<Cause> {
        let end = [self.status.terminated(), self.status.last_terminated()].into_iter().find(|end| end.exists())?;
        let code = end.exit_code();
        let is_done = code == 0 && (self.runs_once() || self.pod.restart_policy() != "Always");
        // By a new image, or a reboot of the node.
        let was_stopped =
            end.reason() == "Unknown" || (matches!(code, 0 | SIGTERM_EXIT) && self.status.restart_count() < 2);
        if is_done || was_stopped || self.running_for() >= RECOVERED {
            return None;
        }
        let has_probe = self.spec.liveness_probe().exists() || self.spec.startup_probe().exists();
        let cause = match end.reason() {
            "OOMKilled" => self.cause("ran out of memory (OOMKilled)".into()),
            "StartError" | "ContainerCannotRun" => self.cause("cannot run its command (StartError)".into()),
            _ => Cause {
                events: has_probe.then(|| EventQuery::new(self.pod.metadata(), self.spec.name())),
                ..self.cause(format!("exited with code {code}"))
            },
        };
        Some(Cause { evidence: if self.status.is_ready() { Evidence::Past } else { Evidence::Certain }, ..cause })
    }

    /// A startup probe has its own limit, after which the container is stopped.
    fn hang(&self) -> Option<Cause> {
        if self.runs_once() {
            return (self.running_for() >= STALLED).then(|| self.cause("has not finished for minutes".into()));
        }
        let probe = self.spec.readiness_probe();
        let probed_for = self.running_for().saturating_sub(probe.initial_delay_seconds().unwrap_or(0));
        let failing_for = probed_for.min(self.pod.condition("Ready").last_transition().age(self.now));
        let is_failing = probe.exists() && !self.status.is_ready() && self.status.has_started() != Some(false);
        (is_failing && failing_for >= SLOW.max(probe.period_seconds().unwrap_or(0).saturating_mul(2)))
            .then(|| self.cause("fails its readiness probe".into()))
    }

    fn runs_once(&self) -> bool {
        self.is_init && self.spec.restart_policy() != "Always"
    }

    fn running_for(&self) -> u64 {
        self.status.running_since().age(self.now)
    }

    fn cause(&self, what: String) -> Cause {
        let noun = if self.is_init { "init container" } else { "container" };
        Cause::new(format!("{noun} {} of Pod {} {what}", self.spec.name().unwrap_or_default(), self.pod.name()))
    }
}
