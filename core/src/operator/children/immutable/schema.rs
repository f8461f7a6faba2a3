//! Finds the fields that the CEL rules of a custom kind require to equal their `oldSelf`.
//!
//! Only the usual spellings are recognised. For any other rule, the user names the field.

use super::{Basis, ImmutableField, Pointer};
use crate::object::Resource;
use crate::operator::json::{items, members, text};
use crate::operator::openapi;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Reads the immutable fields of `resource` from the OpenAPI `document` of its API version. `None` if that lacks the kind.
pub fn immutable_fields_in_schema(document: &[u8], resource: &Resource) -> Option<Vec<ImmutableField>> {
    let schemas = openapi::schemas(document)?;
    let group: Vec<_> = resource.group.rsplit('.').collect();
    let name = format!("{}.{}.{}", group.join("."), resource.version, resource.kind);
    let schema: Value = serde_json::from_str(schemas.get(&name)?.get()).ok()?;
    let mut fields = Vec::new();
    collect(&schema, &mut Vec::new(), &mut fields);
    Some(fields)
}

/// Adds the fields of the rules in `schema` and below it. The parser has limited its depth.
fn collect<'a>(schema: &'a Value, path: &mut Vec<&'a str>, fields: &mut Vec<ImmutableField>) {
    for rule in items(&schema["x-kubernetes-validations"]) {
        let expression: String = text(&rule["rule"]).split_whitespace().collect();
        let expression = expression.replace(".?", ".");
        for below in constant_paths(&expression) {
            let segments: Vec<_> = path.iter().copied().chain(below.split('.').skip(1)).map(unescape).collect();
            if segments.first().is_some_and(|first| first != "status") {
                let basis = basis(rule, path, unset_values(&expression, &below));
                fields.push(ImmutableField { pointer: Pointer(segments), basis });
            }
        }
    }
    let properties = members(&schema["properties"]).map(|(name, below)| (name.as_str(), below));
    let contents = [("*", &schema["items"]), ("*", &schema["additionalProperties"])];
    for (segment, below) in properties.chain(contents).filter(|(_, below)| below.is_object()) {
        path.push(segment);
        collect(below, path, fields);
        path.pop();
    }
}

fn basis(rule: &Value, path: &[&str], unset: Vec<Value>) -> Basis {
    let place = path.join(".").replace(".*", "[*]") + text(&rule["fieldPath"]);
    let message = match text(&rule["message"]).trim() {
        _ if !text(&rule["messageExpression"]).is_empty() => None,
        "" => Some(format!("failed rule: {}", text(&rule["rule"]).trim())),
        message => Some(message.into()),
    };
    Basis::Rule { place, message, unset }
}

/// The paths below `self`, as in `.a.b`, that `expression` does not allow to change. It has no white space.
fn constant_paths(expression: &str) -> Vec<String> {
    let expression = without_parentheses(expression);
    if split(expression, "?").len() > 1 {
        return Vec::new();
    }
    let alternatives = split(expression, "||");
    if alternatives.len() > 1 {
        // A field that can be set once, as in `!has(oldSelf.a) || self.a == oldSelf.a`.
        let mut paths: Vec<_> = alternatives.iter().flat_map(|part| constant_paths(part)).collect();
        paths.retain(|path| {
            alternatives.iter().all(|part| means_unset(part, path) || constant_paths(part).contains(path))
        });
        return paths;
    }
    let requirements = split(expression, "&&");
    if requirements.len() > 1 {
        return requirements.into_iter().flat_map(constant_paths).collect();
    }
    Vec::from_iter(compared_path(expression).map(String::from))
}

/// The path in `self.a == oldSelf.a`.
fn compared_path(expression: &str) -> Option<&str> {
    let (left, right) = expression.split_once("==")?;
    let (new, old) = if left.starts_with("self") { (left, right) } else { (right, left) };
    let path = new.strip_prefix("self")?;
    let is_plain = path.chars().all(|character| character.is_ascii_alphanumeric() || "._".contains(character));
    (is_plain && (path.is_empty() || path.starts_with('.')) && old.strip_prefix("oldSelf")? == path).then_some(path)
}

/// True if `expression` only tests that the field at `path` has no value.
fn means_unset(expression: &str, path: &str) -> bool {
    let is_test = |test: &str| {
        let test = without_parentheses(test).replace("oldSelf", "self").replace('"', "'");
        test == format!("!has(self{path})") || test == format!("self{path}==''")
    };
    split(without_parentheses(expression), "&&").into_iter().all(is_test)
}

/// The values from which `expression` allows the field at `path` to change.
fn unset_values(expression: &str, path: &str) -> Vec<Value> {
    let mut values = Vec::new();
    if allows_first_value(expression, path) {
        values.push(Value::Null);
    }
    if expression.replace('"', "'").contains(&format!("oldSelf{path}==''")) {
        values.push("".into());
    }
    values
}

/// True if `expression` can hold when only the new object has the field at `path`.
fn allows_first_value(expression: &str, path: &str) -> bool {
    let expression = without_parentheses(expression);
    let alternatives = split(expression, "||");
    if alternatives.len() > 1 {
        return alternatives.iter().any(|part| allows_first_value(part, path));
    }
    let requirements = split(expression, "&&");
    if requirements.len() > 1 {
        return requirements.iter().all(|part| allows_first_value(part, path));
    }
    let new = format!("has(self{path})");
    let old = format!("has(oldSelf{path})");
    // These tests fail if only the new object has the field, and so does the comparison. Any other is taken to hold.
    let failing = [format!("!{new}"), format!("{new}=={old}"), format!("{old}=={new}")];
    compared_path(expression) != Some(path) && !failing.iter().any(|test| test == expression)
}

/// Splits at the operators that are outside of brackets and strings.
fn split<'a>(expression: &'a str, operator: &str) -> Vec<&'a str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for at in outer_positions(expression) {
        if at >= start && expression[at..].starts_with(operator) {
            parts.push(&expression[start..at]);
            start = at + operator.len();
        }
    }
    parts.push(&expression[start..]);
    parts
}

fn without_parentheses(mut expression: &str) -> &str {
    while let Some(inner) = expression.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        if outer_positions(expression) != [0] {
            break;
        }
        expression = inner;
    }
    expression
}

/// The offsets of the characters that are not inside brackets or a string.
fn outer_positions(expression: &str) -> Vec<usize> {
    let mut positions = Vec::new();
    let mut depth = 0_usize;
    let mut quote = None;
    for (at, character) in expression.char_indices() {
        if depth == 0 && quote.is_none() {
            positions.push(at);
        }
        match (quote, character) {
            (Some(mark), _) if mark == character => quote = None,
            (None, '"' | '\'') => quote = Some(character),
            (None, '(' | '[' | '{') => depth += 1,
            (None, ')' | ']' | '}') => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    positions
}

/// CEL writes a property such as `namespace` as `__namespace__`, and a dash as `__dash__`.
fn unescape(name: &str) -> String {
    let name = name.replace("__dash__", "-").replace("__dot__", ".").replace("__slash__", "/");
    name.strip_prefix("__").and_then(|rest| rest.strip_suffix("__")).unwrap_or(&name).into()
}
