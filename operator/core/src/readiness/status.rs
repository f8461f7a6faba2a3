//! Reads the parts of a status that many kinds share: generations, conditions and counts of Pods.

use super::{NOT_OBSERVED, NOT_OBSERVED_MESSAGE, Readiness};
use crate::view::{ConditionView, condition, metadata};
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// The status of `object`, read as a condition. Some have a reason, a message and an observed generation of their own.
pub(super) fn whole_status(object: &Value) -> ConditionView<'_> {
    ConditionView(&object["status"])
}

/// The generation that a status or a condition describes. Argo Rollouts writes it as a string.
fn observed_generation(report: ConditionView<'_>) -> Option<i64> {
    report.observed_generation().or_else(|| report.0["observedGeneration"].as_str()?.parse().ok())
}

/// True if `report` describes an older generation of `object`. `report` is a status or a condition.
pub(super) fn is_outdated(report: ConditionView<'_>, object: &Value) -> bool {
    let generations = observed_generation(report).zip(metadata(object).generation());
    generations.is_some_and(|(observed, current)| observed < current)
}

/// True if `report` names the current generation of `object`. A report that names none is neither current nor outdated.
pub(super) fn is_current(report: ConditionView<'_>, object: &Value) -> bool {
    observed_generation(report).is_some_and(|observed| metadata(object).generation() == Some(observed))
}

pub(super) fn not_observed() -> Readiness {
    Readiness::stage(NOT_OBSERVED, NOT_OBSERVED_MESSAGE)
}

pub(super) fn true_condition<'a>(object: &'a Value, name: &str) -> Option<ConditionView<'a>> {
    Some(condition(object, name)).filter(|condition| condition.is_true())
}

pub(super) fn explanation(condition: ConditionView<'_>, default: &str) -> String {
    [condition.message(), condition.reason()].into_iter().find(|text| !text.is_empty()).unwrap_or(default).into()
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
