//! The status that the server gives to new objects of built-in kinds.

use super::thousandths;
use crate::schema::builtin::{ALWAYS, ZERO};
use crate::schema::{Schema, items};
use serde_json::{Value, json};

/// The status of a new object of a kind with the status subresource. Only a Node keeps the one that was sent.
pub(crate) fn initial(kind: &str, object: &Value, now: &str) -> Value {
    match kind {
        "core.Node" if !object["status"].is_null() => object["status"].clone(),
        "core.Namespace" => json!({"phase": "Active"}),
        "core.PersistentVolume" => json!({"phase": "Pending", "lastPhaseTransitionTime": now}),
        "core.PersistentVolumeClaim" => json!({"phase": "Pending"}),
        "core.Pod" => json!({"phase": "Pending", "qosClass": qos_class(&object["spec"])}),
        "apiregistration.APIService" if object["spec"]["service"].is_null() => json!({"conditions": [{
            "type": "Available", "status": "True", "lastTransitionTime": now, "reason": "Local",
            "message": "Local APIServices are always available",
        }]}),
        _ => json!({}),
    }
}

/// Adds the fields of the status that Go writes even when they are zero, such as a StatefulSet's `replicas`.
pub(crate) fn fill_zeros(object: &mut Value, schema: Schema<'_>) {
    if let Some(fields) = object.as_object_mut().filter(|_| schema.field("status").flag(ALWAYS)) {
        fill(fields.entry("status").or_insert(json!({})), schema.field("status"));
    }
}

fn fill(value: &mut Value, schema: Schema<'_>) {
    let Some(fields) = value.as_object_mut() else { return };
    for (name, field) in schema.0["properties"].as_object().into_iter().flatten() {
        let field = Schema(field);
        let zero = match field.text("type") {
            "object" if field.flag(ALWAYS) => json!({}),
            "integer" if field.flag(ZERO) => json!(0),
            "boolean" if field.flag(ZERO) => json!(false),
            "string" if field.flag(ZERO) && field.text("format").is_empty() => json!(""),
            _ => continue,
        };
        fill(fields.entry(name).or_insert(zero), field);
    }
}

/// Computes a Pod's quality-of-service class from its CPU and memory requests and limits.
fn qos_class(spec: &Value) -> &'static str {
    let containers = items(&spec["containers"]).iter().chain(items(&spec["initContainers"]));
    // Resources of the whole Pod take precedence over those of its containers.
    let has_own = ["requests", "limits"].iter().any(|side| spec["resources"][side].is_object());
    let parts: Vec<&Value> = if has_own { vec![spec] } else { containers.collect() };
    let mut any = false;
    let mut guaranteed = true;
    for (part, name) in parts.into_iter().flat_map(|part| [(part, "cpu"), (part, "memory")]) {
        let [request, limit] =
            ["requests", "limits"].map(|side| thousandths(&part["resources"][side][name]).map(|it| it as u128));
        let request = request.or(limit).unwrap_or(0);
        let limit = limit.unwrap_or(0);
        any |= request > 0 || limit > 0;
        guaranteed &= limit > 0 && request == limit;
    }
    match (any, guaranteed) {
        (false, _) => "BestEffort",
        (true, false) => "Burstable",
        (true, true) => "Guaranteed",
    }
}
