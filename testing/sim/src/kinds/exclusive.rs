//! Fields that exclude each other: two ports of one name, and two members of a union.
//!
//! A server-side apply can produce these from a valid object and another client's edit, so reconcilers have to handle them.

use crate::schema::{items, text};
use crate::status::Cause;
use serde_json::Value;

/// The sources of a volume in the order in which the server checks them. It reports each but the first.
const VOLUME_SOURCES: &str = "emptyDir hostPath gitRepo gcePersistentDisk awsElasticBlockStore secret nfs iscsi glusterfs \
    flocker persistentVolumeClaim rbd cinder cephfs quobyte downwardAPI fc flexVolume configMap azureFile vsphereVolume \
    photonPersistentDisk portworxVolume azureDisk storageos projected scaleIO csi ephemeral image";

const HANDLERS: &str = "exec httpGet tcpSocket grpc sleep";
const VALUE_SOURCES: &str = "fieldRef resourceFieldRef configMapKeyRef secretKeyRef fileKeyRef";
const ONE_FIELD: &str = "may not have more than one field specified at a time";

/// The conflicts within the spec of an object.
pub(super) fn check(kind: &str, spec: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    match kind {
        "core.Service" => port_names(spec, "spec", &mut causes),
        "core.Pod" => pod(spec, "spec", &mut causes),
        "apps.Deployment" | "apps.StatefulSet" | "apps.DaemonSet" | "apps.ReplicaSet" | "batch.Job" => {
            pod(&spec["template"]["spec"], "spec.template.spec", &mut causes);
            causes.extend(strategy(kind, spec));
        }
        "batch.CronJob" => {
            pod(&spec["jobTemplate"]["spec"]["template"]["spec"], "spec.jobTemplate.spec.template.spec", &mut causes);
        }
        "policy.PodDisruptionBudget" if surplus(spec, "minAvailable maxUnavailable").next().is_some() => {
            causes.push(Cause::invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set"));
        }
        _ => {}
    }
    causes
}

fn strategy(kind: &str, spec: &Value) -> Option<Cause> {
    let has_rolling_update_with =
        |field: &str, other: &str| spec[field]["type"] == other && !spec[field]["rollingUpdate"].is_null();
    match kind {
        "apps.Deployment" if has_rolling_update_with("strategy", "Recreate") => Some(Cause::forbidden(
            "spec.strategy.rollingUpdate",
            "may not be specified when strategy `type` is 'Recreate'",
        )),
        "apps.StatefulSet" if has_rolling_update_with("updateStrategy", "OnDelete") => Some(Cause::invalid(
            "spec.updateStrategy.rollingUpdate",
            &spec["updateStrategy"]["rollingUpdate"],
            "only allowed for updateStrategy 'RollingUpdate'",
        )),
        _ => None,
    }
}

fn pod(spec: &Value, path: &str, causes: &mut Vec<Cause>) {
    for (at, volume) in items(&spec["volumes"]).iter().enumerate() {
        for source in surplus(volume, VOLUME_SOURCES) {
            let why = "may not specify more than 1 volume type";
            causes.push(Cause::forbidden(format!("{path}.volumes[{at}].{source}"), why));
        }
    }
    for list in ["containers", "initContainers"] {
        for (at, item) in items(&spec[list]).iter().enumerate() {
            container(item, &format!("{path}.{list}[{at}]"), causes);
        }
    }
}

/// Reports a container's duplicate port names, and its fields that exclude each other.
fn container(container: &Value, path: &str, causes: &mut Vec<Cause>) {
    port_names(container, path, causes);
    for (at, variable) in items(&container["env"]).iter().enumerate() {
        let source = &variable["valueFrom"];
        let why = if source.is_object() && !text(&variable["value"]).is_empty() {
            "may not be specified when `value` is not empty"
        } else if surplus(source, VALUE_SOURCES).next().is_some() {
            ONE_FIELD
        } else {
            continue;
        };
        causes.push(Cause::invalid(format!("{path}.env[{at}].valueFrom"), r#""""#, why));
    }
    if items(&container["envFrom"]).iter().any(|source| surplus(source, "configMapRef secretRef").next().is_some()) {
        causes.push(Cause::invalid(format!("{path}.envFrom"), r#""""#, ONE_FIELD));
    }
    for field in ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"] {
        for handler in surplus(field.split('.').fold(container, |value, name| &value[name]), HANDLERS) {
            let why = "may not specify more than 1 handler type";
            causes.push(Cause::forbidden(format!("{path}.{field}.{handler}"), why));
        }
    }
}

fn port_names(owner: &Value, path: &str, causes: &mut Vec<Cause>) {
    let mut names = std::collections::BTreeSet::new();
    for (at, port) in items(&owner["ports"]).iter().enumerate() {
        let name = text(&port["name"]);
        if !name.is_empty() && !names.insert(name) {
            causes.push(Cause::duplicate(format!("{path}.ports[{at}].name"), &port["name"]));
        }
    }
}

/// The members of a union that are set, except the first.
fn surplus<'a>(union: &'a Value, members: &'static str) -> impl Iterator<Item = &'static str> + 'a {
    members.split_whitespace().filter(|&name| !union[name].is_null()).skip(1)
}
