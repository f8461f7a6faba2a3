//! Finds the fields that the versions of a CustomResourceDefinition erase, if nothing converts between them.

use super::json::{items, members, text};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Checks that every version in use can hold the fields of the others, unless the CRD states a conversion.
///
/// # Errors
///
/// The message names the first field that a version lacks.
pub fn check_unconverted_versions(definition: &Value) -> Result<(), String> {
    let spec = &definition["spec"];
    if !spec["conversion"].is_null() {
        return Ok(());
    }
    // A retired version stays in the CRD, but nobody can write in it.
    let in_use =
        items(&spec["versions"]).iter().filter(|version| version["served"] == true || version["storage"] == true);
    let schemas = Vec::from_iter(in_use.map(|version| &version["schema"]["openAPIV3Schema"]));
    let lost = schemas.iter().find_map(|from| schemas.iter().find_map(|to| first_lost_field(from, to, "")));
    let Some(field) = lost else { return Ok(()) };
    Err(format!(
        "only some versions of {} have {field}, so a write in another erases it; add it to every version, add \
         Webhooks::convert, or accept the loss by setting the CRD's spec.conversion.strategy to None",
        text(&spec["names"]["kind"])
    ))
}

/// The path of a field of the schema `from` that the server prunes under the schema `to`.
fn first_lost_field(from: &Value, to: &Value, path: &str) -> Option<String> {
    let is_resource = path.is_empty() || to["x-kubernetes-embedded-resource"] == true;
    let keeps_unknown = to["x-kubernetes-preserve-unknown-fields"] == true;
    for (name, field) in members(&from["properties"]) {
        if is_resource && matches!(name.as_str(), "apiVersion" | "kind" | "metadata") {
            continue;
        }
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let lost = match to["properties"].get(name).or(to.get("additionalProperties")) {
            Some(counterpart) => first_lost_field(field, counterpart, &path),
            None => (!keeps_unknown).then_some(path),
        };
        if lost.is_some() {
            return lost;
        }
    }
    let mut elements = ["items", "additionalProperties"].into_iter();
    elements.find_map(|keyword| first_lost_field(from.get(keyword)?, to.get(keyword)?, &format!("{path}[]")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn definition(old_spec: Value, new_spec: Value) -> Value {
        let schema = |spec: Value| json!({"openAPIV3Schema": {"properties": {"spec": spec}}});
        json!({"spec": {"names": {"kind": "Queue"}, "versions": [
            {"name": "v1beta1", "served": true, "storage": false, "schema": schema(old_spec)},
            {"name": "v1", "served": true, "storage": true, "schema": schema(new_spec)},
        ]}})
    }

    fn ports(fields: Value) -> Value {
        json!({"properties": {"ports": {"items": {"properties": fields}}}})
    }

    #[test]
    fn field_that_either_version_lacks_is_named() {
        let few = ports(json!({"port": {}}));
        let more = ports(json!({"port": {}, "name": {}}));
        for crd in [definition(few.clone(), more.clone()), definition(more, few)] {
            let error = check_unconverted_versions(&crd).unwrap_err();
            assert!(error.starts_with("only some versions of Queue have spec.ports[].name, "), "{error}");
        }
    }

    #[test]
    fn versions_that_lose_nothing_pass() {
        let spec = ports(json!({"port": {}}));
        let different = definition(json!({}), spec.clone());
        let mut retired = different.clone();
        retired["spec"]["versions"][0]["served"] = false.into();
        let mut accepted = different;
        accepted["spec"]["conversion"] = json!({"strategy": "None"});
        let schemaless = definition(json!({"x-kubernetes-preserve-unknown-fields": true}), spec.clone());
        let mut with_metadata = definition(spec.clone(), spec);
        with_metadata["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"]["metadata"] = json!({});
        for crd in [retired, accepted, schemaless, with_metadata] {
            assert_eq!(check_unconverted_versions(&crd), Ok(()), "{crd}");
        }
    }
}
