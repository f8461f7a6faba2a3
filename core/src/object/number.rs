//! JSON numbers as the default build of serde_json has them.
//!
//! Any crate in the user's build can turn on serde_json's `arbitrary_precision`. A [`Number`] then keeps its text, so:
//!
//! - The server's `0.000005` differs from serde_json's `5e-6`. Use [`parse_value`] or [`canonical`] for a value that is
//!   compared or hashed.
//! - Other serializers and visitors get a number as a map. Give them a [`PlainValue`] or a [`PlainNumber`].
//!
//! The API server stores 64-bit integers and floats, so no digit is lost that it would keep.

use alloc::string::String;
use serde::{Serialize, Serializer};
use serde_json::{Number, Value};

/// True with `arbitrary_precision`, where a number owns a string. `cfg` cannot test another crate's feature.
pub(crate) const KEEPS_TEXT: bool = core::mem::needs_drop::<Number>();

/// A number without its spelling.
#[derive(Clone, Copy, Serialize)]
#[serde(untagged)]
pub enum PlainNumber {
    /// An integer from zero up.
    Unsigned(u64),
    /// An integer below zero.
    Negative(i64),
    /// Also `-0`, and an integer beyond 64 bits.
    Float(f64),
}

impl PlainNumber {
    /// `None` beyond the range of `f64`.
    pub fn of(number: &Number) -> Option<Self> {
        if let Some(unsigned) = number.as_u64() {
            Some(PlainNumber::Unsigned(unsigned))
        } else if let Some(negative @ ..0) = number.as_i64() {
            Some(PlainNumber::Negative(negative))
        } else {
            number.as_f64().map(PlainNumber::Float)
        }
    }
}

/// Parses JSON into a [`canonical`] value.
pub fn parse_value(json: impl AsRef<[u8]>) -> serde_json::Result<Value> {
    serde_json::from_slice(json.as_ref()).map(canonical)
}

/// Gives each float serde_json's own spelling.
pub fn canonical(mut value: Value) -> Value {
    canonicalize(&mut value);
    value
}

fn canonicalize(value: &mut Value) {
    if !KEEPS_TEXT {
        return;
    }
    match value {
        Value::Object(members) => members.values_mut().for_each(canonicalize),
        Value::Array(items) => items.iter_mut().for_each(canonicalize),
        Value::Number(number) => {
            if let Some(PlainNumber::Float(float)) = PlainNumber::of(number) {
                *value = float.into();
            }
        }
        Value::Null | Value::Bool(_) | Value::String(_) => {}
    }
}

/// Serializes a value with its numbers as numbers, in any format.
pub struct PlainValue<'a>(pub &'a Value);

impl Serialize for PlainValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => serializer.serialize_unit(),
            Value::Bool(flag) => serializer.serialize_bool(*flag),
            Value::Number(number) => match PlainNumber::of(number) {
                Some(plain) => plain.serialize(serializer),
                None => number.serialize(serializer),
            },
            Value::String(text) => serializer.serialize_str(text),
            Value::Array(items) => serializer.collect_seq(items.iter().map(PlainValue)),
            Value::Object(members) => serialize_members(members, serializer),
        }
    }
}

/// Serializes a map, with each value as a [`PlainValue`].
pub fn serialize_members<'a, S: Serializer>(
    members: impl IntoIterator<Item = (&'a String, &'a Value)>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map(members.into_iter().map(|(name, value)| (name, PlainValue(value))))
}
