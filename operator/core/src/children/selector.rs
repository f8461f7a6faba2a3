//! Which Pods a workload selects, and whether it will adopt them if it is recreated.

use crate::json::{items, members, text};
use crate::view::{WorkloadView, metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The label selector of a workload's Pods of all templates, if it has one.
pub(crate) fn pod_selector(workload: &Value) -> Option<String> {
    let selector = WorkloadView(workload).selector();
    let labels = required_labels(selector).map(|(name, value)| format!("{name}={}", text(value)));
    let expressions = items(&selector["matchExpressions"]).iter().map(|requirement| {
        let key = text(&requirement["key"]);
        let values = Vec::from_iter(items(&requirement["values"]).iter().map(text)).join(",");
        match text(&requirement["operator"]) {
            "Exists" => key.into(),
            "DoesNotExist" => format!("!{key}"),
            operator => format!("{key} {} ({values})", operator.to_ascii_lowercase()),
        }
    });
    Some(Vec::from_iter(labels.chain(expressions)).join(",")).filter(|terms| !terms.is_empty())
}

/// Why a new object with this `selector` may leave Pods of `live` without an owner, if it may.
pub(super) fn stranded_pods(selector: &Value, live: &Value) -> Option<&'static str> {
    let old = WorkloadView(live).selector();
    if selector == old || selector.is_null() {
        return None;
    }
    if !matches(selector, metadata(WorkloadView(live).template()).labels()) {
        return Some("its new selector would not match the Pods that are running");
    }
    // A Pod of an earlier template is only known to have the labels that the old selector requires.
    let is_implied = items(&selector["matchExpressions"]).is_empty() && matches(selector, &old["matchLabels"]);
    (!is_implied && has_outdated_pods(live))
        .then_some("its new selector may not match the Pods that are not updated yet")
}

/// True if the StatefulSet `new` has a claim template that the Pods of `live` lack.
pub(super) fn adds_claim(new: &Value, live: &Value) -> bool {
    let names = |set| WorkloadView(set).claim_templates().map(|claim| claim.metadata().stated_name());
    names(new).any(|name| names(live).all(|old| old != name))
}

fn matches(selector: &Value, labels: &Value) -> bool {
    let holds = |requirement: &Value| {
        let value = &labels[text(&requirement["key"])];
        let is_listed = items(&requirement["values"]).contains(value);
        match text(&requirement["operator"]) {
            "In" => is_listed,
            "NotIn" => !is_listed,
            "Exists" => !value.is_null(),
            "DoesNotExist" => value.is_null(),
            _ => false,
        }
    };
    required_labels(selector).all(|(name, value)| labels[name] == *value)
        && items(&selector["matchExpressions"]).iter().all(holds)
}

/// Some kinds have a plain map of labels as their selector.
fn required_labels(selector: &Value) -> impl Iterator<Item = (&String, &Value)> {
    members(&selector["matchLabels"]).chain(members(selector).filter(|(_, value)| value.is_string()))
}

fn has_outdated_pods(live: &Value) -> bool {
    let workload = WorkloadView(live);
    let observed = workload.observed_generation();
    let is_behind = observed.is_some() && observed != workload.metadata().generation();
    match type_of(live).kind() {
        "Deployment" | "StatefulSet" => is_behind || workload.has_outdated_replicas(),
        "DaemonSet" => is_behind || workload.has_outdated_daemons(),
        _ => false,
    }
}
