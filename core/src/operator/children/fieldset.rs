//! Reads and edits the `fieldsV1` sets of `managedFields`.
//!
//! A set is a tree of *steps*: `f:name` for a member, `k:{…}` for an item of a keyed list, and `v:…` for an item of a list of
//! scalars. A path is in the set if its node is `{}` or has the step `.`.

use crate::operator::json::{hash, is_leaf, items, members, remove};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The items that a set has of one list.
pub(super) struct ListKeys<'a> {
    pub(super) steps: Vec<&'a str>,
    /// The key in each step.
    pub(super) keys: Vec<Value>,
    /// The members that identify an item; none in a list of scalars.
    pub(super) names: Vec<String>,
}

impl<'a> ListKeys<'a> {
    pub(super) fn of(set: &'a Value) -> Self {
        let mut steps = Vec::new();
        let mut keys = Vec::new();
        let mut names = BTreeSet::new();
        for (step, _) in members(set) {
            let json = step.strip_prefix("k:").or(step.strip_prefix("v:"));
            if let Some(key) = json.and_then(|json| serde_json::from_str::<Value>(json).ok()) {
                names.extend(members(&key).map(|(name, _)| name.clone()));
                steps.push(step.as_str());
                keys.push(key);
            }
        }
        ListKeys { steps, keys, names: names.into_iter().collect() }
    }

    /// The step of each item, if the set has it.
    pub(super) fn steps_of(&self, items: &[Value]) -> Vec<Option<&'a str>> {
        let indexes = pair(items, &self.keys, &self.names);
        indexes.into_iter().map(|index| Some(self.steps[index?])).collect()
    }
}

/// Returns, for each item, the index of the candidate with the same key. No candidate is used twice.
///
/// An item may omit a part of its key that the server defaults, such as a port's protocol. It then gets a candidate that no
/// item with a complete key has taken.
pub(super) fn pair(items: &[Value], candidates: &[Value], names: &[String]) -> Vec<Option<usize>> {
    let all_names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut pairing = Pairing { candidates, is_taken: alloc::vec![false; candidates.len()], indexes: BTreeMap::new() };
    let mut pairs: Vec<_> = items.iter().map(|item| pairing.take(item, all_names.clone())).collect();
    for (item, paired) in items.iter().zip(&mut pairs).filter(|(_, paired)| paired.is_none()) {
        let stated: Vec<&str> = all_names.iter().copied().filter(|name| !item[name].is_null()).collect();
        if !stated.is_empty() {
            *paired = pairing.take(item, stated);
        }
    }
    pairs
}

/// Pairs list items with `candidates`, each of which is used at most once.
struct Pairing<'a> {
    candidates: &'a [Value],
    is_taken: Vec<bool>,
    /// For each combination of names: the candidates by their identity, last first.
    indexes: BTreeMap<Vec<&'a str>, BTreeMap<u64, Vec<usize>>>,
}

impl<'a> Pairing<'a> {
    fn take(&mut self, item: &Value, names: Vec<&'a str>) -> Option<usize> {
        let wanted = identity(item, &names);
        let index = self.indexes.entry(names).or_insert_with_key(|names| {
            let mut index = BTreeMap::<u64, Vec<usize>>::new();
            for (position, candidate) in self.candidates.iter().enumerate().rev() {
                index.entry(identity(candidate, names)).or_default().push(position);
            }
            index
        });
        let positions = index.get_mut(&wanted)?;
        let position = core::iter::from_fn(|| positions.pop()).find(|position| !self.is_taken[*position])?;
        self.is_taken[position] = true;
        Some(position)
    }
}

fn identity(item: &Value, names: &[&str]) -> u64 {
    if names.is_empty() {
        return hash(item);
    }
    names.iter().fold(0, |all: u64, name| all.rotate_left(1) ^ hash(&item[name]))
}

/// The part of `set` that `body` does not state; null if there is none.
pub(super) fn unstated(set: &Value, body: &Value) -> Value {
    let list = items(body);
    let stated_items: BTreeMap<_, _> = ListKeys::of(set).steps_of(list).into_iter().zip(list).collect();
    let mut result = Value::Null;
    for (step, below) in members(set).filter(|(step, _)| *step != ".") {
        let stated = match step.strip_prefix("f:") {
            Some(name) => body.get(name),
            None => stated_items.get(&Some(step.as_str())).copied(),
        };
        let rest = stated.map_or_else(|| below.clone(), |value| unstated(below, value));
        if !rest.is_null() {
            result[step] = rest;
        }
    }
    result
}

/// Removes the paths of `part` from `set`, and each map or list that thereby loses all of its contents.
pub(super) fn subtract(set: &mut Value, part: &Value) {
    for (step, removed) in members(part) {
        let Some(node) = set.get_mut(step) else { continue };
        let removes_node = is_leaf(removed) || removed.get(".").is_some();
        let is_gone = if is_leaf(node) {
            removes_node
        } else {
            if removes_node {
                remove(node, ".");
            }
            subtract(node, removed);
            members(node).all(|(step, _)| step == ".")
        };
        if is_gone {
            remove(set, step);
        }
    }
}

/// The part of `set` at `path` and below it, as a set of its own.
pub(super) fn select(set: &Value, path: &[String]) -> Value {
    let Some((step, rest)) = path.split_first() else { return set.clone() };
    let below = select(&set[step], rest);
    if below.is_null() { Value::Null } else { Value::from_iter([(step, below)]) }
}

/// Writes steps for a message, as in `spec.containers[name="db"].image`.
pub(super) fn describe<'a>(path: impl IntoIterator<Item = &'a str>) -> String {
    let mut text = String::new();
    for step in path {
        match step.split_once(':').unwrap_or_default() {
            ("f", name) if text.is_empty() => text += name,
            ("f", name) => text += &format!(".{name}"),
            ("k", key) => {
                let key: Value = serde_json::from_str(key).unwrap_or_default();
                let parts: Vec<_> = members(&key).map(|(name, value)| format!("{name}={value}")).collect();
                text += &format!("[{}]", parts.join(","));
            }
            (_, value) => text += &format!("[{value}]"),
        }
    }
    text
}
