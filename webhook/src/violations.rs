//! Checks a value against the schema of a CRD, apart from CEL rules, formats and alternatives such as `oneOf`.

use crate::round_trips::join;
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
