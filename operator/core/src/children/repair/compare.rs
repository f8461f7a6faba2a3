//! Compares what we have stated with what the server makes of it, which has defaults and other spellings.

use crate::json::{is_empty, items, members};
use informer_core::__private::parse::quantity;
use serde_json::Value;

/// True if `stored` has every value of `stated`. It may have further members, and further items where those have names.
pub(super) fn includes(stored: &Value, stated: &Value) -> bool {
    match stated {
        Value::Null => true,
        Value::Object(_) => members(stated).all(|(name, value)| includes(&stored[name], value)),
        Value::Array(list) if has_names(list) => {
            list.iter().all(|item| items(stored).iter().any(|other| includes(other, item)))
        }
        Value::Array(list) => {
            list.len() == items(stored).len()
                && items(stored).iter().zip(list).all(|(other, item)| includes(other, item))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => {
            stored == stated || (stored.is_null() && is_empty(stated)) || is_same_quantity(stored, stated)
        }
    }
}

/// True if a list without names in `old` has a member or an item that `new` lacks. An apply replaces such a list whole.
pub(super) fn drops_list_part(old: &Value, new: &Value) -> bool {
    match old {
        Value::Object(_) => members(old).any(|(name, value)| drops_list_part(value, &new[name])),
        Value::Array(list) if has_names(list) => list.iter().any(|item| {
            items(new)
                .iter()
                .find(|other| other["name"] == item["name"])
                .is_some_and(|other| drops_list_part(item, other))
        }),
        Value::Array(_) => !new.is_null() && has_more(old, new),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn has_more(old: &Value, new: &Value) -> bool {
    (new.is_null() && !old.is_null())
        || members(old).any(|(name, value)| has_more(value, &new[name]))
        || items(old).iter().enumerate().any(|(index, item)| has_more(item, &new[index]))
}

fn has_names(list: &[Value]) -> bool {
    list.iter().all(|item| item["name"].is_string())
}

fn is_same_quantity(one: &Value, other: &Value) -> bool {
    // Allows for the rounding of the factors.
    let is_close = |(one, other): (f64, f64)| (one - other).abs() <= one.abs() * 1e-12;
    quantity(one).zip(quantity(other)).is_some_and(is_close)
}
