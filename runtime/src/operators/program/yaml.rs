//! Prints objects as YAML. The order of members does not depend on serde_json's feature `preserve_order`.

use informer_core::__private::number::PlainValue;
use serde::ser::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::{DoubleQuoted, FlowMap};

/// These members come first, and the others follow in alphabetical order.
const LEADING: [&str; 6] = ["apiVersion", "kind", "metadata", "name", "namespace", "type"];

/// One document for each object.
pub(super) fn documents(objects: &[Value]) -> Result<String, String> {
    let mut text = String::new();
    for object in objects {
        let document = serde_saphyr::to_string(&Node { value: object, place: YamlContext::Document });
        text += "---\n";
        text += &document.map_err(|error| format!("cannot print the {} as YAML: {error}", object["kind"]))?;
    }
    Ok(text)
}

/// Like [`documents`], for objects whose values have Go templates. A YAML escape hides each `{{`, which Helm would
/// otherwise evaluate if the output is saved in a chart. Values with braces are always in double quotes.
pub(super) fn documents_for_helm(objects: &[Value]) -> Result<String, String> {
    Ok(documents(objects)?.replace("{{", r"{\x7b"))
}

struct Node<'a> {
    value: &'a Value,
    place: YamlContext,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum YamlContext {
    Document,
    /// The rules of a role, which get one line each.
    Rules,
    Other,
}

impl<'a> Node<'a> {
    fn of(value: &'a Value) -> Self {
        Node { value, place: YamlContext::Other }
    }
}

impl Serialize for Node<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.value {
            Value::Object(members) => {
                let mut members: Vec<_> = members.iter().collect();
                members.sort_by_key(|(name, _)| {
                    (LEADING.iter().position(|it| it == name).unwrap_or(LEADING.len()), *name)
                });
                serializer.collect_map(members.into_iter().map(|(name, value)| {
                    let is_rules = self.place == YamlContext::Document && name == "rules";
                    (name, Node { value, place: if is_rules { YamlContext::Rules } else { YamlContext::Other } })
                }))
            }
            Value::Array(rules) if self.place == YamlContext::Rules => {
                serializer.collect_seq(rules.iter().map(|rule| FlowMap(Node::of(rule))))
            }
            Value::Array(items) => serializer.collect_seq(items.iter().map(Node::of)),
            Value::String(text) if !is_word(text) => DoubleQuoted(text).serialize(serializer),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                PlainValue(self.value).serialize(serializer)
            }
        }
    }
}

/// Other strings are quoted, because kubectl reads YAML 1.1, in which `1_000` is a number and `2001-01-01` a date. The serializer
/// quotes the words with a meaning, such as `no`.
fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn yaml_has_a_fixed_order_and_one_line_for_each_rule() {
        let rule = json!({"verbs": ["get"], "apiGroups": [""]});
        let role = json!({"rules": [rule], "metadata": {"labels": {}, "name": "a"}, "kind": "Role"});
        let expected =
            "---\nkind: Role\nmetadata:\n  name: a\n  labels: {}\nrules:\n- {apiGroups: [\"\"], verbs: [get]}\n";
        assert_eq!(documents(&[role]).unwrap(), expected);
    }

    #[test]
    fn yaml_keeps_text_as_text() {
        for text in
            ["no", "y", "null", "1_000", "a: b\n---\nkind: Pod", " #", "\u{1b}[2J", "\u{85}\u{2028}", "a, b]", "<<"]
        {
            let object = json!({"rules": [{"resourceNames": [text]}], "data": {text: text}});
            let yaml = documents(std::slice::from_ref(&object)).unwrap();
            assert_eq!(serde_saphyr::from_str::<Value>(&yaml).unwrap(), object, "{yaml}");
            assert!(!yaml.contains(|it: char| it.is_control() && it != '\n'), "{yaml:?}");
        }
    }
}
