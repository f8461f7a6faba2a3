//! The common custom kinds that the general rules in `custom` would misjudge.

use super::Readiness;
use super::status::{explanation, not_observed, surplus, unavailable, updating, whole_status};
use crate::json::{members, text};
use crate::view::{WorkloadView, condition, metadata};
use alloc::format;
use serde_json::Value;

/// True if any table here has the kind.
pub(super) fn has_entry(group: &str, kind: &str) -> bool {
    is_configuration(group, kind) || !required_conditions(group, kind).is_empty() || rule(group, kind).is_some()
}

/// True for kinds that another program only reads. The schema of most has a status, but that normally stays empty.
pub(super) fn is_configuration(group: &str, kind: &str) -> bool {
    match (group, kind) {
        ("monitoring.coreos.com", "ServiceMonitor" | "PodMonitor" | "Probe" | "ScrapeConfig")
        | ("monitoring.coreos.com", "PrometheusRule" | "AlertmanagerConfig")
        | ("networking.istio.io" | "security.istio.io" | "telemetry.istio.io" | "extensions.istio.io", _)
        | ("gateway.networking.k8s.io", "ReferenceGrant")
        | ("apiextensions.crossplane.io", "Composition" | "EnvironmentConfig") => true,
        (_, "ProviderConfig" | "ClusterProviderConfig") => {
            group.ends_with(".crossplane.io") || group.ends_with(".upbound.io")
        }
        _ => false,
    }
}

/// The conditions that together take the place of `Ready`.
pub(super) fn required_conditions(group: &str, kind: &str) -> &'static [&'static str] {
    match (group, kind) {
        ("gateway.networking.k8s.io", "Gateway") => &["Programmed"],
        ("apiextensions.crossplane.io", "CompositeResourceDefinition") => &["Established"],
        ("rabbitmq.com", "RabbitmqCluster") => &["ReconcileSuccess", "ClusterAvailable", "AllReplicasReady"],
        _ => &[],
    }
}

/// A rule that replaces the general ones. It returns `None` if the object is ready.
pub(super) fn rule(group: &str, kind: &str) -> Option<fn(&Value) -> Option<Readiness>> {
    match (group, kind) {
        ("argoproj.io", "Rollout") => Some(argo_rollout),
        _ => None,
    }
}

/// Its conditions stay true between the steps of a canary. Releases before 1.0 have no `phase`.
fn argo_rollout(object: &Value) -> Option<Readiness> {
    let status = &object["status"];
    // With `workloadRef`, the template is in another object, which has a generation of its own.
    let workload = metadata(object).annotation("rollout.argoproj.io/workload-generation");
    let observed = status["workloadObservedGeneration"].as_str();
    if members(status).next().is_none() || (workload.is_some() && observed.is_some() && workload != observed) {
        return Some(not_observed());
    }
    let progressing = condition(object, "Progressing");
    let rollout = WorkloadView(object);
    let wanted = rollout.wanted_replicas();
    match text(&status["phase"]) {
        "Degraded" => Some(Readiness::failed("Degraded", explanation(whole_status(object), "it is degraded"))),
        _ if progressing.is_false() => {
            Some(Readiness::failed("Degraded", explanation(progressing, "it makes no progress")))
        }
        "Healthy" | "" => updating(rollout.updated_replicas(), wanted)
            .or_else(|| surplus(rollout.replicas(), wanted))
            .or_else(|| unavailable(rollout.available_replicas(), wanted)),
        phase => Some(Readiness::in_progress(
            "Updating",
            explanation(whole_status(object), &format!("its phase is {phase}")),
        )),
    }
}
