//! Finds the fields that the CEL rules of a custom kind require to equal their `oldSelf`.
//!
//! The rule `self.class == oldSelf.class` on `spec` gives `/spec/class`.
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
        // The functions below expect no white space, and read the optional `self.?a` as `self.a`.
        let expression: String = text(&rule["rule"]).split_whitespace().collect();
        let expression = expression.replace(".?", ".");
        for below_self in constant_paths(&expression) {
            let names_below = below_self.split('.').skip(1);
            let segments: Vec<_> = path.iter().copied().chain(names_below).map(unescape).collect();
            if segments.first().is_some_and(|first| first != "status") {
                let basis = basis(rule, path, unset_values(&expression, &below_self));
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

/// Predicts the error that the server reports if the `rule` at `path` fails.
fn basis(rule: &Value, path: &[&str], unset: Vec<Value>) -> Basis {
    let place = path.join(".").replace(".*", "[*]") + text(&rule["fieldPath"]);
    let message = match text(&rule["message"]).trim() {
        _ if !text(&rule["messageExpression"]).is_empty() => None,
        "" => Some(format!("failed rule: {}", text(&rule["rule"]).trim())),
        message => Some(message.into()),
    };
    Basis::Rule { place, message, unset }
}

/// The outermost operator of an expression, with its operands.
enum Expression<'a> {
    Or(Vec<&'a str>),
    And(Vec<&'a str>),
    /// Neither, as in `self.a==oldSelf.a`.
    Test(&'a str),
}

fn parse(expression: &str) -> Expression<'_> {
    let expression = without_parentheses(expression);
    match (split(expression, "||"), split(expression, "&&")) {
        (alternatives, _) if alternatives.len() > 1 => Expression::Or(alternatives),
        (_, requirements) if requirements.len() > 1 => Expression::And(requirements),
        _ => Expression::Test(expression),
    }
}

/// The paths below `self` that `expression` does not allow to change. `self.a==oldSelf.a&&self.b>0` gives `.a`.
fn constant_paths(expression: &str) -> Vec<String> {
    let is_conditional = split(without_parentheses(expression), "?").len() > 1;
    match parse(expression) {
        _ if is_conditional => Vec::new(),
        Expression::Test(test) => Vec::from_iter(compared_path(test).map(String::from)),
        Expression::And(requirements) => requirements.into_iter().flat_map(constant_paths).collect(),
        // A field that can be set once, as in `!has(oldSelf.a)||self.a==oldSelf.a`. No alternative may allow more.
        Expression::Or(alternatives) => {
            let keeps = |part: &str, path: &String| means_unset(part, path) || constant_paths(part).contains(path);
            let paths = alternatives.iter().flat_map(|part| constant_paths(part));
            paths.filter(|path| alternatives.iter().all(|part| keeps(part, path))).collect()
        }
    }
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
    match parse(expression) {
        Expression::Or(alternatives) => alternatives.iter().any(|part| allows_first_value(part, path)),
        Expression::And(requirements) => requirements.iter().all(|part| allows_first_value(part, path)),
        Expression::Test(test) => {
            let new = format!("has(self{path})");
            let old = format!("has(oldSelf{path})");
            // These fail for a first value, and so does the comparison of the values. Any other test is taken to hold.
            let failing = [format!("!{new}"), format!("{new}=={old}"), format!("{old}=={new}")];
            compared_path(test) != Some(path) && !failing.iter().any(|failing| failing == test)
        }
    }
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
        // In `(a)||(b)`, the first parenthesis does not match the last.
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
