//! Recognizes the `fieldsV1` of a `managedFields` entry, so that validating an object need not build it as a JSON tree.
//!
//! The law: whatever [`is_field_set`] accepts, `serde_json::Value` decodes, also as a part of its object. Both use the same
//! parser, so they agree on syntax and escapes.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde_json::value::RawValue;

/// Half of serde_json's limit, which leaves room for the containers around a set.
const MAX_DEPTH: u8 = 64;

/// True if `json` is an object whose members are again such objects, as in `{"f:spec": {"f:replicas": {}}}`.
pub(super) fn is_field_set(json: &str) -> bool {
    let mut parser = serde_json::Deserializer::from_str(json);
    FieldSet { depth: 0 }.deserialize(&mut parser).and_then(|()| parser.end()).is_ok()
}

/// Returns an object's JSON with `{}` for each set in its `metadata.managedFields`, or `None` if it has no such entries.
///
/// A type that reads each set as a `Value` decodes the result exactly if it decodes the object.
pub fn with_empty_field_sets(json: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Object<'a> {
        #[serde(borrow)]
        metadata: Metadata<'a>,
    }
    #[derive(Deserialize)]
    struct Metadata<'a> {
        #[serde(borrow, rename = "managedFields")]
        entries: Vec<Entry<'a>>,
    }
    #[derive(Deserialize)]
    struct Entry<'a> {
        #[serde(borrow, rename = "fieldsV1")]
        set: Option<&'a RawValue>,
    }

    let json = core::str::from_utf8(json).ok()?;
    let object: Object<'_> = serde_json::from_str(json).ok()?;
    let sets = object.metadata.entries.into_iter().filter_map(|entry| entry.set).map(RawValue::get);
    let mut reduced = String::with_capacity(json.len());
    let mut copied = 0;
    for set in sets.filter(|set| is_field_set(set)) {
        // The raw value is a slice of `json`, so its address gives its position.
        let start = set.as_ptr().addr() - json.as_ptr().addr();
        reduced.extend([&json[copied..start], "{}"]);
        copied = start + set.len();
    }
    reduced.push_str(&json[copied..]);
    Some(reduced)
}

/// Reads a set that is inside `depth` others.
#[derive(Clone, Copy)]
struct FieldSet {
    depth: u8,
}

impl<'de> DeserializeSeed<'de> for FieldSet {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if self.depth == MAX_DEPTH { Err(D::Error::custom("too deep")) } else { deserializer.deserialize_map(self) }
    }
}

impl<'de> Visitor<'de> for FieldSet {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a set of fields")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_key::<FieldName>()?.is_some() {
            members.next_value_seed(FieldSet { depth: self.depth + 1 })?;
        }
        Ok(())
    }
}

struct FieldName;

impl<'de> Deserialize<'de> for FieldName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(FieldName)
    }
}

impl Visitor<'_> for FieldName {
    type Value = FieldName;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a field")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<FieldName, E> {
        // With some features, `Value` gives a special meaning to keys such as `$serde_json::private::Number`.
        if name.starts_with('$') { Err(E::custom("a reserved name")) } else { Ok(FieldName) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use k8s_openapi::api::core::v1::ConfigMap;
    use proptest::prelude::*;

    fn field_set() -> impl Strategy<Value = String> {
        let name = prop::sample::select(
            &["f:a", ".", r#"k:{\"name\":\"é\"}"#, r"\ud83d\ude00", r"\ud83d", "\n", "$serde_json::private::RawValue"]
                [..],
        );
        Just(String::from("{}")).prop_recursive(4, 20, 3, move |inner| {
            let member = (name.clone(), inner).prop_map(|(name, set)| format!(r#""{name}":{set}"#));
            prop::collection::vec(member, 0..3).prop_map(|members| format!("{{{}}}", members.join(",")))
        })
    }

    fn object(sets: &[String]) -> String {
        let entries = Vec::from_iter(sets.iter().map(|set| format!(r#"{{"fieldsV1": {set},"manager":"a"}}"#)));
        format!(r#"{{"metadata":{{"managedFields":[{}],"name":"a"}},"data":{{"k":"v"}}}}"#, entries.join(","))
    }

    fn assert_same_outcome(json: &[u8]) {
        let Some(reduced) = with_empty_field_sets(json) else { return };
        let decode = |json: &[u8]| {
            let mut map: ConfigMap = serde_json::from_slice(json).ok()?;
            for entry in map.metadata.managed_fields.iter_mut().flatten() {
                entry.fields_v1 = None;
            }
            Some(map)
        };
        assert_eq!(decode(reduced.as_bytes()), decode(json));
    }

    proptest! {
        #[test]
        fn object_with_empty_sets_decodes_exactly_if_the_object_does(
            sets in prop::collection::vec(field_set(), 0..3),
            damage: Option<(prop::sample::Index, u8)>,
        ) {
            let mut json = object(&sets).into_bytes();
            if let Some((at, byte)) = damage {
                *at.get_mut(&mut json) = byte;
            }
            assert_same_outcome(&json);
        }
    }

    #[test]
    fn set_is_emptied_unless_it_is_very_deep() {
        for depth in (0..130).chain([5_000]) {
            let json = object(&[format!("{}{{}}{}", r#"{"k:{\"a\":1}":"#.repeat(depth), "}".repeat(depth))]);
            assert_same_outcome(json.as_bytes());
            assert_eq!(with_empty_field_sets(json.as_bytes()) == Some(object(&["{}".into()])), depth < 64, "{depth}");
        }
    }
}
