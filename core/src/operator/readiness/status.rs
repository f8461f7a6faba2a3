//! Reads the parts of a status that many kinds share: generations, conditions and counts of Pods.

use super::{NOT_OBSERVED, NOT_OBSERVED_MESSAGE, Readiness};
use crate::operator::json::{items, text};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// The generation that a status or a condition describes. Argo Rollouts writes it as a string.
fn observed_generation(report: &Value) -> Option<i64> {
    let observed = &report["observedGeneration"];
    observed.as_i64().or_else(|| observed.as_str()?.parse().ok())
}

/// True if `report` describes an older generation of `object`. `report` is a status or a condition.
pub(super) fn is_outdated(report: &Value, object: &Value) -> bool {
    let generations = observed_generation(report).zip(object["metadata"]["generation"].as_i64());
    generations.is_some_and(|(observed, current)| observed < current)
}

/// True if `report` names the current generation of `object`. A report that names none is neither current nor outdated.
pub(super) fn is_current(report: &Value, object: &Value) -> bool {
    observed_generation(report).is_some_and(|observed| object["metadata"]["generation"] == observed)
}

pub(super) fn find<'a>(conditions: &'a [Value], name: &str) -> Option<&'a Value> {
    conditions.iter().find(|condition| condition["type"] == name)
}

pub(super) fn not_observed() -> Readiness {
    Readiness::stage(NOT_OBSERVED, NOT_OBSERVED_MESSAGE)
}

pub(super) fn condition<'a>(object: &'a Value, name: &str) -> &'a Value {
    find(items(&object["status"]["conditions"]), name).unwrap_or(&Value::Null)
}

pub(super) fn true_condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    Some(condition(object, name)).filter(|condition| condition["status"] == "True")
}

pub(super) fn explanation(condition: &Value, default: &str) -> String {
    let given = [text(&condition["message"]), text(&condition["reason"])];
    given.into_iter().find(|text| !text.is_empty()).unwrap_or(default).into()
}

pub(super) fn count(object: &Value, name: &str) -> i64 {
    object["status"][name].as_i64().unwrap_or(0)
}

pub(super) fn wanted_replicas(object: &Value) -> i64 {
    object["spec"]["replicas"].as_i64().unwrap_or(1)
}

pub(super) fn updating(updated: i64, wanted: i64) -> Option<Readiness> {
    (updated < wanted).then(|| Readiness::stage("Updating", format!("{updated} of {wanted} Pods are updated")))
}

pub(super) fn surplus(existing: i64, wanted: i64) -> Option<Readiness> {
    (existing > wanted).then(|| Readiness::stage("Updating", format!("{existing} Pods exist, and {wanted} are wanted")))
}

pub(super) fn unavailable(available: i64, wanted: i64) -> Option<Readiness> {
    let message = || format!("{available} of {wanted} Pods are available");
    (available < wanted).then(|| Readiness::stage("Unavailable", message()))
}
