//! JSON helpers for desired objects and `managedFields`.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use informer_core::__private::number::{PlainNumber, canonical, parse_value};
use serde_json::{Map, Value};
use xxhash_rust::xxh64::xxh64;

/// Converts through text, because `to_value` would widen the `f32` 0.1 to 0.10000000149011612.
pub(super) fn to_json(value: &dyn erased_serde::Serialize) -> Result<Value, String> {
    serde_json::to_vec(value)
        .and_then(parse_value)
        .map_err(|error| informer_core::__private::errors::describe_json_error(&error))
}

/// Removes null members and writes whole numbers as integers, as the server does.
pub(super) fn normalize(value: &mut Value) {
    remove_nulls(value);
    normalize_numbers(value);
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

pub(super) fn normalize_numbers(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(normalize_numbers),
        Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
        Value::Number(number) => {
            if let Some(PlainNumber::Float(float)) = PlainNumber::of(number) {
                let whole = float as i64;
                *value = if whole as f64 == float { whole.into() } else { float.into() };
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// A hash that does not depend on the order of members. It is stored in children, so it must not change.
pub(crate) fn hash(value: &Value) -> u64 {
    fn write(tag: u8, length: usize, contents: &str, bytes: &mut Vec<u8>) {
        bytes.push(tag);
        bytes.extend((length as u64).to_le_bytes());
        bytes.extend(contents.as_bytes());
    }
    fn write_member((name, field): (&String, &Value), bytes: &mut Vec<u8>) {
        write(b'"', name.len(), name, bytes);
        write_value(field, bytes);
    }
    fn write_value(value: &Value, bytes: &mut Vec<u8>) {
        match value {
            Value::Object(fields) => {
                write(b'{', fields.len(), "", bytes);
                // They are sorted unless serde_json has the feature `preserve_order`.
                if fields.keys().is_sorted() {
                    return fields.iter().for_each(|member| write_member(member, bytes));
                }
                let mut fields: Vec<_> = fields.iter().collect();
                fields.sort_unstable_by_key(|(name, _)| *name);
                fields.into_iter().for_each(|member| write_member(member, bytes));
            }
            Value::Array(items) => {
                write(b'[', items.len(), "", bytes);
                items.iter().for_each(|item| write_value(item, bytes));
            }
            Value::String(text) => write(b'"', text.len(), text, bytes),
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                let text = canonical(value.clone()).to_string();
                write(b'=', text.len(), &text, bytes);
            }
        }
    }
    // One call of the hash function costs less than three for each member.
    let mut bytes = Vec::with_capacity(1024);
    write_value(value, &mut bytes);
    xxh64(&bytes, 0)
}

/// The JSON merge patch (RFC 7386) that turns the object `old` into `new`.
pub(super) fn difference(old: &Value, new: &Value) -> Map<String, Value> {
    let change = |old: &Value, new: &Value| {
        if old.is_object() && new.is_object() { difference(old, new).into() } else { new.clone() }
    };
    let changed = members(new).filter(|(name, value)| old[name] != **value);
    let changed = changed.map(|(name, value)| (name.clone(), change(&old[name], value)));
    let removed = members(old).filter(|(name, _)| new.get(name).is_none());
    changed.chain(removed.map(|(name, _)| (name.clone(), Value::Null))).collect()
}

/// Applies a JSON merge patch.
pub(crate) fn merge(target: &mut Value, patch: &Value) {
    if !patch.is_object() {
        return target.clone_from(patch);
    }
    if !target.is_object() {
        *target = Map::new().into();
    }
    for (name, value) in members(patch) {
        if value.is_null() {
            remove(target, name);
        } else {
            merge(&mut target[name], value);
        }
    }
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn remove(value: &mut Value, name: &str) -> Option<Value> {
    value.as_object_mut()?.remove(name)
}

/// Escapes the name of a member for a JSON pointer.
pub(super) fn pointer_segment(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

pub(crate) fn managed_fields(object: &Value) -> &[Value] {
    items(&object["metadata"]["managedFields"])
}

/// The part of a `fieldsV1` set below a field; null if the set has nothing there.
pub(super) fn field<'a>(set: &'a Value, name: &str) -> &'a Value {
    if set.is_null() { set } else { &set[["f:", name].concat()] }
}

/// True if a set contains this path and nothing below it.
pub(super) fn is_leaf(set: &Value) -> bool {
    set.as_object().is_some_and(Map::is_empty)
}

/// The union of the sets of these `managedFields` entries.
pub(super) fn union<'a>(entries: impl IntoIterator<Item = &'a Value>) -> Value {
    fn add(into: &mut Value, set: &Value) {
        if !into.is_object() {
            *into = set.clone();
            return;
        }
        if is_leaf(into) != is_leaf(set) {
            into["."] = Map::new().into();
        }
        members(set).for_each(|(name, below)| add(&mut into[name], below));
    }
    let mut all = Value::Null;
    entries.into_iter().for_each(|entry| add(&mut all, &entry["fieldsV1"]));
    all
}

/// True for a value that the server omits in a built-in kind.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(_) => *value == 0,
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
