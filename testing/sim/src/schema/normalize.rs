//! Removes unknown and empty fields, fills in defaults, and rewrites quantities.

use super::builtin::{ALWAYS, NULL_BECOMES, OMIT_EMPTY, QUANTITY};
use super::{Schema, join};
use informer_core::__private::parse::canonical_quantity;
use serde_json::{Value, json};

/// Removes the nulls and zero values that the server does not store, and replaces the nulls that it stores as zero values. Adds
/// the paths of unknown fields to `unknown`, and removes those fields unless `keep_unknown` is set.
pub(crate) fn prune(value: &mut Value, schema: Schema<'_>, path: &str, keep_unknown: bool, unknown: &mut Vec<String>) {
    if let Value::Object(fields) = value {
        fields.retain(|name, value| {
            if !schema.allows(name) {
                unknown.push(join(path, name));
                return keep_unknown;
            }
            let is_common = matches!(name.as_str(), "apiVersion" | "kind" | "metadata")
                && schema.flag("x-kubernetes-embedded-resource");
            let schema = schema.field(name);
            // `additionalProperties: true` allows this field, but declares none below it.
            if schema.0.is_boolean() && !is_common && !keep_unknown {
                empty_objects(value, &join(path, name), unknown);
            }
            if !schema.0.is_object() {
                return true;
            }
            prune(value, schema, &join(path, name), keep_unknown, unknown);
            if value.is_null() { schema.flag("nullable") } else { !(is_zero(value) && schema.flag(OMIT_EMPTY)) }
        });
    } else if let Value::Array(items) = value {
        for (at, item) in items.iter_mut().enumerate() {
            prune(item, schema.items(), &format!("{path}[{at}]"), keep_unknown, unknown);
        }
    } else if let (Value::Null, Some(zero)) = (&*value, schema.0.get(NULL_BECOMES)) {
        value.clone_from(zero);
    }
}

/// Removes the fields of an object, or of the objects in a list, and adds their paths to `unknown`.
fn empty_objects(value: &mut Value, path: &str, unknown: &mut Vec<String>) {
    if let Value::Object(fields) = value {
        unknown.extend(fields.keys().map(|name| join(path, name)));
        fields.clear();
    } else if let Value::Array(items) = value {
        for (at, item) in items.iter_mut().enumerate() {
            empty_objects(item, &format!("{path}[{at}]"), unknown);
        }
    }
}

/// True for the zero value of a Go type.
pub(crate) fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Adds each missing field that has a default, if its parent exists.
pub(crate) fn fill_defaults(value: &mut Value, schema: Schema<'_>) {
    if let Value::Object(fields) = value {
        for (name, field) in schema.0["properties"].as_object().into_iter().flatten() {
            if let Some(default) = field.get("default").cloned().or_else(|| field.get(ALWAYS).map(|_| json!({}))) {
                fields.entry(name).or_insert(default);
            }
        }
        fields.iter_mut().for_each(|(name, value)| fill_defaults(value, schema.field(name)));
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| fill_defaults(item, schema.items()));
    }
}

/// Gives each quantity the form in which the server stores it, such as `"500m"` for `0.5`.
pub(crate) fn rewrite_quantities(value: &mut Value, schema: Schema<'_>) {
    if let Value::Object(fields) = value {
        for (name, value) in fields {
            rewrite_quantities(value, schema.field(name));
        }
    } else if let Value::Array(items) = value {
        for item in items {
            rewrite_quantities(item, schema.items());
        }
    } else if let Some(decimals @ ..=9) = schema.0[QUANTITY].as_u64() {
        let text = value.as_str().map_or_else(|| value.to_string(), |text| text.trim().into());
        if let Some(canonical) = canonical_quantity(&text, decimals as u32) {
            *value = canonical.into();
        }
    }
}
