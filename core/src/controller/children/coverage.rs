//! Detects drift from `managedFields`, without a schema and without comparing values, which the server normalises.
//!
//! A write that changes or removes one of our fields also takes it out of our manager's set. The set says nothing about
//! the order of a keyed list, or about an empty one.

use crate::controller::json::{field, is_leaf, items, managed_fields, members, text, union};
use alloc::vec::Vec;
use serde_json::Value;

/// How well the stored object still matches the body that was last applied. Worse cases are greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Coverage {
    Complete,
    /// Nothing points to drift, but some kinds of drift would not show.
    Unverified,
    /// This is drift, or something that an apply does not change.
    Doubtful,
    Lost,
}

pub(super) fn is_apply_of(entry: &Value, manager: &str) -> bool {
    entry["manager"] == manager && entry["operation"] == "Apply" && text(&entry["subresource"]).is_empty()
}

pub(super) fn coverage(body: &Value, live: &Value, manager: &str) -> Coverage {
    let entries = managed_fields(live);
    let Some(ours) = entries.iter().find(|entry| is_apply_of(entry, manager)) else {
        // Labels and annotations do not change the generation, which decides doubtful cases.
        let matches =
            |part: &str| members(&body["metadata"][part]).all(|(name, value)| live["metadata"][part][name] == *value);
        return if entries.is_empty() && matches("labels") && matches("annotations") {
            Coverage::Doubtful
        } else {
            Coverage::Lost
        };
    };
    let others = union(entries.iter().filter(|entry| !is_apply_of(entry, manager) && entry["subresource"] != "status"));
    let root = Node { ours: &ours["fieldsV1"], others: &others, live };
    let metadata = root.field("metadata").check_members(&body["metadata"], &["name", "namespace"]);
    metadata.max(root.check_members(body, &["apiVersion", "kind", "metadata"]))
}

/// One path in our set, in the other managers' sets and in the cached object. Each is null where it lacks the path.
#[derive(Clone, Copy)]
struct Node<'a> {
    ours: &'a Value,
    others: &'a Value,
    live: &'a Value,
}

impl Node<'_> {
    fn field(self, name: &str) -> Self {
        Node { ours: field(self.ours, name), others: field(self.others, name), live: &self.live[name] }
    }

    fn check(self, body: &Value) -> Coverage {
        match body {
            _ if is_leaf(self.ours) => self.check_leaf(body),
            // An empty keyed list is in no set.
            Value::Array(list) if list.is_empty() && self.others.is_null() => Coverage::Unverified,
            Value::Array(list) if list.is_empty() => Coverage::Doubtful,
            Value::Array(list) => self.check_keyed_list(list),
            Value::Object(fields) if !fields.is_empty() => self.check_members(body, &[]),
            Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Coverage::Lost,
        }
    }

    fn check_members(self, body: &Value, untracked: &[&str]) -> Coverage {
        let tracked = members(body).filter(|(name, _)| !untracked.contains(&name.as_str()));
        tracked.map(|(name, value)| self.field(name).check(value)).max().unwrap_or(Coverage::Complete)
    }

    /// A leaf is an atomic value, or a map without a schema whose members have all left the set.
    fn check_leaf(self, body: &Value) -> Coverage {
        if members(body).next().is_none() {
            Coverage::Complete
        } else if members(body).any(|(name, _)| !field(self.others, name).is_null()) {
            Coverage::Lost
        } else if self.live.is_null() {
            Coverage::Unverified
        } else {
            let missing = members(body).filter(|(name, _)| self.live[name].is_null());
            let cases =
                missing.map(|(_, value)| if is_omitted(value) { Coverage::Unverified } else { Coverage::Doubtful });
            cases.max().unwrap_or(Coverage::Complete)
        }
    }

    fn check_keyed_list(self, list: &[Value]) -> Coverage {
        let parse =
            |name: &str| serde_json::from_str::<Value>(name.strip_prefix("k:").or(name.strip_prefix("v:"))?).ok();
        let mut keys: Vec<_> = members(self.ours).filter_map(|(name, _)| Some((name, parse(name)?))).collect();
        let (mut worst, mut previous) = (Coverage::Complete, None);
        for item in list {
            // The server adds defaults to a key, such as a port's protocol.
            let has_defaulted_key = |key: &Value| {
                key.is_object()
                    && members(key).all(|(name, value)| item.get(name).is_none_or(|own| own == value))
                    && !list.iter().any(|other| has_key(other, key))
            };
            let Some(index) = keys.iter().position(|(_, key)| has_key(item, key) || has_defaulted_key(key)) else {
                return Coverage::Lost;
            };
            let (name, key) = keys.swap_remove(index);
            let position = items(self.live).iter().position(|live| has_key(live, &key));
            let live = position.map_or(&Value::Null, |position| &self.live[position]);
            let order = match position {
                None if list.len() > 1 => Coverage::Unverified,
                Some(_) if position < previous => Coverage::Doubtful,
                None | Some(_) => Coverage::Complete,
            };
            worst = worst.max(order).max(Node { ours: &self.ours[name], others: &self.others[name], live }.check(item));
            previous = position;
        }
        worst
    }
}

fn has_key(item: &Value, key: &Value) -> bool {
    if key.is_object() { members(key).all(|(name, value)| item[name] == *value) } else { item == key }
}

/// True for the values that built-in kinds do not store.
fn is_omitted(value: &Value) -> bool {
    *value == "" || *value == 0 || *value == false || is_leaf(value) || value.as_array().is_some_and(Vec::is_empty)
}
