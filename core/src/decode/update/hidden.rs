//! [`HiddenData`]: finds stored data that a type cannot write back.
//!
//! A value that differs from what was read is hidden if the type reads another value at its place in the same way:
//!
//! | Stored | Read | With another value | Hidden |
//! |---|---|---|---|
//! | A field that the type lacks, or never writes | Nothing | Nothing | Yes |
//! | `"Premium"`, for an enum with `#[serde(other)]` | `"Unknown"` | `"Unknown"` | Yes |
//! | `false`, which the type skips | Nothing | `true` | No |
//! | `"60s"`, for a duration | `"1m"` | An error | No |

use super::pairing::is_in_order;
use super::place::{Place, is_same_in_any_order};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use serde_json::{Value, json};

/// Remembers the result for each field and value, because the items of a list mostly store the same defaults.
#[derive(Default)]
pub(super) struct HiddenData(BTreeMap<(String, String), bool>);

impl HiddenData {
    /// Returns the path of the first hidden value in `stored`, which is at `place`. `read` is null if nothing was read.
    pub(super) fn find(&mut self, place: &Place<'_>, stored: &Value, read: &Value) -> Option<String> {
        match stored {
            _ if stored == read || stored.is_null() => None,
            Value::Object(members) if !members.is_empty() => {
                members.iter().find_map(|(name, value)| self.find(&place.member(name, value), value, &read[name]))
            }
            Value::Array(items) if !items.is_empty() => {
                let read = read.as_array().filter(|read| is_in_order(read, items));
                items.iter().enumerate().find_map(|(index, item)| {
                    self.find(&place.item(index, item), item, read.map_or(&Value::Null, |read| &read[index]))
                })
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => {
                let key = (place.field_path(), stored.to_string());
                let is_hidden = *self.0.entry(key).or_insert_with(|| is_unnoticed(place, stored));
                is_hidden.then(|| place.path())
            }
        }
    }
}

/// True if the type reads the same with another value in place of `stored`.
fn is_unnoticed(place: &Place<'_>, stored: &Value) -> bool {
    let other = match stored {
        Value::Bool(flag) => json!(!flag),
        Value::Number(_) => json!(if *stored == 1 { 2 } else { 1 }),
        Value::String(text) => json!(format!("{text}x")),
        Value::Null | Value::Array(_) | Value::Object(_) => json!(true),
    };
    let results = place.try_value(stored.clone()).zip(place.try_value(other));
    results.is_some_and(|(one, other)| is_same_in_any_order(&one, &other))
}
