//! The immutable fields of Jobs, StatefulSets, Pods, claims and role bindings.
//!
//! The real server compares objects after it has dropped unknown fields and set defaults. The simulator stores these kinds as
//! they were sent, so it does both on copies here.

use super::{default, default_pull_policies, items_mut, thousandths};
use crate::schema::normalize::{fill_defaults, prune};
use crate::schema::{Schema, items, take};
use crate::status::Cause;
use serde_json::{Value, json};

const IMMUTABLE: &str = "field is immutable";

type Check = fn(new: Value, old: Value) -> Vec<Cause>;

/// The changes from `old` to `new` that the real server refuses.
pub(super) fn check(kind: &str, new: &Value, old: &Value, schema: Schema<'_>) -> Vec<Cause> {
    let check: Check = match kind {
        "batch.Job" => job,
        "apps.StatefulSet" => stateful_set,
        "core.Pod" => pod,
        "core.PersistentVolumeClaim" => claim,
        "rbac.RoleBinding" | "rbac.ClusterRoleBinding" => binding,
        _ => return Vec::new(),
    };
    if new["spec"] == old["spec"] && new["roleRef"] == old["roleRef"] {
        return Vec::new();
    }
    let [new, old] = [new, old].map(|object| {
        let mut object = object.clone();
        prune(&mut object, schema, "", false, &mut Vec::new());
        fill_defaults(&mut object, schema);
        default_pull_policies(&mut object, "/spec");
        default_pull_policies(&mut object, "/spec/template/spec");
        normalize(&mut object, false);
        object
    });
    check(new, old)
}

fn job(mut new: Value, mut old: Value) -> Vec<Cause> {
    // The real server also wants the condition `Suspended`, which no controller sets here.
    let may_reschedule = old["spec"]["suspend"] == true && old["status"]["active"].as_u64().unwrap_or(0) == 0;
    for spec in [&mut new, &mut old].into_iter().filter_map(|job| job.get_mut("spec")) {
        default(spec, "completionMode", "NonIndexed".into());
        if let Some(template) = spec.get_mut("template").filter(|_| may_reschedule) {
            remove_scheduling_fields(template);
        }
    }
    let new = &new["spec"];
    let old = &old["spec"];
    let is_elastic = new["completionMode"] == "Indexed" && new["completions"] == new["parallelism"];
    // Where `completions` is missing, the real server may have stored a default of 1 that the simulator has not.
    let may_differ = is_elastic || [new, old].iter().all(|spec| spec["completions"].as_u64().unwrap_or(1) == 1);
    let fields = ["selector", "template", "completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy"];
    let fields = fields.into_iter().chain(["successPolicy"]).chain((!may_differ).then_some("completions"));
    let changed = fields.filter(|&name| new[name] != old[name]);
    changed.map(|name| Cause::invalid(format!("spec.{name}"), &new[name], IMMUTABLE)).collect()
}

/// Removes what may change in the template of a suspended Job.
fn remove_scheduling_fields(template: &mut Value) {
    take(template, "metadata");
    for list in ["/spec/containers", "/spec/initContainers"] {
        for container in items_mut(template, list) {
            take(container, "resources");
        }
    }
    if let Some(spec) = template.get_mut("spec") {
        for name in ["affinity", "nodeSelector", "tolerations", "schedulingGates"] {
            take(spec, name);
        }
    }
}

fn stateful_set(new: Value, old: Value) -> Vec<Cause> {
    let [new, old] = [new, old].map(|mut set| {
        for claim in items_mut(&mut set, "/spec/volumeClaimTemplates") {
            for name in ["apiVersion", "kind", "status"] {
                take(claim, name);
            }
            if let Some(spec) = claim.get_mut("spec") {
                default(spec, "volumeMode", "Filesystem".into());
            }
        }
        let mut spec = take(&mut set, "spec").unwrap_or_else(|| json!({}));
        default(&mut spec, "podManagementPolicy", "OrderedReady".into());
        ["selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"].map(|name| take(&mut spec, name))
    });
    let why = "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', \
               'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden";
    Vec::from_iter((new != old).then(|| Cause::forbidden("spec", why)))
}

/// Returns the forbidden changes in an update of a Pod.
fn pod(new: Value, old: Value) -> Vec<Cause> {
    for list in ["containers", "initContainers"] {
        if items(&new["spec"][list]).len() != items(&old["spec"][list]).len() {
            return vec![Cause::forbidden(format!("spec.{list}"), "pod updates may not add or remove containers")];
        }
    }
    let is_gated = !items(&old["spec"]["schedulingGates"]).is_empty();
    let [new, old] = [new, old].map(|mut pod| {
        for list in ["/spec/containers", "/spec/initContainers"] {
            for container in items_mut(&mut pod, list) {
                // The pull policy was defaulted from the first image.
                take(container, "image");
                take(container, "imagePullPolicy");
            }
        }
        let mut spec = take(&mut pod, "spec").unwrap_or_default();
        default(&mut spec, "enableServiceLinks", true.into());
        let while_gated = ["nodeSelector", "affinity"].into_iter().filter(|_| is_gated);
        for name in ["activeDeadlineSeconds", "tolerations", "schedulingGates"].into_iter().chain(while_gated) {
            take(&mut spec, name);
        }
        spec
    });
    let why = "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,\
               `spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),\
               `spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";
    Vec::from_iter((new != old).then(|| Cause::forbidden("spec", why)))
}

/// Returns the forbidden changes in an update of a PersistentVolumeClaim.
fn claim(new: Value, old: Value) -> Vec<Cause> {
    let is_bound = old["status"]["phase"] == "Bound";
    let size = |claim: &Value| claim["spec"]["resources"]["requests"]["storage"].as_f64();
    let capacity = old["status"]["capacity"]["storage"].as_f64();
    let is_too_small = size(&new) < size(&old) && capacity.is_some() && size(&new) <= capacity;
    let unset = ["volumeName", "storageClassName"].map(|name| old["spec"][name].is_null().then_some(name));
    let [new, old] = [new, old].map(|mut claim| {
        let mut spec = take(&mut claim, "spec").unwrap_or_else(|| json!({}));
        default(&mut spec, "volumeMode", "Filesystem".into());
        for name in unset.into_iter().flatten() {
            take(&mut spec, name);
        }
        if is_bound {
            take(&mut spec, "volumeAttributesClassName");
            spec.pointer_mut("/resources/requests").and_then(|requests| take(requests, "storage"));
        }
        spec
    });
    let mut causes = Vec::new();
    if new != old {
        let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound \
                   claims";
        causes.push(Cause::forbidden("spec", why));
    }
    if is_too_small {
        causes.push(Cause::forbidden("spec.resources.requests.storage", "field can not be less than status.capacity"));
    }
    causes
}

fn binding(new: Value, old: Value) -> Vec<Cause> {
    let is_changed = ["kind", "name"].into_iter().any(|name| new["roleRef"][name] != old["roleRef"][name]);
    Vec::from_iter(is_changed.then(|| Cause::invalid("roleRef", &new["roleRef"], "cannot change roleRef")))
}

/// Removes empty members, and turns quantities into numbers, so that `1Gi` equals `1024Mi`.
fn normalize(value: &mut Value, has_quantities: bool) {
    match value {
        Value::Object(members) => {
            for (name, member) in members.iter_mut() {
                match thousandths(member).filter(|_| has_quantities || name == "sizeLimit") {
                    Some(number) => *member = number.into(),
                    None => normalize(member, matches!(name.as_str(), "requests" | "limits" | "capacity")),
                }
            }
            members.retain(|_, member| *member != json!({}) && *member != json!([]) && !member.is_null());
        }
        Value::Array(list) => {
            for item in list {
                normalize(item, false);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
