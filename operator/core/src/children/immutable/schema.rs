//! Finds the fields that the CEL rules of a custom kind require to equal their `oldSelf`.
//!
//! The rule `self.class == oldSelf.class` on `spec` gives `/spec/class`.
//! Only a single comparison is recognised, also in its set-once form. The error of a rule with `&&` may be about its
//! other part, so for such a rule the user names the field.

use super::{Basis, ImmutableField, Pointer};
use crate::json::{items, members, text};
use crate::openapi;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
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
        let Some(Constant { below_self, unset }) = Constant::of(text(&rule["rule"])) else { continue };
        let names_below = below_self.split('.').skip(1);
        let segments: Vec<_> = path.iter().copied().chain(names_below).map(unescape).collect();
        if segments.first().is_some_and(|first| first != "status") {
            fields.push(ImmutableField { pointer: Pointer(segments), basis: basis(rule, path, unset) });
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

/// The one field that a rule does not allow to change.
struct Constant {
    /// `.a` for the rule `self.a == oldSelf.a`.
    below_self: String,
    /// The values from which it can change nevertheless, because it can be set once.
    unset: Vec<Value>,
}

impl Constant {
    /// Reads `self.a == oldSelf.a`, and alternatives before or after it that only test whether `a` is set.
    fn of(rule: &str) -> Option<Self> {
        let expression: String = rule.split_whitespace().collect();
        let expression = expression.replace(".?", ".").replace('"', "'");
        // Each alternative must match as a whole, so the parentheses around it can only group alternatives.
        let alternatives = expression.split("||").map(|part| part.trim_start_matches('(').trim_end_matches(')'));
        let path = alternatives.clone().find_map(compared_path)?;

        let mut unset = Vec::new();
        for alternative in alternatives.filter(|part| compared_path(part) != Some(path)) {
            // The trimming has also removed the closing parenthesis of `has`.
            let allows_clearing = [format!("!has(self{path}"), format!("self{path}==''")];
            if alternative == format!("!has(oldSelf{path}") {
                unset.push(Value::Null);
            } else if alternative == format!("oldSelf{path}==''") {
                unset.push("".into());
            } else if !allows_clearing.iter().any(|test| test == alternative) {
                return None;
            }
        }
        Some(Constant { below_self: path.into(), unset })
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

/// CEL writes a property such as `namespace` as `__namespace__`, and a dash as `__dash__`.
fn unescape(name: &str) -> String {
    let name = name.replace("__dash__", "-").replace("__dot__", ".").replace("__slash__", "/");
    name.strip_prefix("__").and_then(|rest| rest.strip_suffix("__")).unwrap_or(&name).into()
}
