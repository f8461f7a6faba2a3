//! Rules of single built-in kinds: their defaults, immutable fields and selectable fields.
//!
//! Kinds are named as in `schema/builtin.txt`. Stored objects may have any shape, so no function here assumes one.

pub(crate) mod autoscaler;
mod exclusive;
mod immutable;
pub(crate) mod status;
pub(crate) mod template;

use crate::schema::normalize::fill_defaults;
use crate::schema::{Schema, items, take, text};
use crate::status::Cause;
use base64::prelude::{BASE64_STANDARD, Engine};
use informer_core::__private::parse::quantity;
use serde_json::{Value, json};

/// The most data in a ConfigMap or Secret.
const MAX_DATA_BYTES: usize = 1 << 20;

/// The fields that a core Event and an `events.k8s.io` Event name differently.
const EVENT_FIELDS: [(&str, &str); 7] = [
    ("involvedObject", "regarding"),
    ("message", "note"),
    ("reportingComponent", "reportingController"),
    ("source", "deprecatedSource"),
    ("firstTimestamp", "deprecatedFirstTimestamp"),
    ("lastTimestamp", "deprecatedLastTimestamp"),
    ("count", "deprecatedCount"),
];

/// The fields that field selectors may name besides name and namespace.
pub(crate) fn selectable_fields(kind: &str) -> Vec<String> {
    let (reference, fields) = match kind {
        "core.Pod" => (
            None,
            "spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName spec.hostNetwork status.phase \
             status.podIP status.nominatedNodeName",
        ),
        "core.Secret" => (None, "type"),
        "core.Node" => (None, "spec.unschedulable"),
        "core.Namespace" => (None, "status.phase"),
        "core.Service" => (None, "spec.clusterIP spec.type"),
        "certificates.CertificateSigningRequest" => (None, "spec.signerName"),
        "resource.ResourceSlice" => (None, "spec.nodeName spec.driver"),
        "core.Event" => (Some("involvedObject"), "reason reportingComponent type"),
        "events.Event" => (Some("regarding"), "reason reportingController type"),
        _ => (None, ""),
    };
    let parts = ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"];
    let parts = parts.into_iter().filter_map(|part| Some(format!("{}.{part}", reference?)));
    parts.chain(fields.split_whitespace().map(str::to_owned)).collect()
}

/// Fills in the defaults of Deployments, Services, Secrets, Namespaces and NetworkPolicies, the `replicas` of other
/// workloads, both names of a Pod's service account, and the zeros of every status.
pub(crate) fn set_defaults(kind: &str, object: &mut Value, schema: Schema<'_>) {
    if matches!(kind, "apps.Deployment" | "core.Service" | "core.Secret") {
        fill_defaults(object, schema);
    }
    status::fill_zeros(object, schema);
    if let Some(pod) = pod_spec(kind).and_then(|pointer| object.pointer_mut(pointer)) {
        alias_service_account(pod);
    }
    match kind {
        "networking.NetworkPolicy" => default_network_policy(object),
        "core.Namespace" => label_namespace(object),
        "apps.Deployment" => {
            if let Some(strategy) = object.pointer_mut("/spec/strategy").filter(|it| it["type"] == "RollingUpdate") {
                default(strategy, "rollingUpdate", json!({"maxUnavailable": "25%", "maxSurge": "25%"}));
            }
            default_pull_policies(object, "/spec/template/spec");
        }
        "apps.StatefulSet" | "apps.ReplicaSet" | "core.ReplicationController" => {
            if let Some(spec) = object.get_mut("spec") {
                default(spec, "replicas", 1.into());
            }
        }
        "core.Service" => {
            for port in items_mut(object, "/spec/ports") {
                default(port, "targetPort", port["port"].clone());
            }
            if object["spec"]["type"] == "ExternalName" {
                take(&mut object["spec"], "internalTrafficPolicy");
            } else {
                default(&mut object["spec"], "internalTrafficPolicy", "Cluster".into());
            }
        }
        "core.Secret" => {
            let Some(Value::Object(plain)) = take(object, "stringData") else { return };
            default(object, "data", json!({}));
            if let Some(data) = object["data"].as_object_mut() {
                data.extend(plain.into_iter().map(|(key, value)| (key, BASE64_STANDARD.encode(text(&value)).into())));
            }
        }
        _ => {}
    }
}

/// Where an object of this kind has the spec of a Pod.
fn pod_spec(kind: &str) -> Option<&'static str> {
    match kind {
        "apps.Deployment" | "apps.StatefulSet" | "apps.DaemonSet" | "apps.ReplicaSet" => Some("/spec/template/spec"),
        "batch.Job" | "core.ReplicationController" => Some("/spec/template/spec"),
        "batch.CronJob" => Some("/spec/jobTemplate/spec/template/spec"),
        "core.Pod" => Some("/spec"),
        _ => None,
    }
}

/// `serviceAccount` is the older name of `serviceAccountName`, which wins if both are set.
fn alias_service_account(pod: &mut Value) {
    let names = ["serviceAccountName", "serviceAccount"];
    if let Some(account) = names.iter().find_map(|name| pod.get(name)).cloned() {
        for name in names {
            pod[name] = account.clone();
        }
    }
}

/// The types follow from the rules only while they are unset, so a later rule does not change them.
fn default_network_policy(policy: &mut Value) {
    default(policy, "spec", json!({}));
    let Some(spec) = policy.get_mut("spec") else { return };
    let types = if items(&spec["egress"]).is_empty() { json!(["Ingress"]) } else { json!(["Ingress", "Egress"]) };
    default(spec, "policyTypes", types);
    default(spec, "podSelector", json!({}));
    for direction in ["/ingress", "/egress"] {
        for rule in items_mut(spec, direction) {
            for port in items_mut(rule, "/ports") {
                default(port, "protocol", "TCP".into());
            }
        }
    }
}

fn default_pull_policies(object: &mut Value, pod_spec: &str) {
    for list in ["containers", "initContainers"] {
        for container in items_mut(object, &format!("{pod_spec}/{list}")) {
            let image = text(&container["image"]).rsplit('/').next().unwrap_or_default();
            let latest = image.ends_with(":latest") || !(image.is_empty() || image.contains(':'));
            default(container, "imagePullPolicy", if latest { "Always" } else { "IfNotPresent" }.into());
        }
    }
}

/// Gives a Namespace its name label, and the finalizer `kubernetes`, which an update cannot change.
pub(crate) fn complete_namespace(namespace: &mut Value, old: Option<&Value>) {
    label_namespace(namespace);
    let mut finalizers = items(&old.unwrap_or(namespace)["spec"]["finalizers"]).to_vec();
    if old.is_none() && !finalizers.contains(&"kubernetes".into()) {
        finalizers.push("kubernetes".into());
    }
    if !finalizers.is_empty() {
        default(namespace, "spec", json!({}));
    }
    if let Some(spec) = namespace.get_mut("spec").filter(|spec| spec.is_object()) {
        take(spec, "finalizers");
        if !finalizers.is_empty() {
            spec["finalizers"] = finalizers.into();
        }
    }
}

fn label_namespace(namespace: &mut Value) {
    if let Some(name) = namespace["metadata"].get("name").cloned() {
        namespace["metadata"]["labels"]["kubernetes.io/metadata.name"] = name;
    }
}

/// Gives a new Service a cluster IP made from `serial`, and keeps the old one if an update leaves it out.
pub(crate) fn allocate_address(service: &mut Value, old: Option<&Value>, serial: u64) {
    let Some(spec) = service.get_mut("spec").filter(|spec| spec["type"] != "ExternalName") else { return };
    let address = match old {
        Some(old) if old["spec"] == *spec => return,
        Some(old) if old["spec"]["clusterIP"].is_string() => old["spec"]["clusterIP"].clone(),
        Some(_) | None => std::net::Ipv4Addr::from(0x0a60_0000 | (serial as u32 & 0xf_ffff)).to_string().into(),
    };
    default(spec, "clusterIP", address);
    default(spec, "clusterIPs", json!([spec["clusterIP"]]));
    default(spec, "ipFamilies", json!(["IPv4"]));
    default(spec, "ipFamilyPolicy", "SingleStack".into());
}

/// Checks the immutable and required fields that controllers most often get wrong.
pub(crate) fn validate(kind: &str, new: &Value, old: Option<&Value>, schema: Schema<'_>) -> Vec<Cause> {
    let mut causes = Vec::new();
    if old.is_none_or(|old| old["spec"] != new["spec"]) {
        causes.extend(exclusive::check(kind, &new["spec"]));
    }
    if let Some(old) = old {
        causes.extend(immutable::check(kind, new, old, schema));
    }
    if old.is_none_or(|old| old["data"] != new["data"] || old["binaryData"] != new["binaryData"]) {
        causes.extend(check_data_size(kind, new));
    }
    let immutable = match kind {
        "apps.Deployment" | "apps.ReplicaSet" | "apps.DaemonSet" => "spec.selector",
        "core.Secret" => "type",
        "core.Service" if new["spec"]["type"] != "ExternalName" => "spec.clusterIP",
        "events.Event" => "regarding reason note type eventTime action related reportingController reportingInstance",
        _ => "",
    };
    for path in immutable.split_whitespace() {
        let [new, old] = [new, old.unwrap_or(new)].map(|object| path.split('.').fold(object, |at, name| &at[name]));
        if !old.is_null() && old != new {
            // Errors about an Event use the field names of the core API.
            let path = EVENT_FIELDS[..2].iter().find(|(_, name)| *name == path).map_or(path, |(core, _)| core);
            causes.push(Cause::invalid(path, new, "field is immutable"));
        }
    }
    match (kind, old) {
        ("core.Secret" | "core.ConfigMap", Some(old)) if old["immutable"] == true => {
            let changed = ["immutable", "data", "binaryData"].into_iter().filter(|&name| old[name] != new[name]);
            causes.extend(changed.map(|name| Cause::forbidden(name, "field is immutable when `immutable` is set")));
        }
        ("coordination.Lease", _) => {
            if let Some(seconds @ ..=0) = new["spec"]["leaseDurationSeconds"].as_i64() {
                causes.push(Cause::invalid("spec.leaseDurationSeconds", seconds, "must be greater than 0"));
            }
        }
        // The names of its Jobs have 11 more characters, and must fit a label.
        ("batch.CronJob", None) if text(&new["metadata"]["name"]).len() > 52 => {
            causes.push(Cause::invalid(
                "metadata.name",
                &new["metadata"]["name"],
                "must be no more than 52 characters",
            ));
        }
        ("events.Event", _) => validate_event(new, old.is_none(), &mut causes),
        _ => {}
    }
    causes
}

/// Checks the total size of the values of a ConfigMap or Secret. Their keys do not count.
fn check_data_size(kind: &str, object: &Value) -> Option<Cause> {
    let total = |field: &str, size: fn(&str) -> usize| -> usize {
        object[field].as_object().into_iter().flatten().map(|(_, value)| size(text(value))).sum()
    };
    let (field, bytes) = match kind {
        "core.ConfigMap" => ("[]", total("data", str::len) + total("binaryData", decoded_len)),
        "core.Secret" => ("data", total("data", decoded_len)),
        _ => return None,
    };
    (bytes > MAX_DATA_BYTES).then(|| Cause::too_long(field, MAX_DATA_BYTES))
}

/// The number of bytes that valid base64 stands for.
pub(crate) fn decoded_len(base64: &str) -> usize {
    base64.bytes().filter(|byte| !matches!(byte, b'=' | b'\r' | b'\n')).count() * 3 / 4
}

fn validate_event(event: &Value, is_new: bool, causes: &mut Vec<Cause>) {
    if event["series"].is_object() && event["series"]["count"].as_i64() < Some(2) {
        causes.push(Cause::invalid("series.count", r#""""#, "should be at least 2"));
    }
    if !is_new {
        return;
    }
    let required = ["eventTime", "reportingController", "reportingInstance", "action", "reason"];
    causes.extend(required.into_iter().filter(|&name| event[name].is_null()).map(Cause::missing));
    for (name, most) in [("reportingInstance", 128), ("action", 128), ("reason", 128), ("note", 1024)] {
        if text(&event[name]).len() > most {
            causes.push(Cause::invalid(name, r#""""#, format_args!("can have at most {most} characters")));
        }
    }
    if !matches!(text(&event["type"]), "Normal" | "Warning") {
        causes.push(Cause::invalid("type", r#""""#, format_args!("has invalid value: {}", text(&event["type"]))));
    }
}

/// Each field name of an Event of type `kind`, with its name in the other Event API.
pub(crate) fn event_renames(kind: &str) -> [(&'static str, &'static str); 7] {
    EVENT_FIELDS.map(|(core, events)| if kind == "core.Event" { (core, events) } else { (events, core) })
}

fn default(object: &mut Value, name: &str, value: Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.entry(name).or_insert(value);
    }
}

fn items_mut<'a>(object: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    object.pointer_mut(pointer).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
}

/// A quantity in thousandths, which is the server's precision.
fn thousandths(value: &Value) -> Option<f64> {
    Some((quantity(value)? * 1000.0).round())
}
