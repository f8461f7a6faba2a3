//! Finds the fields that an update changed.

use crate::terminal::print_message;
use informer_core::{DynamicObject, Obj};
use serde::Serialize;
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;

/// Fields that change with nearly every write.
const IGNORED: [&str; 2] = ["metadata.resourceVersion", "metadata.managedFields"];

/// The annotation in which `kubectl apply` keeps a copy of the whole manifest.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The maps that hold the values of a Secret. Other tools than kubectl copy its data into annotations too.
pub(crate) const SECRET_VALUES: [&[&str]; 3] = [&["data"], &["stringData"], &["metadata", "annotations"]];

/// Printed in place of a value that is left out.
pub(crate) const HIDDEN: &str = "(hidden)";

/// One field that was added (no `old`), removed (no `new`) or changed.
#[derive(Serialize)]
pub(crate) struct Change<'a> {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    old: Option<Cow<'a, Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new: Option<Cow<'a, Value>>,
}

impl Change<'_> {
    /// Leaves out the values of a Secret. [`LAST_APPLIED`] stays hidden if they are shown, because it also has the data
    /// that did not change.
    pub(crate) fn hide_secrets(&mut self, shows_values: bool) {
        if shows_values {
            return self.hide_last_applied();
        }
        for fields in SECRET_VALUES {
            let Some(rest) = self.path.strip_prefix(&fields.join(".")) else { continue };
            for value in [&mut self.old, &mut self.new].into_iter().flatten() {
                let value = value.to_mut();
                match value.as_object_mut() {
                    // The whole map was added or removed. Its keys are not secret.
                    Some(members) if rest.is_empty() => members.values_mut().for_each(|it| *it = HIDDEN.into()),
                    Some(_) | None => *value = HIDDEN.into(),
                }
            }
        }
    }

    fn hide_last_applied(&mut self) {
        const ANNOTATIONS: &str = "metadata.annotations";
        for value in [&mut self.old, &mut self.new].into_iter().flatten() {
            if self.path == field_path(ANNOTATIONS, LAST_APPLIED) {
                *value = Cow::Owned(HIDDEN.into());
            } else if self.path == ANNOTATIONS && value.get(LAST_APPLIED).is_some() {
                value.to_mut()[LAST_APPLIED] = HIDDEN.into();
            }
        }
    }
}

impl fmt::Display for Change<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => write!(f, "~ {}: {old} -> {new}", self.path),
            (Some(old), None) => write!(f, "- {}: {old}", self.path),
            (None, Some(new)) => write!(f, "+ {}: {new}", self.path),
            (None, None) => Ok(()),
        }
    }
}

/// The object as JSON, with `apiVersion` and `kind` even if it came from a list that omits them.
pub(crate) fn content(object: &Obj<DynamicObject>) -> Option<Value> {
    serde_json::to_value(&**object)
        .inspect_err(|error| print_message(format_args!("informer: cannot print {object:?}: {error}")))
        .ok()
}

/// Compares two states of an object. Array elements are compared by position.
pub(crate) fn diff<'a>(old: &'a Value, new: &'a Value) -> Vec<Change<'a>> {
    let mut changes = Vec::new();
    compare(String::new(), Some(old), Some(new), &mut changes);
    changes
}

fn compare<'a>(path: String, old: Option<&'a Value>, new: Option<&'a Value>, changes: &mut Vec<Change<'a>>) {
    match (old, new) {
        _ if old == new || IGNORED.contains(&path.as_str()) => {}
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            for name in old.keys().chain(new.keys().filter(|name| !old.contains_key(*name))) {
                compare(field_path(&path, name), old.get(name), new.get(name), changes);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) => {
            for index in 0..old.len().max(new.len()) {
                compare(format!("{path}[{index}]"), old.get(index), new.get(index), changes);
            }
        }
        _ => changes.push(Change { path, old: old.map(Cow::Borrowed), new: new.map(Cow::Borrowed) }),
    }
}

pub(crate) fn field_path(parent: &str, name: &str) -> String {
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte)) {
        format!("{parent}[{}]", Value::from(name))
    } else if parent.is_empty() {
        name.into()
    } else {
        format!("{parent}.{name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn lists_added_removed_and_changed_fields() {
        let old =
            json!({"metadata": {"resourceVersion": "1", "labels": {"a.io/b": "x"}}, "ports": [{"n": 1}, 2], "same": 1});
        let new = json!({
            "same": 1, "metadata": {"resourceVersion": "2", "labels": {}, "managedFields": []}, "ports": [{"n": "1"}], "x": null,
        });
        let lines: Vec<_> = diff(&old, &new).iter().map(ToString::to_string).collect();
        assert_eq!(
            lines,
            [r#"- metadata.labels["a.io/b"]: "x""#, r#"~ ports[0].n: 1 -> "1""#, "- ports[1]: 2", "+ x: null"]
        );
    }

    #[test]
    fn values_of_a_secret_are_hidden_also_if_their_whole_map_is_added_or_removed() {
        let empty = json!({"metadata": {}});
        let full = json!({"metadata": {"annotations": {"a.io/copy": "hunter2"}}, "data": {"pin": "hunter2"}});
        let edited = json!({"metadata": {"annotations": {"a.io/copy": "hunter3"}}, "data": {"tls.key": "hunter3"}});
        for (old, new) in [(&empty, &full), (&full, &empty), (&full, &edited)] {
            let mut changes = diff(old, new);
            for change in &mut changes {
                change.hide_secrets(false);
            }
            let printed = json!(changes).to_string();
            assert!(printed.contains("pin") && printed.contains("copy") && !printed.contains("hunter"), "{printed}");
        }
    }
}
