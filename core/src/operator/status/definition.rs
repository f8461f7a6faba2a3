//! Adds to a CustomResourceDefinition what the library's status needs.

use crate::object::Condition;
use crate::operator::json::{items, members, remove};
use alloc::format;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// Gives each version the status subresource, the schema of the conditions, and printer columns for them.
pub fn complete_definition(definition: &mut Value) {
    let versions = definition.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    for version in versions.into_iter().flatten().filter(|version| version.is_object()) {
        object_at(version, &["subresources", "status"]);
        if version.pointer("/schema/openAPIV3Schema").is_some() {
            complete_status_schema(object_at(version, &["schema", "openAPIV3Schema", "properties", "status"]));
        }
        version["additionalPrinterColumns"] = with_columns(items(&version["additionalPrinterColumns"])).into();
    }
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
    let standard = Condition::schema();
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
    let condition = |name: &str, type_: &str, member: &str| json!({"name": name, "type": "string", "jsonPath": format!(r#".status.conditions[?(@.type=="{type_}")].{member}"#)});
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
        complete_definition(&mut definition);
        let version = &definition["spec"]["versions"][0];
        assert_eq!(version["subresources"], json!({"scale": {}, "status": {}}));
        let status = &version["schema"]["openAPIV3Schema"]["properties"]["status"];
        assert_eq!((&status["required"], &status["properties"]["id"]), (&Value::Null, &json!({"type": "string"})));
        assert_eq!(status["properties"]["conditions"]["x-kubernetes-list-map-keys"], json!(["type"]));
        let columns = items(&version["additionalPrinterColumns"]).iter().map(|column| column["name"].as_str().unwrap());
        assert_eq!(Vec::from_iter(columns), ["Reason", "Rollout", "Revision", "Ready", "Age"]);

        let mut again = definition.clone();
        complete_definition(&mut again);
        assert_eq!(again, definition);
    }
}
