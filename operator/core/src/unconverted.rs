//! Finds the fields that the versions of a CustomResourceDefinition erase, if nothing converts between them.
//!
//! Two versions are refused exactly if one can hold a field that the server prunes in the other.

use super::json::{items, members, text};
use super::pruning::{IMPLICIT_MEMBERS, Member, Place};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Stands for each member that neither schema names, such as a key of a map.
const ANY_MEMBER: &str = "*";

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
    let roots = Vec::from_iter(in_use.map(|version| Place::root(&version["schema"]["openAPIV3Schema"])));
    let lost = roots.iter().find_map(|from| roots.iter().find_map(|to| first_lost_field(*from, *to, "")));
    let Some(field) = lost else { return Ok(()) };
    Err(format!(
        "only some versions of {} have {field}, so a write in another erases it; add it to every version, add \
         Webhooks::convert, or accept the loss by setting the CRD's spec.conversion.strategy to None",
        text(&spec["names"]["kind"])
    ))
}

/// The path of a field that an object can have in `from`, and that the server prunes in `to`.
fn first_lost_field(from: Place<'_>, to: Place<'_>, path: &str) -> Option<String> {
    // A place without a schema holds either anything or no field. Each further step goes down one of the schemas.
    if to.is_free_form() || !from.schema.is_object() && !from.is_free_form() {
        return None;
    }
    let can_be = |wanted: &str| from.schema["type"].as_str().is_none_or(|stated| stated == wanted);

    if can_be("object") && from.schema["additionalProperties"] != false {
        let declared = [from, to].into_iter().flat_map(|place| members(&place.schema["properties"]));
        let declared = BTreeSet::from_iter(declared.map(|(name, _)| name.as_str()));
        let implicit = IMPLICIT_MEMBERS.into_iter().filter(|name| matches!(from.member(name), Member::Kept));
        for name in declared.into_iter().chain([ANY_MEMBER]).chain(implicit) {
            let Some(field) = from.member(name).place() else { continue };
            let path = if path.is_empty() { name.into() } else { format!("{path}.{name}") };
            let Some(counterpart) = to.member(name).place() else { return Some(path) };
            if let Some(lost) = first_lost_field(field, counterpart, &path) {
                return Some(lost);
            }
        }
    }
    if can_be("array") { first_lost_field(from.items(), to.items(), &format!("{path}[]")) } else { None }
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

    fn free_form() -> Value {
        json!({"x-kubernetes-preserve-unknown-fields": true})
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
    fn map_or_free_form_field_is_refused_beside_a_struct() {
        let fixed = json!({"type": "object", "properties": {"cpu": {"type": "string"}}});
        for open in [json!({"type": "object", "additionalProperties": {"type": "string"}}), free_form()] {
            let error = check_unconverted_versions(&definition(open, fixed.clone())).unwrap_err();
            assert!(error.starts_with("only some versions of Queue have spec."), "{error}");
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
        let schemaless = definition(
            free_form(),
            json!({"x-kubernetes-preserve-unknown-fields": true, "properties": {"a": free_form()}}),
        );
        let mut with_metadata = definition(spec.clone(), spec);
        with_metadata["spec"]["versions"][1]["schema"]["openAPIV3Schema"]["properties"]["metadata"] = json!({});
        for crd in [retired, accepted, schemaless, with_metadata] {
            assert_eq!(check_unconverted_versions(&crd), Ok(()), "{crd}");
        }
    }
}
