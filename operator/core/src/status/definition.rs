//! Adds to a CustomResourceDefinition what the library's status needs.

use crate::json::{items, members, remove, text};
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;
use informer_core::__private::conditions::condition_schema;
use informer_core::__private::decode::{Probe, accepts_status};
use serde_json::{Value, json};

const KEEPS_UNKNOWN: &str = "x-kubernetes-preserve-unknown-fields";

/// Gives each version the status subresource, the schema of the conditions, and printer columns for them.
///
/// Deployers take an object without a status for ready. So if a controller raises `observedGeneration`, the status gets
/// the default `{"observedGeneration": 0}`, provided that every schema and each of the controllers' `types` accepts it.
pub fn complete_definition(definition: &mut Value, raises_generation: bool, types: &[Probe]) {
    let mut schemas = items(&definition["spec"]["versions"]).iter().map(|it| &it["schema"]["openAPIV3Schema"]);
    let gets_default =
        raises_generation && schemas.all(|root| accepts_default_status(root) && is_default_complete(root, types));
    let versions = definition.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    for version in versions.into_iter().flatten().filter(|version| version.is_object()) {
        object_at(version, &["subresources", "status"]);
        if let Some(root) = version.pointer_mut("/schema/openAPIV3Schema") {
            let status = declare_status(root);
            if gets_default {
                status["default"] = default_status(status);
            }
            complete_status_schema(status);
        }
        version["additionalPrinterColumns"] = with_columns(items(&version["additionalPrinterColumns"])).into();
    }
}

/// Returns the schema of the status, which is added to `root` if it is missing.
fn declare_status(root: &mut Value) -> &mut Value {
    // The server prunes inside a declared property, even if its container keeps unknown fields.
    if root[KEEPS_UNKNOWN] == true && root["properties"]["status"].is_null() {
        let conditions = json!({"items": {KEEPS_UNKNOWN: true}});
        object_at(root, &["properties"])["status"] =
            json!({KEEPS_UNKNOWN: true, "properties": {"conditions": conditions}});
    }
    object_at(root, &["properties", "status"])
}

fn default_status(schema: &Value) -> Value {
    let mut status = json!({"observedGeneration": 0});
    if items(&schema["required"]).contains(&"conditions".into()) {
        status["conditions"] = json!([]);
    }
    status
}

/// True if the default status has all that the user's schema and types require. The response to a create contains it.
fn is_default_complete(root: &Value, types: &[Probe]) -> bool {
    let schema = &root["properties"]["status"];
    let mut status = default_status(schema);
    for (name, field) in members(&schema["properties"]).filter(|(_, field)| !field["default"].is_null()) {
        status[name] = field["default"].clone();
    }
    items(&schema["required"]).iter().all(|name| !status[text(name)].is_null())
        && types.iter().all(|probe| accepts_status(*probe, &status))
}

/// False if the status has a default, or a rule might refuse ours or the first change to it. Only the server can tell.
fn accepts_default_status(root: &Value) -> bool {
    const RULES: [&str; 6] = ["x-kubernetes-validations", "allOf", "anyOf", "oneOf", "not", "minProperties"];
    let status = &root["properties"]["status"];
    let fields = &status["properties"];
    let has_own_default = !status["default"].is_null();
    let needs_a_condition = items(&status["required"]).contains(&"conditions".into())
        && fields["conditions"]["minItems"].as_u64() > Some(0);
    let forbids_zero = fields["observedGeneration"]["minimum"].as_f64() > Some(0.0);
    let has_rule = RULES.iter().any(|rule| !status[rule].is_null() || root[rule].to_string().contains("status"));
    // With our default status, a field would get its own default, which a rule with `oldSelf` may then freeze.
    let may_freeze = members(fields).any(|(_, it)| !it["default"].is_null() && it.to_string().contains("oldSelf"));
    !(has_own_default || needs_a_condition || forbids_zero || has_rule || may_freeze)
}

/// Adds `observedGeneration` and the conditions, as a map list.
pub(super) fn complete_status_schema(status: &mut Value) {
    object_at(status, &[])["type"] = "object".into();
    // A reconcile that fails early writes only conditions.
    remove(status, "required");
    let properties = object_at(status, &["properties"]);
    properties["observedGeneration"] = json!({"type": "integer", "format": "int64", "minimum": 0});

    let conditions = object_at(properties, &["conditions"]);
    conditions["type"] = "array".into();
    conditions["x-kubernetes-list-type"] = "map".into();
    conditions["x-kubernetes-list-map-keys"] = json!(["type"]);
    let standard = condition_schema();
    let condition = object_at(conditions, &["items"]);
    condition["type"] = "object".into();
    condition["required"] = standard["required"].clone();
    let properties = object_at(condition, &["properties"]);
    for (name, schema) in members(&standard["properties"]) {
        properties[name] = schema.clone();
    }
}

/// `Ready` comes first and `Age` last. A column of the user's replaces the one of its name.
fn with_columns(own: &[Value]) -> Vec<Value> {
    let condition = |name: &str, type_: &str, member: &str| {
        let path = format!(r#".status.conditions[?(@.type=="{type_}")].{member}"#);
        json!({"name": name, "type": "string", "jsonPath": path})
    };
    let is_missing = |column: &Value| own.iter().all(|own| own["name"] != column["name"]);
    let first = [
        condition("Ready", "Ready", "status"),
        condition("Reason", "Ready", "reason"),
        condition("Rollout", "RolledOut", "reason"),
        condition("Revision", "RolledOut", "message"),
    ];
    // kubectl shows the age by itself only if there are no other columns.
    let last = [json!({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"})];
    first.into_iter().filter(is_missing).chain(own.iter().cloned()).chain(last.into_iter().filter(is_missing)).collect()
}

/// The object at `path`. Whatever on the way is not an object becomes an empty one.
fn object_at<'a>(mut value: &'a mut Value, path: &[&str]) -> &'a mut Value {
    if !value.is_object() {
        *value = json!({});
    }
    for name in path {
        value = object_at(&mut value[*name], &[]);
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_definition_keeps_the_users_fields_and_columns() {
        let status = json!({"required": ["id"], "properties": {"id": {"type": "string"}}});
        let version = json!({
            "schema": {"openAPIV3Schema": {"properties": {"status": status}}},
            "subresources": {"scale": {}},
            "additionalPrinterColumns": [{"name": "Ready", "jsonPath": ".status.id"}],
        });
        let mut definition = json!({"spec": {"versions": [version]}});
        complete_definition(&mut definition, true, &[]);
        let version = &definition["spec"]["versions"][0];
        assert_eq!(version["subresources"], json!({"scale": {}, "status": {}}));
        let status = &version["schema"]["openAPIV3Schema"]["properties"]["status"];
        assert_eq!((&status["required"], &status["properties"]["id"]), (&Value::Null, &json!({"type": "string"})));
        assert_eq!(status["properties"]["conditions"]["x-kubernetes-list-map-keys"], json!(["type"]));
        let columns = items(&version["additionalPrinterColumns"]).iter().map(|column| column["name"].as_str().unwrap());
        assert_eq!(Vec::from_iter(columns), ["Reason", "Rollout", "Revision", "Ready", "Age"]);

        let mut again = definition.clone();
        complete_definition(&mut again, false, &[]);
        assert_eq!(again, definition);
    }

    /// The schema of the status after completing a definition with the schema `root`.
    fn completed_status(root: &Value) -> Value {
        let mut definition = json!({"spec": {"versions": [{"schema": {"openAPIV3Schema": root}}]}});
        complete_definition(&mut definition, true, &[]);
        definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"].take()
    }

    #[test]
    fn default_status_is_added_only_if_the_schema_certainly_accepts_it() {
        let ours = json!({"observedGeneration": 0});
        let frozen = json!({"default": 1, "x-kubernetes-validations": [{"rule": "self == oldSelf"}]});
        for (status, expected) in [
            (json!({}), &ours),
            (json!({"required": ["id"], "properties": {"id": {"default": 1}}}), &ours),
            (json!({"required": ["conditions"]}), &json!({"observedGeneration": 0, "conditions": []})),
            (json!({"default": {}}), &json!({})),
            (json!({"required": ["id"]}), &Value::Null),
            (json!({"required": ["conditions"], "properties": {"conditions": {"minItems": 1}}}), &Value::Null),
            (json!({"properties": {"observedGeneration": {"minimum": 1}}}), &Value::Null),
            (json!({"minProperties": 2}), &Value::Null),
            (json!({"properties": {"id": frozen}}), &Value::Null),
        ] {
            assert_eq!(completed_status(&json!({"properties": {"status": status}}))["default"], *expected, "{status}");
        }
        assert_eq!(completed_status(&json!({"anyOf": [{"required": ["status"]}]}))["default"], Value::Null);
    }

    #[test]
    fn undeclared_status_keeps_unknown_fields_if_its_object_does() {
        let status = completed_status(&json!({KEEPS_UNKNOWN: true}));
        assert_eq!([&status[KEEPS_UNKNOWN], &status["properties"]["conditions"]["items"][KEEPS_UNKNOWN]], [true, true]);
        assert_eq!(completed_status(&json!({}))[KEEPS_UNKNOWN], Value::Null);
    }
}
