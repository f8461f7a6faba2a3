//! Finds the owners of a changed field in `metadata.managedFields`.
//!
//! A write that changes a value takes its ownership, so the owner is usually the writer. `entries` has the exceptions.

use super::compare::{Change, Edit, Step};
use super::entries::entries_of;
use serde_json::{Map, Value};

/// What each manager owns at and below one path.
#[derive(Clone)]
pub(super) struct Ownership<'a>(Vec<Entry<'a>>);

#[derive(Clone)]
struct Entry<'a> {
    manager: &'a str,
    /// In the format `FieldsV1`.
    fields: &'a Map<String, Value>,
}

impl<'a> Ownership<'a> {
    pub(super) fn of(object: &'a Value) -> Self {
        let entry =
            |it: &'a Value| Some(Entry { manager: it["manager"].as_str()?, fields: it["fieldsV1"].as_object()? });
        Ownership(entries_of(object).iter().filter_map(entry).collect())
    }

    pub(super) fn managers(&self) -> Vec<&'a str> {
        let mut names: Vec<_> = self.0.iter().map(|entry| entry.manager).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The owners of the changed field, or of the atomic list or map that contains it. `previous` is from before the change.
    pub(super) fn owners(&self, change: &Change<'_>, previous: &Self) -> Vec<&'a str> {
        let mut current = self.clone();
        let mut previous = previous.clone();
        for step in &change.path.0 {
            current = current.descend(step);
            previous = previous.descend(step);
            // The creator of a map that has lost its fields looks like the owner of an atomic one, but did not before.
            // A manager that has applied an empty `spec` always looks so.
            if current.is_leaf() && previous.is_leaf() && !matches!(step, Step::Field("spec")) {
                return current.managers();
            }
        }
        match change.edit {
            Edit::Added(_) | Edit::Replaced { .. } => current.managers(),
            Edit::Removed(_) | Edit::Reordered => Vec::new(),
        }
    }

    fn is_leaf(&self) -> bool {
        self.0.iter().all(|entry| entry.fields.is_empty())
    }

    fn descend(&self, step: &Step<'_>) -> Self {
        let below = |entry: &Entry<'a>| {
            let fields = match step {
                Step::Field(name) => entry.fields.get(&format!("f:{name}"))?,
                Step::Item { value, .. } => entry.fields.iter().find(|(key, _)| selects(key, value))?.1,
            };
            Some(Entry { manager: entry.manager, fields: fields.as_object()? })
        };
        Ownership(self.0.iter().filter_map(below).collect())
    }
}

/// True if a key such as `k:{"name":"web"}` or `v:"a"` stands for this item.
fn selects(key: &str, item: &Value) -> bool {
    match key.split_once(':').map(|(form, json)| (form, serde_json::from_str::<Value>(json))) {
        Some(("k", Ok(Value::Object(fields)))) => fields.iter().all(|(name, value)| item[name] == *value),
        Some(("v", Ok(value))) => *item == value,
        Some(_) | None => false,
    }
}
