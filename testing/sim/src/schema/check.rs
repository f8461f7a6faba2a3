//! Validates a value against a schema, without its CEL rules.

use super::builtin::QUANTITY;
use super::{NAME_FIELDS, Schema, items, join, pattern};
use crate::status::Cause;
use base64::prelude::{BASE64_STANDARD, Engine};
use informer_core::__private::parse::quantity;
use regex_lite::Regex;
use serde_json::{Number, Value};
use std::collections::BTreeSet;
use std::net::Ipv6Addr;
use std::sync::LazyLock;

/// The largest float that a real server takes for an integer: 2^53 - 1.
const MAX_EXACT_FLOAT: f64 = 9_007_199_254_740_991.0;

/// Adds the violations of `schema` in `value` to `causes`. As on a real server, a part that equals its `old` value is
/// accepted.
pub(crate) fn check(value: &Value, old: Option<&Value>, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    if !schema.0.is_object() || old == Some(value) || (value.is_null() && schema.flag("nullable")) {
        return;
    }
    let expected = if schema.flag("x-kubernetes-int-or-string") { "integer,string" } else { schema.text("type") };
    let found = type_name(value);
    if !(expected.is_empty() || expected.contains(found) || (expected, found) == ("number", "integer")) {
        causes.push(Cause::wrong_type(path, expected, found));
        return;
    }
    let allowed = items(&schema.0["enum"]);
    if !allowed.is_empty() && !allowed.contains(value) {
        let allowed: Vec<String> = allowed.iter().map(Value::to_string).collect();
        causes.push(Cause::unsupported(path.to_owned(), value, &allowed.join(", ")));
    }
    check_alternatives(value, schema, path, causes);
    match value {
        Value::Null | Value::Bool(_) => {}
        Value::Number(number) => check_number(number.as_f64().unwrap_or_default(), schema, path, causes),
        Value::String(text) => check_string(text, schema, path, causes),
        Value::Array(list) => {
            check_count(list.len(), "Items", schema, path, causes);
            let stored = schema.items_by_key(old);
            let mut keys = BTreeSet::new();
            for (at, item) in list.iter().enumerate() {
                let path = format!("{path}[{at}]");
                let key = schema.is_associative().then(|| schema.item_key(item));
                let old = key.as_ref().and_then(|key| stored.get(key).copied());
                check(item, old, schema.items(), &path, causes);
                if let Some(key) = key.and_then(|key| keys.replace(key)) {
                    causes.push(Cause::duplicate(path, &key[2..]));
                }
            }
        }
        Value::Object(fields) => {
            check_count(fields.len(), "Properties", schema, path, causes);
            for (name, value) in fields.iter().filter(|(name, _)| !(path.is_empty() && *name == "metadata")) {
                check(value, old.and_then(|old| old.get(name)), schema.field(name), &join(path, name), causes);
            }
            let missing = schema.texts("required").filter(|name| !fields.contains_key(*name));
            causes.extend(missing.map(|name| Cause::missing(join(path, name))));
        }
    }
}

/// Removes the duplicates from `causes` if any set or keyed list of the stored object has one, as a real server does.
pub(crate) fn allow_stored_duplicates(old: Option<&Value>, schema: Schema<'_>, causes: &mut Vec<Cause>) {
    let Some(old) = old.filter(|_| causes.iter().any(Cause::is_duplicate)) else { return };
    let mut stored = Vec::new();
    check(old, None, schema, "", &mut stored);
    if stored.iter().any(Cause::is_duplicate) {
        causes.retain(|cause| !cause.is_duplicate());
    }
}

/// The path of the first quantity that does not parse. A field that equals its `old` value is accepted.
pub(crate) fn malformed_quantity(value: &Value, old: Option<&Value>, schema: Schema<'_>, path: &str) -> Option<String> {
    if !schema.0.is_object() || old == Some(value) {
        return None;
    }
    if schema.0.get(QUANTITY).is_some() {
        return quantity(value).is_none().then(|| path.to_owned());
    }
    let in_field = |(name, value): (&String, &Value)| {
        malformed_quantity(value, old.and_then(|old| old.get(name)), schema.field(name), &join(path, name))
    };
    let in_item = |(at, item)| malformed_quantity(item, None, schema.items(), &format!("{path}[{at}]"));
    let mut fields = value.as_object().into_iter().flatten();
    fields.find_map(in_field).or_else(|| items(value).iter().enumerate().find_map(in_item))
}

/// Adds the violations of what a CRD declares for `metadata.name` and `generateName`, which [`check`] skips.
pub(crate) fn check_names(object: &Value, old: Option<&Value>, schema: Schema<'_>, causes: &mut Vec<Cause>) {
    for field in NAME_FIELDS {
        if let Some(name) = object["metadata"].get(field) {
            let old = old.map(|old| &old["metadata"][field]);
            check(name, old, schema.field("metadata").field(field), &join("metadata", field), causes);
        }
    }
}

/// The violations by nulls in an applied custom resource. A real server drops such nulls from every other write.
pub(crate) fn applied_nulls(object: &Value, old: Option<&Value>, schema: Schema<'_>) -> Vec<Cause> {
    let mut applied = Vec::new();
    find_nulls(object, schema, "", &mut applied);
    // `Server::put` can store a null, which a real server would not have.
    let mut stored = Vec::new();
    find_nulls(old.unwrap_or(&Value::Null), schema, "", &mut stored);
    applied.retain(|cause| !stored.contains(cause));
    applied
}

/// Adds the violations by the fields below `value` that are null and have no default.
fn find_nulls(value: &Value, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    for (at, item) in items(value).iter().enumerate() {
        find_nulls(item, schema.items(), &format!("{path}[{at}]"), causes);
    }
    let fields = value.as_object().into_iter().flatten();
    for (name, value) in fields.filter(|(name, _)| !(path.is_empty() && *name == "metadata")) {
        let schema = schema.field(name);
        if value.is_null() && schema.0.get("default").is_none() {
            check(value, None, schema, &join(path, name), causes);
        } else {
            find_nulls(value, schema, &join(path, name), causes);
        }
    }
}

/// A real server decodes a number that does not fit an `i64` as a float.
fn is_integer(number: &Number) -> bool {
    number.is_i64() || number.as_f64().is_some_and(|float| float.fract() == 0.0 && float.abs() <= MAX_EXACT_FLOAT)
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if is_integer(number) => "integer",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn should(path: &str, value: impl std::fmt::Display, rule: String) -> Cause {
    Cause::invalid(path.to_owned(), value, format_args!("{path} in body should {rule}"))
}

/// Checks `allOf`, `anyOf`, `oneOf` and `not`.
fn check_alternatives(value: &Value, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    let passes = |schema: &&Value| {
        let mut causes = Vec::new();
        check(value, None, Schema(schema), path, &mut causes);
        causes.is_empty()
    };
    for keyword in ["allOf", "anyOf", "oneOf", "not"] {
        let Some(rule) = schema.0.get(keyword) else { continue };
        let passed = items(rule).iter().filter(passes).count();
        let valid = match keyword {
            "allOf" => passed == items(rule).len(),
            "anyOf" => passed > 0,
            "oneOf" => passed == 1,
            _ => !passes(&rule),
        };
        if !valid {
            causes.push(should(path, r#""""#, format!("satisfy the {keyword} rule of its schema")));
        }
    }
}

fn check_number(number: f64, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    if let Some(step) = schema.0["multipleOf"].as_f64().filter(|&step| step > 0.0) {
        // The tolerance accepts 0.3 as a multiple of 0.1.
        if (number / step - (number / step).round()).abs() > 1e-6 {
            causes.push(should(path, number, format!("be a multiple of {step}")));
        }
    }
    if schema.text("format") == "int32" && schema.text("type") == "integer" && f64::from(number as i32) != number {
        causes.push(should(path, number, "be of type integer with format int32".into()));
    }
    for (keyword, exclusive, word, sign) in
        [("minimum", "exclusiveMinimum", "greater", 1.0), ("maximum", "exclusiveMaximum", "less", -1.0)]
    {
        let Some(limit) = schema.0[keyword].as_f64() else { continue };
        let exclusive = schema.flag(exclusive);
        if (number - limit) * sign < 0.0 || (exclusive && number == limit) {
            let or_equal = if exclusive { "" } else { " or equal to" };
            causes.push(should(path, number, format!("be {word} than{or_equal} {limit}")));
        }
    }
}

fn check_string(text: &str, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    static TIME: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.(\d+))?(?:Z|[+-]\d\d:\d\d)$").expect("the pattern is valid")
    });
    let length = || text.chars().count() as u64;
    if let Some(least) = schema.0["minLength"].as_u64().filter(|&least| length() < least) {
        causes.push(should(path, format_args!("{text:?}"), format!("be at least {least} chars long")));
    }
    if let Some(most) = schema.0["maxLength"].as_u64().filter(|&most| length() > most) {
        causes.push(Cause::too_long(path.to_owned(), most as usize));
    }
    let violated = schema.0["pattern"].as_str().filter(|it| pattern::compile(it).is_some_and(|it| !it.is_match(text)));
    if let Some(pattern) = violated {
        causes.push(should(path, format_args!("{text:?}"), format!("match '{pattern}'")));
    }
    match schema.text("format") {
        // The value may be a secret, so the error does not repeat it.
        "byte" if BASE64_STANDARD.decode(text.replace(['\r', '\n'], "")).is_err() => {
            causes.push(Cause::wrong_type(path, "byte", "illegal base64 data"));
        }
        "date-time" if !TIME.is_match(text) => causes.push(Cause::wrong_type(path, "date-time", text)),
        "micro-time" if TIME.captures(text).and_then(|time| time.get(1)).is_none_or(|digits| digits.len() != 6) => {
            causes.push(Cause::wrong_type(path, "date-time with six fractional digits", text));
        }
        format if !has_format(text, format) => causes.push(Cause::wrong_type(path, format, text)),
        _ => {}
    }
}

/// Checks the formats of addresses, UUIDs and dates. Any other format passes.
fn has_format(text: &str, format: &str) -> bool {
    static UUID: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)^[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}$").expect("the pattern is valid")
    });
    static DATE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01])$").expect("the pattern is valid"));
    let byte = |digits: &str| digits.parse::<u8>().ok().filter(|_| !digits.starts_with('+'));
    // Unlike `Ipv4Addr`, the server accepts leading zeros.
    let is_v4 = |text: &str| text.split('.').count() == 4 && text.split('.').all(|part| byte(part).is_some());
    let is_v6 = |text: &str| text.parse::<Ipv6Addr>().is_ok();
    match format {
        "ipv4" => is_v4(text) || (is_v6(text) && text.contains('.')),
        "ipv6" => is_v6(text),
        "cidr" => text.split_once('/').is_some_and(|(address, bits)| {
            byte(bits).is_some_and(|bits| (is_v4(address) && bits <= 32) || (is_v6(address) && bits <= 128))
        }),
        "uuid" => UUID.is_match(text),
        "date" => DATE.is_match(text),
        _ => true,
    }
}

fn check_count(count: usize, of: &str, schema: Schema<'_>, path: &str, causes: &mut Vec<Cause>) {
    if let Some(least) = schema.0[format!("min{of}")].as_u64().filter(|&least| (count as u64) < least) {
        causes.push(should(path, count, format!("have at least {least} {}", of.to_lowercase())));
    }
    if let Some(most) = schema.0[format!("max{of}")].as_u64().filter(|&most| count as u64 > most) {
        causes.push(Cause::too_many(path, count, most));
    }
}
