//! Checks a value against the schema of a CRD, apart from CEL rules, formats and alternatives such as `oneOf`.
//! Labels and annotations have no schema there, so their rules are built in.

use crate::round_trips::join;
use informer_core::selector::LabelSelector;
use regex_lite::Regex;
use serde_json::Value;
use std::collections::HashSet;

/// A field that breaks the rule of one keyword of its schema.
pub(crate) struct Violation<'a> {
    pub(crate) field: String,
    pub(crate) keyword: &'a str,
}

/// The violations in `value`, which is at `path`. A `null` counts as missing.
pub(crate) fn violations<'a>(value: &Value, schema: &'a Value, path: &str) -> Vec<Violation<'a>> {
    let Some(rules) = schema.as_object().filter(|_| !value.is_null()) else { return Vec::new() };
    let broken = rules.keys().filter(|keyword| obeys(value, schema, keyword) == Some(false));
    let mut found = Vec::from_iter(broken.map(|keyword| Violation { field: path.into(), keyword }));
    for name in strings(&schema["required"]) {
        let member = &schema["properties"][name];
        if value[name].is_null() && member["default"].is_null() && member["nullable"] != true {
            found.push(Violation { field: join(path, name), keyword: "required" });
        }
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        let declared = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        found.extend(violations(member, declared, &join(path, name)));
    }
    for item in value.as_array().into_iter().flatten() {
        found.extend(violations(item, &schema["items"], &format!("{path}[]")));
    }
    found
}

/// Fails if a converter has written a label or an annotation for which the API server rejects its response.
pub(crate) fn check_converted_metadata(original: &Value, converted: &Value) -> Result<(), String> {
    for map in ["labels", "annotations"] {
        let old_entries = &original["metadata"][map];
        let entries = &converted["metadata"][map];
        if entries.is_null() || entries == old_entries {
            continue;
        }
        let entries = entries.as_object().ok_or_else(|| format!("metadata.{map} must be a map"))?;
        for (key, value) in entries.iter().filter(|(key, value)| old_entries.get(key) != Some(value)) {
            let field = format!("metadata.{map}[{key}]");
            let value = value.as_str().ok_or_else(|| format!("{field} must be a string"))?;
            if map == "labels" && LabelSelector::eq(key, value).is_err() {
                return Err(format!("{field} is not a valid label"));
            }
            // An annotation's key has the syntax of a label's, in any case.
            if map == "annotations" && LabelSelector::eq(&key.to_lowercase(), "").is_err() {
                return Err(format!("{field} has an invalid key"));
            }
        }
    }
    Ok(())
}

/// `None` if the keyword is not checked, or is for another type.
fn obeys(value: &Value, schema: &Value, keyword: &str) -> Option<bool> {
    let rule = &schema[keyword];
    let is_integer = value.as_f64().is_some_and(|number| number.fract() == 0.0);
    let is_within =
        |size: f64| Some(if keyword.starts_with("min") { size >= rule.as_f64()? } else { size <= rule.as_f64()? });
    Some(match (keyword, rule.as_str()) {
        ("type", Some("integer")) => is_integer,
        ("type", Some("number")) => value.is_number(),
        ("type", Some("string")) => value.is_string(),
        ("type", Some("boolean")) => value.is_boolean(),
        ("type", Some("array")) => value.is_array(),
        ("type", Some("object")) => value.is_object(),
        ("x-kubernetes-int-or-string", _) => rule != true || is_integer || value.is_string(),
        ("enum", _) => rule.as_array()?.contains(value),
        ("pattern", Some(pattern)) => Regex::new(pattern).ok()?.is_match(value.as_str()?),
        ("minimum" | "maximum", _) => is_within(value.as_f64()?)?,
        ("exclusiveMinimum", _) => rule != true || value.as_f64()? > schema["minimum"].as_f64()?,
        ("exclusiveMaximum", _) => rule != true || value.as_f64()? < schema["maximum"].as_f64()?,
        ("minLength" | "maxLength", _) => is_within(value.as_str()?.chars().count() as f64)?,
        ("minItems" | "maxItems", _) => is_within(value.as_array()?.len() as f64)?,
        ("minProperties" | "maxProperties", _) => is_within(value.as_object()?.len() as f64)?,
        ("x-kubernetes-list-type", Some("set")) => is_unique(value.as_array()?.iter()),
        ("x-kubernetes-list-map-keys", _) => {
            // The items of a partial example may lack their keys.
            let keys = value.as_array()?.iter().map(|item| Vec::from_iter(strings(rule).map(|key| &item[key])));
            is_unique(keys.filter(|keys| !keys.iter().all(|key| key.is_null())))
        }
        _ => return None,
    })
}

fn is_unique(mut keys: impl Iterator<Item: std::hash::Hash + Eq>) -> bool {
    let mut seen = HashSet::new();
    keys.all(|key| seen.insert(key))
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}
