//! [`ValueHashes`]: a short hash of each value inside an immutable field, which shows where we have changed it.
//!
//! Suppose that a webhook has begun to add a label to new Jobs, so that a new Job's template always differs from the
//! live one. One hash of the template then cannot tell a new image, which needs a new Job, from a newly stated default,
//! which does not. The hashes of its values can.

use crate::json::{hash, members};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde_json::Value;

/// Keeps the record of one field below 12 kB.
const MAX_VALUES: usize = 1000;
/// The hexadecimal digits of one hash.
const DIGITS: usize = 6;

/// The hashes of values, by the hashes of their paths.
pub(super) struct ValueHashes(BTreeMap<u64, u64>);

impl ValueHashes {
    /// `None` if there are too many.
    pub(super) fn of(field: &Value) -> Option<Self> {
        let values = flatten(field);
        let hashes = values.iter().map(|(path, value)| (*path, short_hash(value)));
        (values.len() <= MAX_VALUES).then(|| ValueHashes(hashes.collect()))
    }

    /// Reads what `Display` writes: for each value, the hash of its path and then its own.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |start: usize| u64::from_str_radix(text.get(start..start + DIGITS)?, 16).ok();
        let pairs = (0..text.len()).step_by(2 * DIGITS).map(|start| number(start).zip(number(start + DIGITS)));
        pairs.collect::<Option<_>>().map(ValueHashes)
    }

    /// True if our change from these values to `stated` is a reason why `new` differs from `live`. `new` is what the
    /// server makes of `stated` in a new object.
    pub(super) fn has_effective_change(&self, stated: &Value, live: &Value, new: &Value) -> bool {
        let [stated, live, new] = [stated, live, new].map(flatten);
        let differs = |path: &u64| new.get(path) != live.get(path);

        // An edit to the value that is already live changes nothing, even if admission would now store another.
        let mut edited = stated.iter().filter(|(path, value)| self.0.get(path) != Some(&short_hash(value)));
        let has_effective_edit = edited.any(|(path, value)| differs(path) && live.get(path) != Some(value));
        let mut removed = self.0.keys().filter(|path| !stated.contains_key(path));
        has_effective_edit || removed.any(differs)
    }
}

impl fmt::Display for ValueHashes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(path, value)| write!(f, "{path:0DIGITS$x}{value:0DIGITS$x}"))
    }
}

fn short_hash(value: &Value) -> u64 {
    hash(value) >> (64 - 4 * DIGITS)
}

/// The values that contain no others, by the hashes of their paths.
fn flatten(field: &Value) -> BTreeMap<u64, Value> {
    let mut values = BTreeMap::new();
    collect(field, String::new(), &mut values);
    values
}

fn collect(value: &Value, path: String, values: &mut BTreeMap<u64, Value>) {
    let mut add = |found: Value| values.insert(short_hash(&path.as_str().into()), found);
    match value {
        Value::Null => {}
        Value::Object(fields) if !fields.is_empty() => {
            for (name, member) in members(value) {
                collect(member, format!("{path}/{name}"), values);
            }
        }
        // Admission may insert items, so names are better than positions. Their order is a value of its own.
        Value::Array(list) if !list.is_empty() => {
            let names = unique_names(list);
            if let Some(names) = &names {
                add(names.as_slice().into());
            }
            for (index, item) in list.iter().enumerate() {
                let segment = names.as_ref().map_or_else(|| format!("{index}"), |names| names[index].into());
                collect(item, format!("{path}/{segment}"), values);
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
