//! Finds the changed fields. Unlike `--diff`, it matches the items of a list by their names or content, not by position.

use super::text::differences;
use crate::diff::field_path;
use serde_json::{Map, Value};
use std::collections::{HashMap, HashSet};
use std::fmt;

/// Fields of the metadata that change with nearly every write.
const IGNORED: [&str; 3] = ["resourceVersion", "managedFields", "generation"];

/// The fields that commonly identify an item. A list uses the first that is unique in it.
const ITEM_KEYS: [&str; 7] = ["name", "type", "mountPath", "containerPort", "port", "key", "ip"];

pub(super) struct Change<'a> {
    pub(super) path: Path<'a>,
    pub(super) edit: Edit<'a>,
}

#[derive(Clone, Copy)]
pub(super) enum Edit<'a> {
    Added(&'a Value),
    Removed(&'a Value),
    Replaced {
        old: &'a Value,
        new: &'a Value,
    },
    /// The items that a list has kept are in another order.
    Reordered,
}

#[derive(Clone, Default)]
pub(super) struct Path<'a>(pub(super) Vec<Step<'a>>);

#[derive(Clone)]
pub(super) enum Step<'a> {
    Field(&'a str),
    /// An item of a list in its latest state. The label is its name or index.
    Item {
        label: String,
        value: &'a Value,
    },
}

impl Path<'_> {
    pub(super) fn starts_with(&self, fields: &[&str]) -> bool {
        let mut steps = self.0.iter();
        fields.iter().all(|field| matches!(steps.next(), Some(Step::Field(name)) if name == field))
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().fold(String::new(), |parent, step| match step {
            Step::Field(name) => field_path(&parent, name),
            Step::Item { label, .. } => format!("{parent}[{label}]"),
        }))
    }
}

pub(super) fn compare<'a>(old: &'a Value, new: &'a Value) -> Vec<Change<'a>> {
    let mut comparison = Comparison::default();
    comparison.maps(old.as_object(), new.as_object());
    comparison.changes
}

#[derive(Default)]
struct Comparison<'a> {
    /// The path of the values that are being compared.
    path: Path<'a>,
    changes: Vec<Change<'a>>,
}

impl<'a> Comparison<'a> {
    /// A map that comes or goes is reported field by field, because each field has its own writer. An item is one change.
    fn values(&mut self, step: Step<'a>, old: Option<&'a Value>, new: Option<&'a Value>) {
        let is_field = matches!(step, Step::Field(_));
        self.path.0.push(step);
        match (old, new) {
            _ if old == new || IGNORED.iter().any(|name| self.path.starts_with(&["metadata", name])) => {}
            (Some(Value::Object(old)), Some(Value::Object(new))) => self.maps(Some(old), Some(new)),
            (Some(Value::Object(old)), None) if is_field && !old.is_empty() => self.maps(Some(old), None),
            (None, Some(Value::Object(new))) if is_field && !new.is_empty() => self.maps(None, Some(new)),
            (Some(Value::Array(old)), Some(Value::Array(new))) => {
                match ITEM_KEYS.into_iter().find(|key| identifies(key, old) && identifies(key, new)) {
                    Some(key) => self.keyed_lists(key, old, new),
                    None => self.plain_lists(old, new),
                }
            }
            (Some(old), Some(new)) => self.report(Edit::Replaced { old, new }),
            (Some(old), None) => self.report(Edit::Removed(old)),
            (None, Some(new)) => self.report(Edit::Added(new)),
            (None, None) => {}
        }
        self.path.0.pop();
    }

    fn maps(&mut self, old: Option<&'a Map<String, Value>>, new: Option<&'a Map<String, Value>>) {
        for (name, value) in old.into_iter().flatten() {
            self.values(Step::Field(name), Some(value), new.and_then(|new| new.get(name)));
        }
        for (name, value) in new.into_iter().flatten() {
            if old.is_none_or(|old| !old.contains_key(name)) {
                self.values(Step::Field(name), None, Some(value));
            }
        }
    }

    fn keyed_lists(&mut self, key: &str, old: &'a [Value], new: &'a [Value]) {
        let [before, after]: [HashMap<_, _>; 2] = [old, new].map(|list| list.iter().map(|it| (&it[key], it)).collect());
        let (kept, removed): (Vec<_>, Vec<_>) = old.iter().partition(|item| after.contains_key(&item[key]));
        for value in removed.into_iter().chain(new) {
            let id = &value[key];
            let label = id.as_str().map_or_else(|| format!("{key}={id}"), str::to_owned);
            self.values(Step::Item { label, value }, before.get(id).copied(), after.get(id).copied());
        }
        let new_order = new.iter().map(|item| &item[key]).filter(|id| before.contains_key(id));
        if new_order.ne(kept.iter().map(|item| &item[key])) {
            self.report(Edit::Reordered);
        }
    }

    fn plain_lists(&mut self, old: &'a [Value], new: &'a [Value]) {
        let step = |list: &'a [Value], index: usize| Step::Item { label: index.to_string(), value: &list[index] };
        for range in differences(old, new) {
            let mut removed = range.old_range();
            for index in range.new_range() {
                self.values(step(new, index), removed.next().map(|index| &old[index]), Some(&new[index]));
            }
            for index in removed {
                self.values(step(old, index), Some(&old[index]), None);
            }
        }
    }

    fn report(&mut self, edit: Edit<'a>) {
        self.changes.push(Change { path: self.path.clone(), edit });
    }
}

/// True if each item has another string or number in the field `key`.
fn identifies(key: &str, list: &[Value]) -> bool {
    let mut seen = HashSet::new();
    list.iter().map(|item| &item[key]).all(|id| (id.is_string() || id.is_number()) && seen.insert(id))
}
