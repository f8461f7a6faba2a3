//! [`Leaves`]: a short hash of each value inside an immutable field, which shows where we have changed it.
//!
//! One hash of the field cannot tell a new image from a newly stated default. That matters once admission has changed as well, because a
//! new object then differs from the stored one in both cases.

use crate::operator::json::{hash, members};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde_json::Value;

/// Keeps the record of one field below 12 kB.
const MAX_LEAVES: usize = 1000;
/// The hexadecimal digits of one hash.
const DIGITS: usize = 6;

/// The hashes of values, by the hashes of their paths.
pub(super) struct Leaves(BTreeMap<u64, u64>);

impl Leaves {
    /// `None` if there are too many.
    pub(super) fn of(field: &Value) -> Option<Self> {
        let leaves = flatten(field);
        (leaves.len() <= MAX_LEAVES)
            .then(|| Leaves(leaves.iter().map(|(path, leaf)| (*path, short_hash(leaf))).collect()))
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |start: usize| u64::from_str_radix(text.get(start..start + DIGITS)?, 16).ok();
        let pairs = (0..text.len()).step_by(2 * DIGITS).map(|start| number(start).zip(number(start + DIGITS)));
        pairs.collect::<Option<_>>().map(Leaves)
    }

    /// True if going from these leaves to `stated` changes a value that is `stored`. `new` is what the server makes of `stated`.
    pub(super) fn has_effective_change(&self, stated: &Value, stored: &Value, new: &Value) -> bool {
        let [stated, stored, new] = [stated, stored, new].map(flatten);
        let is_effective = |path: &u64, leaf: &Value| match stored.get(path) {
            Some(old) => new.get(path) != Some(old) && old != leaf,
            None => new.contains_key(path),
        };
        let mut edited = stated.iter().filter(|(path, leaf)| self.0.get(path) != Some(&short_hash(leaf)));
        let mut dropped = self.0.keys().filter(|path| !stated.contains_key(path));
        edited.any(|(path, leaf)| is_effective(path, leaf)) || dropped.any(|path| new.get(path) != stored.get(path))
    }
}

impl fmt::Display for Leaves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(path, leaf)| write!(f, "{path:0DIGITS$x}{leaf:0DIGITS$x}"))
    }
}

fn short_hash(value: &Value) -> u64 {
    hash(value) >> (64 - 4 * DIGITS)
}

/// The values that contain no others, by the hashes of their paths.
fn flatten(field: &Value) -> BTreeMap<u64, Value> {
    let mut leaves = BTreeMap::new();
    collect(field, String::new(), &mut leaves);
    leaves
}

fn collect(value: &Value, path: String, leaves: &mut BTreeMap<u64, Value>) {
    let mut add = |leaf: Value| leaves.insert(short_hash(&path.as_str().into()), leaf);
    match value {
        Value::Null => {}
        Value::Object(fields) if !fields.is_empty() => {
            for (name, member) in members(value) {
                collect(member, format!("{path}/{name}"), leaves);
            }
        }
        // Admission may insert items, so names are better than positions. Their order is a value of its own.
        Value::Array(list) if !list.is_empty() => {
            let names = unique_names(list);
            if let Some(names) = &names {
                add(names.as_slice().into());
            }
            for (index, item) in list.iter().enumerate() {
                let step = names.as_ref().map_or_else(|| format!("{index}"), |names| names[index].into());
                collect(item, format!("{path}/{step}"), leaves);
            }
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => {
            add(value.clone());
        }
    }
}

fn unique_names(list: &[Value]) -> Option<Vec<&str>> {
    let names: Vec<&str> = list.iter().map(|item| item["name"].as_str()).collect::<Option<_>>()?;
    (BTreeSet::from_iter(&names).len() == names.len()).then_some(names)
}
