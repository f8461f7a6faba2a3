//! Removes the empty values of a CRD that the API server does not store.
//!
//! A second apply of the manifests must change nothing. Generators write members such as `shortNames: []`, which a
//! deployer then misses in the installed CRD at every comparison.

use serde_json::{Value, json};

/// These keywords of a schema hold data, in which an empty value has a meaning.
const DATA: [&str; 2] = ["default", "example"];

/// The members for which the server does not store `false`, `0` or `{}`. It does for others, such as `minimum`.
const WITHOUT_ZERO: [&str; 10] = [
    "deprecated",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "nullable",
    "preserveUnknownFields",
    "priority",
    "properties",
    "uniqueItems",
    "x-kubernetes-embedded-resource",
    "x-kubernetes-int-or-string",
];

/// Also removes the status, which an apply ignores.
pub(super) fn remove_from(definition: &mut Value) {
    let Some(members) = definition.as_object_mut() else { return };
    members.retain(|name, _| name != "status");
    if let Some(Value::Object(metadata)) = members.get_mut("metadata") {
        metadata.retain(|_, value| !value.is_null() && *value != json!({}) && *value != json!([]));
    }
    remove_below(&mut definition["spec"]);
}

fn remove_below(value: &mut Value) {
    for item in value.as_array_mut().into_iter().flatten() {
        remove_below(item);
    }
    let Some(members) = value.as_object_mut() else { return };
    members.retain(|name, member| !is_omitted(name, member));
    for (name, member) in members {
        match name.as_str() {
            // Its keys are the names of the user's fields, and not keywords.
            "properties" => {
                for (_, field) in member.as_object_mut().into_iter().flatten() {
                    remove_below(field);
                }
            }
            name if name == "enum" || DATA.contains(&name) => {}
            _ => remove_below(member),
        }
    }
}

fn is_omitted(name: &str, value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty() && !DATA.contains(&name) && name != "deprecationWarning",
        Value::Array(items) => items.is_empty() && !DATA.contains(&name),
        Value::Bool(flag) => !flag && WITHOUT_ZERO.contains(&name),
        Value::Number(number) => number.as_u64() == Some(0) && WITHOUT_ZERO.contains(&name),
        Value::Object(members) => members.is_empty() && WITHOUT_ZERO.contains(&name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_values_with_a_meaning_stay() {
        let kept = json!({
            "default": {"properties": {}, "list": [], "none": null}, "example": "", "enum": [null, {"text": ""}],
            "minimum": 0, "additionalProperties": false, "not": {}, "properties": {"properties": {}, "nullable": {}},
        });
        let mut schema = kept.clone();
        schema["required"] = json!([]);
        schema["properties"]["nullable"] = json!({"nullable": false, "default": null});
        let definition = |schema| json!({"spec": {"versions": [{"schema": {"openAPIV3Schema": schema}}]}});
        let mut printed = definition(schema);
        printed["metadata"] = json!({"name": "a", "labels": {}, "finalizers": []});
        remove_from(&mut printed);
        assert_eq!(printed["metadata"], json!({"name": "a"}));
        assert_eq!(printed["spec"], definition(kept)["spec"]);
    }
}
