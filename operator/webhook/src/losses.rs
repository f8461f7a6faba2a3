//! Finds the fields of an object that do not come back from a series of conversions.
//!
//! A converter may reorder a list, remove duplicates and normalise values. So the values at each path are only counted:
//!
//! ```text
//! sent                    returned          lost
//! {size: 1024Mi}          {size: 1Gi}       nothing, unless only a default has put 1Gi there
//! {topics: [b, a, a]}     {topics: [a, b]}  nothing
//! {topics: [a, b]}        {topics: [a]}     topics[]
//! {priority: 3}           {}                priority
//! {zones: [a]}            {zones: [a, b]}   zones, if only a default has put them there
//! {paused: false}         {}                nothing, unless the schema's default is true
//! ```

use crate::path::Path;
use crate::storage::{member_schema, pruned, with_defaults};
use informer_operator::__private::versions::IMPLICIT_MEMBERS;
use serde_json::Value;
use std::cell::LazyCell;
use std::collections::{BTreeMap, HashSet};

/// The values that an object has at each path.
type Values<'a> = BTreeMap<Path, Vec<&'a Value>>;

/// A field that does not come back.
pub(crate) struct LostField {
    pub(crate) path: Path,
    /// The outermost value around the field of which at most a default comes back, such as a whole map. Otherwise the field itself.
    pub(crate) extent: Path,
}

/// The fields of `schema` that have data in `sent`, and fewer values in `returned`.
///
/// A default can take the place of a lost value. So if a value has changed, `without_defaults` is called for what would
/// have been returned if the API server added no defaults. It gives `None` if a converter needs them.
pub(crate) fn lost_fields(
    sent: Value,
    returned: &Value,
    schema: &Value,
    without_defaults: impl FnOnce() -> Option<Value>,
) -> Vec<LostField> {
    let sent = pruned(sent, schema);
    let mut expected = Values::new();
    for (name, member) in sent.as_object().into_iter().flatten() {
        if !IMPLICIT_MEMBERS.contains(&name.as_str()) && *member != returned[name] {
            let path = Path::default().member(name);
            collect_data(member, member_schema(schema, name).unwrap_or(&Value::Null), &path, &mut expected);
        }
    }
    if expected.is_empty() {
        return Vec::new();
    }

    let found = values_of(returned);
    let bare = LazyCell::new(without_defaults);
    let found_in_bare = LazyCell::new(|| bare.as_ref().map(values_of));
    expected.retain(|path, sent| {
        let has_fewer = |found: &Values<'_>| found.get(path).is_none_or(|found| found.len() < sent.len());
        let has_changed = || !HashSet::<&&Value>::from_iter(sent.iter()).is_subset(&HashSet::from_iter(&found[path]));
        has_fewer(&found) || has_changed() && found_in_bare.as_ref().is_some_and(has_fewer)
    });
    let extent = |path: &Path| {
        let kept = found_in_bare.as_ref().unwrap_or(&found);
        path.prefixes().find(|outer| !kept.contains_key(outer)).unwrap_or_else(|| path.clone())
    };
    expected.into_keys().map(|path| LostField { extent: extent(&path), path }).collect()
}

/// Collects the values that say more than their absence would.
fn collect_data<'a>(value: &'a Value, schema: &Value, path: &Path, values: &mut Values<'a>) {
    if is_implied(value, schema) {
        return;
    }
    if lacks_part_of_default(value, schema) {
        values.entry(path.clone()).or_default().push(value);
    }
    match value {
        Value::Null => {}
        Value::Bool(_) | Value::Number(_) | Value::String(_) => values.entry(path.clone()).or_default().push(value),
        Value::Array(items) => {
            let path = path.items();
            for item in HashSet::<&Value>::from_iter(items) {
                collect_data(item, &schema["items"], &path, values);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                collect_data(member, member_schema(schema, name).unwrap_or(&Value::Null), &path.member(name), values);
            }
        }
    }
}

/// True for a list or an object to which the schema's default would add data if it took its place.
fn lacks_part_of_default(value: &Value, schema: &Value) -> bool {
    let is_data = |name: &str, member: &Value| {
        let mut data = Values::new();
        collect_data(member, member_schema(schema, name).unwrap_or(&Value::Null), &Path::default(), &mut data);
        !data.is_empty()
    };
    match (value, &schema["default"]) {
        (Value::Array(items), Value::Array(defaults)) => defaults.iter().any(|item| !items.contains(item)),
        (Value::Object(members), Value::Object(defaults)) => {
            defaults.iter().any(|(name, member)| !members.contains_key(name) && is_data(name, member))
        }
        _ => false,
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

/// Every value outside the metadata, apart from `null`.
fn values_of(object: &Value) -> Values<'_> {
    let mut values = Values::new();
    let members = object.as_object().into_iter().flatten();
    for (name, member) in members.filter(|(name, _)| !IMPLICIT_MEMBERS.contains(&name.as_str())) {
        collect_values(member, Path::default().member(name), &mut values);
    }
    values
}

fn collect_values<'a>(value: &'a Value, path: Path, values: &mut Values<'a>) {
    for item in value.as_array().into_iter().flatten() {
        collect_values(item, path.items(), values);
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        collect_values(member, path.member(name), values);
    }
    if !value.is_null() {
        values.entry(path).or_default().push(value);
    }
}
