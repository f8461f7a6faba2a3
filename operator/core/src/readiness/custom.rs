//! The general rules for custom resources: the conventions that many controllers share. `known_kinds` has the exceptions.

use super::evidence::{Finding, LastWrite};
use super::status::{explanation, is_current, is_outdated, not_observed, unavailable, updating};
use super::{Readiness, known_kinds};
use crate::json::{items, members, text};
use crate::view::{ConditionView, Conditions, WorkloadView};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The first of these conditions that an object has can make it ready. The others must be true if it has them.
const SUMMARIES: [&str; 6] = ["Ready", "Available", "Programmed", "Healthy", "RevisionHealthy", "Accepted"];

/// These must be true too if they are present, but are not enough. Crossplane sets `Synced` long before `Ready`.
const PREREQUISITES: [&str; 6] = ["Synced", "Admitted", "Reconciled", "ResolvedRefs", "Installed", "RuntimeHealthy"];

/// While one of these is true, the object has failed.
const FAILURES: [&str; 3] = ["Stalled", "Failed", "InvalidSpec"];

/// While one of these is true, the object is in progress.
const OBSTACLES: [&str; 3] = ["Reconciling", "Degraded", "NotReady"];

/// Values of `status.phase` that contradict a true condition. No phase is enough for ready: `Running` means too many things.
const UNFINISHED_PHASES: [&str; 8] =
    ["Pending", "Provisioning", "Progressing", "Updating", "Upgrading", "Degraded", "Failed", "Error"];

/// Lists in a status with one set of conditions for each gateway or router that the object is attached to.
const ATTACHMENTS: [&str; 3] = ["parents", "ancestors", "ingress"];

/// Booleans in a status that stand in for a condition.
const FLAGS: [&str; 2] = ["ready", "readyToUse"];

/// True if a rule can conclude from this member of a status that the object is ready.
pub(super) fn is_signal(member: &str) -> bool {
    ["conditions", "conditionedStatus"].iter().chain(&ATTACHMENTS).chain(&FLAGS).any(|name| *name == member)
}

pub(super) fn examine(group: &str, kind: &str, write: &LastWrite<'_>) -> Finding {
    let object = write.object;
    let witnesses = witnesses(group, kind, object);
    let flag = FLAGS.iter().find_map(|name| object["status"][name].as_bool());
    let not_ready = match known_kinds::rule(group, kind) {
        Some(rule) => failure(conditions(object), object).or_else(|| rule(object)),
        None => objection(group, kind, object, flag),
    };
    let has_spoken = !witnesses.is_empty() || flag.is_some() || known_kinds::rule(group, kind).is_some();
    match not_ready {
        Some(readiness) => write.weigh(readiness, &witnesses),
        None if has_spoken => write.weigh(check_phase(object).unwrap_or_else(Readiness::ready), &witnesses),
        None if known_kinds::is_configuration(group, kind) => Finding::Final(Readiness::ready()),
        None => Finding::Silent { readiness: silent(object), has_status: members(&object["status"]).next().is_some() },
    }
}

/// The conditions on which a verdict of ready rests.
pub(super) fn witnesses<'a>(group: &str, kind: &str, object: &'a Value) -> Vec<ConditionView<'a>> {
    let own = conditions(object);
    let mut witnesses: Vec<_> = match known_kinds::required_conditions(group, kind) {
        [] => summary(own).into_iter().collect(),
        names => names.iter().filter_map(|name| own.find(name)).collect(),
    };
    witnesses.extend(attachments(object).filter_map(acceptance));
    witnesses
}

/// Why the object is not ready, if its status gives a reason.
fn objection(group: &str, kind: &str, object: &Value, flag: Option<bool>) -> Option<Readiness> {
    let own = conditions(object);
    check_conditions(own, object)
        .or_else(|| known_kinds::required_conditions(group, kind).iter().find_map(|name| require(own, name, object)))
        .or_else(|| check_listeners(object))
        .or_else(|| check_attachments(object))
        .or_else(|| if own.find("Ready").is_some() { None } else { check_without_ready(own, object, flag) })
}

fn conditions(object: &Value) -> Conditions<'_> {
    let status = &object["status"];
    Conditions(status.get("conditions").unwrap_or(&status["conditionedStatus"]["conditions"]))
}

fn summary(conditions: Conditions<'_>) -> Option<ConditionView<'_>> {
    SUMMARIES.iter().find_map(|name| conditions.find(name))
}

/// The first of these conditions that is true, and is not left from an earlier generation.
fn raised<'a>(conditions: Conditions<'a>, names: &[&str], object: &Value) -> Option<ConditionView<'a>> {
    let mut present = names.iter().filter_map(|name| conditions.find(name));
    present.find(|&condition| condition.is_true() && !is_outdated(condition, object))
}

fn describe(condition: ConditionView<'_>) -> String {
    explanation(condition, &format!("its condition {} is {}", condition.type_(), condition.status()))
}

fn failure(conditions: Conditions<'_>, object: &Value) -> Option<Readiness> {
    raised(conditions, &FAILURES, object).map(|failure| Readiness::failed(failure.type_(), describe(failure)))
}

fn check_conditions(conditions: Conditions<'_>, object: &Value) -> Option<Readiness> {
    // A controller that has renewed its summary may have abandoned other conditions.
    let is_renewed = summary(conditions).is_some_and(|summary| is_current(summary, object));
    let unmet = || {
        let present = SUMMARIES.iter().chain(&PREREQUISITES).filter_map(|name| conditions.find(name));
        present.filter(|&condition| !(is_renewed && is_outdated(condition, object))).find_map(|one| check(one, object))
    };
    let obstacle = || raised(conditions, &OBSTACLES, object);
    failure(conditions, object)
        .or_else(unmet)
        .or_else(|| obstacle().map(|obstacle| Readiness::in_progress(obstacle.type_(), describe(obstacle))))
}

/// Checks a condition that should be true.
fn check(condition: ConditionView<'_>, object: &Value) -> Option<Readiness> {
    if is_outdated(condition, object) {
        return Some(not_observed());
    }
    let name = condition.type_();
    let is_refusal = matches!(name, "Accepted" | "Admitted") && condition.reason() != "Pending";
    match condition.status() {
        "True" => None,
        "False" if is_refusal => Some(Readiness::failed(&format!("Not{name}"), describe(condition))),
        _ if name == "Ready" => Some(Readiness::in_progress("NotReady", explanation(condition, "it is not ready"))),
        _ => Some(Readiness::in_progress(&format!("Not{name}"), describe(condition))),
    }
}

fn require(conditions: Conditions<'_>, name: &str, object: &Value) -> Option<Readiness> {
    match conditions.find(name) {
        Some(condition) => check(condition, object),
        None => Some(Readiness::in_progress("NotReady", format!("it has no {name} condition yet"))),
    }
}

/// A Gateway is `Programmed` even if some of its listeners are not.
fn check_listeners(object: &Value) -> Option<Readiness> {
    items(&object["status"]["listeners"]).iter().find_map(|listener| {
        let not_ready = check_conditions(Conditions(&listener["conditions"]), object)?;
        Some(not_ready.about(&format!("listener {}", text(&listener["name"]))))
    })
}

/// The entries that still matter. A gateway's controller may leave its entry behind when a route stops naming it.
fn attachments(object: &Value) -> impl Iterator<Item = &Value> {
    let wanted = items(&object["spec"]["parentRefs"]);
    let entries = ATTACHMENTS.iter().flat_map(|name| items(&object["status"][name]));
    entries.filter(|entry| entry["conditions"].is_array()).filter(move |entry| {
        !is_outdated_entry(entry, object)
            || wanted.is_empty()
            || wanted.iter().any(|reference| is_entry_of(entry, reference, object))
    })
}

/// An OpenShift router reports only `Admitted`.
fn acceptance(entry: &Value) -> Option<ConditionView<'_>> {
    let conditions = Conditions(&entry["conditions"]);
    summary(conditions).or_else(|| conditions.find("Admitted"))
}

fn is_outdated_entry(entry: &Value, object: &Value) -> bool {
    Conditions(&entry["conditions"]).iter().all(|condition| is_outdated(condition, object))
}

/// Controllers differ in which members of a reference they repeat, and in whether they fill in the namespace.
fn is_entry_of(entry: &Value, reference: &Value, object: &Value) -> bool {
    let reported = &entry["parentRef"];
    let agree = |one: &Value, other: &Value| one.is_null() || other.is_null() || one == other;
    let namespace = reference.get("namespace").unwrap_or(&object["metadata"]["namespace"]);
    reported["name"] == reference["name"]
        && agree(&reported["namespace"], namespace)
        && ["kind", "sectionName", "port"].iter().all(|member| agree(&reported[member], &reference[member]))
}

fn check_attachments(object: &Value) -> Option<Readiness> {
    let unanswered = |name: &str| Readiness::in_progress("NotAccepted", format!("{name} has not accepted it yet"));
    let not_ready = attachments(object).find_map(|entry| {
        let names = [&entry["parentRef"]["name"], &entry["ancestorRef"]["name"], &entry["routerName"]];
        let name = names.into_iter().find_map(Value::as_str).unwrap_or("its parent");
        let conditions = Conditions(&entry["conditions"]);
        let not_ready = check_conditions(conditions, object).map(|not_ready| not_ready.about(name));
        not_ready.or_else(|| acceptance(entry).is_none().then(|| unanswered(name)))
    });
    not_ready.or_else(|| {
        // Other kinds have `parentRefs` too, and report in another way.
        object["status"].get("parents")?;
        let is_missing = |reference: &&Value| !attachments(object).any(|entry| is_entry_of(entry, reference, object));
        let missing = items(&object["spec"]["parentRefs"]).iter().find(is_missing)?;
        Some(unanswered(text(&missing["name"])))
    })
}

/// `Available` and its like stay true through a rollout, as they do in a Deployment.
fn check_without_ready(conditions: Conditions<'_>, object: &Value, flag: Option<bool>) -> Option<Readiness> {
    let status = &object["status"];
    if flag == Some(false) {
        return Some(Readiness::in_progress(
            "NotReady",
            explanation(ConditionView(&status["error"]), "it is not ready"),
        ));
    }
    if flag.is_none() && summary(conditions).is_none() {
        return None;
    }
    let progressing = conditions.find("Progressing").filter(|&condition| !is_outdated(condition, object));
    if let Some(progressing) = progressing {
        if progressing.reason() == "ProgressDeadlineExceeded" {
            return Some(Readiness::failed("ProgressDeadlineExceeded", describe(progressing)));
        }
        // Kinds that copy a Deployment's conditions end a rollout with this reason.
        if !progressing.is_false() && progressing.reason() != "NewReplicaSetAvailable" {
            return Some(Readiness::in_progress("Progressing", describe(progressing)));
        }
    }
    let existing = WorkloadView(object).replicas();
    let available = status["availableReplicas"].as_i64().or(status["readyReplicas"].as_i64());
    updating(status["updatedReplicas"].as_i64().unwrap_or(existing), existing)
        .or_else(|| unavailable(available?, WorkloadView(object).stated_replicas().unwrap_or(existing)))
}

fn check_phase(object: &Value) -> Option<Readiness> {
    let phase = text(&object["status"]["phase"]);
    UNFINISHED_PHASES.contains(&phase).then(|| Readiness::in_progress("NotReady", format!("its phase is {phase}")))
}

fn silent(object: &Value) -> Readiness {
    let names: Vec<_> = conditions(object).iter().map(|condition| condition.type_()).take(8).collect();
    let others = if names.is_empty() { String::new() } else { format!(", only {}", names.join(", ")) };
    let message = format!("it has no Ready condition{others}; a kind that never has one needs Controller::ready_when");
    Readiness::in_progress("NoReadyCondition", message)
}
