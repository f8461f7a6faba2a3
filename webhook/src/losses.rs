//! Finds the fields of an object that do not come back from storage.
//!
//! A converter may reorder a list, remove duplicates and normalise values. So the values at each path are only counted:
//!
//! ```text
//! sent                    returned          lost
//! {size: 1024Mi}          {size: 1Gi}       nothing
//! {topics: [b, a, a]}     {topics: [a, b]}  nothing
//! {topics: [a, b]}        {topics: [a]}     topics[]
//! {priority: 3}           {}                priority
//! {paused: false}         {}                nothing, unless the schema's default is true
//! ```

use crate::path::Path;
use crate::storage::{member_schema, pruned, with_defaults};
use informer_core::__private::versions::IMPLICIT_MEMBERS;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// How many values an object has at each path.
type Counts = BTreeMap<Path, usize>;

/// The fields of `schema` that have data in `sent`, and fewer values in `returned`.
pub(crate) fn lost_fields(sent: Value, returned: &Value, schema: &Value) -> BTreeSet<Path> {
    let mut expected = Counts::new();
    let mut found = Counts::new();
    for (name, member) in pruned(sent, schema).as_object().into_iter().flatten() {
        if !IMPLICIT_MEMBERS.contains(&name.as_str()) && *member != returned[name] {
            let path = Path::default().member(name);
            count_data(member, member_schema(schema, name).unwrap_or(&Value::Null), &path, &mut expected);
            count_values(&returned[name], path, &mut found);
        }
    }
    expected.retain(|path, count| found.get(path).is_none_or(|found| found < count));
    expected.into_keys().collect()
}

/// Counts the scalars that say more than their absence would.
fn count_data(value: &Value, schema: &Value, path: &Path, counts: &mut Counts) {
    if is_implied(value, schema) {
        return;
    }
    match value {
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => *counts.entry(path.clone()).or_default() += 1,
        Value::Array(items) => {
            let path = path.items();
            for item in HashSet::<&Value>::from_iter(items) {
                count_data(item, &schema["items"], &path, counts);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                count_data(member, member_schema(schema, name).unwrap_or(&Value::Null), &path.member(name), counts);
            }
        }
    }
}

/// True for the schema's default, which the API server adds, or else for a zero value, which a typed client adds.
fn is_implied(value: &Value, schema: &Value) -> bool {
    match &schema["default"] {
        Value::Null => *value == false || *value == "" || value.as_f64() == Some(0.0),
        Value::Number(default) => value.as_f64() == default.as_f64(),
        default @ (Value::Bool(_) | Value::String(_) | Value::Array(_) | Value::Object(_)) => {
            *value == with_defaults(default.clone(), schema)
        }
    }
}

fn count_values(value: &Value, path: Path, counts: &mut Counts) {
    for item in value.as_array().into_iter().flatten() {
        count_values(item, path.items(), counts);
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        count_values(member, path.member(name), counts);
    }
    if !value.is_null() {
        *counts.entry(path).or_default() += 1;
    }
}
