//! Removes `metadata.managedFields` from an encoded object. Both functions return `None` if the object has none or is
//! malformed; the decoder then reports any error.

use crate::object::protobuf::reader::{field, write_field};
use crate::object::repair_utf8;
use alloc::vec::Vec;
use core::ops::Range;
use serde::Deserialize;
use serde_json::value::RawValue;

/// The number of the field `metadata` in every kind.
const METADATA: u16 = 1;
/// The number of the repeated field `managedFields` in `ObjectMeta`.
const MANAGED_FIELDS: u64 = 17;

/// Returns the message without `metadata.managedFields`. It relies on the server writing fields in the order of their numbers.
pub(super) fn strip_protobuf(object: &[u8]) -> Option<Vec<u8>> {
    let mut after_metadata = object;
    let (number, metadata) = field(&mut after_metadata).ok()?;
    if number != u64::from(METADATA) {
        return None;
    }
    let (before, rest) = split_at_field(metadata.bytes().ok()?, MANAGED_FIELDS)?;
    let (entries, after) = split_at_field(rest, MANAGED_FIELDS + 1)?;
    if entries.is_empty() {
        return None;
    }
    let mut stripped = Vec::with_capacity(object.len() - entries.len());
    write_field(&mut stripped, METADATA, &[before, after]);
    stripped.extend_from_slice(after_metadata);
    Some(stripped)
}

/// Splits `message` before its first field whose number is at least `first`. Without one, the second part is empty.
fn split_at_field(message: &[u8], first: u64) -> Option<(&[u8], &[u8])> {
    let mut rest = message;
    while !rest.is_empty() {
        let mut after_field = rest;
        let (number, _) = field(&mut after_field).ok()?;
        if number >= first {
            break;
        }
        rest = after_field;
    }
    Some(message.split_at(message.len() - rest.len()))
}

/// Returns the JSON without `metadata.managedFields`, or `None` if that member is not found.
pub(super) fn strip_json(json: &[u8]) -> Option<Vec<u8>> {
    let json = repair_utf8(json);
    let value = find_json_value(&json)?;
    let through_name = json[..value.start].trim_end().strip_suffix(':')?.trim_end();
    let before = through_name.strip_suffix("\"managedFields\"")?.trim_end();
    let after = json[value.end..].trim_start();
    // One comma goes with the member: the one before it, or else the one after it.
    let parts = match before.strip_suffix(',') {
        Some(before) => [before, after],
        None => [before, after.strip_prefix(',').unwrap_or(after)],
    };
    Some(parts.concat().into_bytes())
}

/// Returns where the value of `metadata.managedFields` is in `json`.
fn find_json_value(json: &str) -> Option<Range<usize>> {
    #[derive(Deserialize)]
    struct Object<'a> {
        #[serde(borrow)]
        metadata: Metadata<'a>,
    }
    #[derive(Deserialize)]
    struct Metadata<'a> {
        #[serde(borrow, rename = "managedFields")]
        entries: &'a RawValue,
    }
    let object: Object<'_> = serde_json::from_str(json).ok()?;
    let entries = object.metadata.entries.get();
    // The raw value is a slice of `json`, so its address gives its position.
    let start = entries.as_ptr().addr() - json.as_ptr().addr();
    Some(start..start + entries.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn protobuf_entries_are_removed_and_other_fields_stay() {
        let object = |numbers: &[u16]| {
            let mut metadata = Vec::new();
            for &number in numbers {
                write_field(&mut metadata, number, &[b"x"]);
            }
            let mut object = Vec::new();
            write_field(&mut object, METADATA, &[&metadata]);
            write_field(&mut object, 2, &[b"spec"]);
            object
        };
        assert_eq!(strip_protobuf(&object(&[1, 17, 17, 18])), Some(object(&[1, 18])));
        assert_eq!(strip_protobuf(&object(&[17])), Some(object(&[])));
        assert_eq!(strip_protobuf(&object(&[1, 18])), None);
        assert_eq!(strip_protobuf(&object(&[1, 17])[..5]), None);
    }

    #[test]
    fn json_member_is_removed_in_any_position() {
        let object = |members| format!(r#"{{"spec":{{"managedFields":1}},"metadata":{{{members}}}}}"#).into_bytes();
        for (members, left) in [
            (r#""managedFields":[{"a":"]"}]"#, ""),
            (r#" "managedFields" : null ,"a":1"#, r#""a":1"#),
            (r#""a":1, "managedFields":[]"#, r#""a":1"#),
            (r#""a":1,"managedFields":[],"b":2"#, r#""a":1,"b":2"#),
        ] {
            assert_eq!(strip_json(&object(members)), Some(object(left)), "{members}");
        }
        assert_eq!(strip_json(&object(r#""labels":{"managedFields":"x"}"#)), None);
    }
}
