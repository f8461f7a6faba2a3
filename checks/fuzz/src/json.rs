//! Reference results from serde_json, in a form that can be compared with those of our decoders.

use informer_core::wire::RawItem;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::fmt;

/// The nesting depth beyond which results may differ, because serde_json counts depth differently.
const DEPTH: usize = 120;

/// The members of an object in the order of the text, duplicates included.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> serde::Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Collect;
        impl<'de> Visitor<'de> for Collect {
            type Value = Members<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut members = Vec::new();
                while let Some(member) = map.next_entry()? {
                    members.push(member);
                }
                Ok(Members(members))
            }
        }
        deserializer.deserialize_map(Collect)
    }
}

/// The members of the object in `text`; `None` if it is not a valid JSON object.
pub(crate) fn members(text: &str) -> Option<Vec<(String, &RawValue)>> {
    serde_json::from_str::<Members<'_>>(text).ok().map(|members| members.0)
}

/// True if `text` is nested deeper than [`DEPTH`].
pub(crate) fn is_deep(text: &str) -> bool {
    let mut depth = 0usize;
    let mut deepest = 0;
    let mut in_string = false;
    let mut escaped = false;
    for byte in text.bytes() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            b'{' | b'[' if !in_string => depth += 1,
            b'}' | b']' if !in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest > DEPTH
}

/// The text in a JSON string; empty for any other value.
pub(crate) fn text(value: &RawValue) -> String {
    serde_json::from_str(value.get()).unwrap_or_default()
}

/// Describes an item as our decoder sees it: its kind, identity and JSON.
pub(crate) fn describe(item: &RawItem<'_>) -> String {
    let identity = [item.namespace, item.name, item.uid, item.version, item.api_version, item.object_kind];
    format!("{:?} {identity:?} {}", item.kind, String::from_utf8_lossy(item.json))
}

/// Computes the expected [`describe`] with serde_json. `None` if serde_json cannot parse the item into a `Value`.
pub(crate) fn expect(kind: &str, json: &str) -> Option<String> {
    let object: Value = serde_json::from_str(json).ok()?;
    let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or("").to_owned();
    let metadata = |name: &str| text(object.get("metadata").and_then(|metadata| metadata.get(name)));
    let identity = [
        metadata("namespace"),
        metadata("name"),
        metadata("uid"),
        metadata("resourceVersion"),
        text(object.get("apiVersion")),
        text(object.get("kind")),
    ];
    Some(format!("{kind} {identity:?} {json}"))
}
