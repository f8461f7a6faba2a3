//! Whether a workload that is recreated around its Pods will adopt them.

use crate::operator::json::{items, members, text};
use serde_json::Value;

/// Why a new object with this `selector` may leave Pods of `live` without an owner, if it may.
pub(super) fn stranded_pods(selector: &Value, live: &Value) -> Option<&'static str> {
    let old = &live["spec"]["selector"];
    if selector == old || selector.is_null() {
        return None;
    }
    if !matches(selector, &live["spec"]["template"]["metadata"]["labels"]) {
        return Some("its new selector would not match the Pods that are running");
    }
    // A Pod of an earlier template is only known to have the labels that the old selector requires.
    let is_implied = items(&selector["matchExpressions"]).is_empty() && matches(selector, &old["matchLabels"]);
    (!is_implied && has_outdated_pods(live))
        .then_some("its new selector may not match the Pods that are not updated yet")
}

/// True if the StatefulSet `new` has a claim template that the Pods of `live` lack.
pub(super) fn adds_claim(new: &Value, live: &Value) -> bool {
    let [new, old] = [new, live].map(|set| items(&set["spec"]["volumeClaimTemplates"]));
    new.iter().any(|claim| old.iter().all(|other| other["metadata"]["name"] != claim["metadata"]["name"]))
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
    // Some kinds have a plain map of labels as their selector.
    let mut required =
        members(&selector["matchLabels"]).chain(members(selector).filter(|(_, value)| value.is_string()));
    required.all(|(name, value)| labels[name] == *value) && items(&selector["matchExpressions"]).iter().all(holds)
}

fn has_outdated_pods(live: &Value) -> bool {
    let status = &live["status"];
    let count = |name: &str| status[name].as_i64().unwrap_or(0);
    let is_behind =
        status["observedGeneration"].is_i64() && status["observedGeneration"] != live["metadata"]["generation"];
    match text(&live["kind"]) {
        "Deployment" | "StatefulSet" => is_behind || count("updatedReplicas") < count("replicas"),
        "DaemonSet" => is_behind || count("updatedNumberScheduled") < count("currentNumberScheduled"),
        _ => false,
    }
}
