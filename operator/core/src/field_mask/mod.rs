//! [`FieldMask`]: builds a JSON tree of only the fields that a decision reads.
//!
//! Building and dropping the tree of a whole object costs more than most decisions, mainly because of `managedFields`.

mod serializer;
#[cfg(test)]
mod tests;

use core::fmt;
use informer_core::__private::number::canonical;
use serde::de::{DeserializeSeed, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// The names of the wanted members of an object, each with the mask of its value.
///
/// A result has at least those fields. It is the whole object if the shape differs from the mask's, as with a list for a `spec`.
#[derive(Clone, Copy)]
pub struct FieldMask(pub(super) &'static [(&'static str, FieldMask)]);

impl FieldMask {
    /// The whole value.
    pub const ALL: FieldMask = FieldMask(&[]);

    /// Reads the fields from JSON text.
    pub fn parse(self, json: &[u8]) -> serde_json::Result<Value> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        let masked = self.deserialize(&mut parser).and_then(|value| parser.end().map(|()| value));
        masked.or_else(|_| serde_json::from_slice(json)).map(canonical)
    }

    fn is_all(self) -> bool {
        self.0.is_empty()
    }

    /// The mask of a member, if that is wanted.
    fn member(self, name: &str) -> Option<FieldMask> {
        self.0.iter().find(|(wanted, _)| *wanted == name).map(|(_, mask)| *mask)
    }
}

impl<'de> DeserializeSeed<'de> for FieldMask {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        if self.is_all() { Value::deserialize(deserializer) } else { deserializer.deserialize_map(self) }
    }
}

impl<'de> Visitor<'de> for FieldMask {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut input: M) -> Result<Value, M::Error> {
        let mut members = Map::new();
        while let Some(name) = input.next_key::<&str>()? {
            if let Some(mask) = self.member(name) {
                members.insert(name.into(), input.next_value_seed(mask)?);
            } else {
                input.next_value::<IgnoredAny>()?;
            }
        }
        Ok(members.into())
    }
}
