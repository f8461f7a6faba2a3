//! Removes `metadata.managedFields` from an encoded object. Both functions return `None` if the object has none or is
//! malformed; the decoder then reports any error.

use crate::object::protobuf::reader::{field, write_field};
use crate::object::repair_utf8;
use alloc::vec::Vec;
use serde::Deserialize;
use serde_json::value::RawValue;

const METADATA: u16 = 1;
const MANAGED_FIELDS: u64 = 17;

pub(super) fn strip_protobuf(mut object: &[u8]) -> Option<Vec<u8>> {
    let total = object.len();
    let (_, metadata) = field(&mut object).ok().filter(|(number, _)| *number == u64::from(METADATA))?;
    let metadata = metadata.bytes().ok()?;
    let entries = skip_below(metadata, MANAGED_FIELDS)?;
    let after = skip_below(entries, MANAGED_FIELDS + 1).filter(|after| after.len() < entries.len())?;
    let mut stripped = Vec::with_capacity(total - entries.len() + after.len());
    write_field(&mut stripped, METADATA, &[&metadata[..metadata.len() - entries.len()], after]);
    stripped.extend_from_slice(object);
    Some(stripped)
}

/// The rest of `message` from the first field whose number is at least `number`.
fn skip_below(mut message: &[u8], number: u64) -> Option<&[u8]> {
    let mut rest = message;
    while !rest.is_empty() && field(&mut rest).ok()?.0 < number {
        message = rest;
    }
    Some(message)
}

/// Returns the JSON without `metadata.managedFields`, or `None` if that member is not found.
pub(super) fn strip_json(json: &[u8]) -> Option<Vec<u8>> {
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
    let json = repair_utf8(json);
    let entries = serde_json::from_str::<Object<'_>>(&json).ok()?.metadata.entries.get();
    let start = entries.as_ptr().addr() - json.as_ptr().addr();
    let before = json[..start].trim_end().strip_suffix(':')?.trim_end().strip_suffix("\"managedFields\"")?.trim_end();
    let after = json[start + entries.len()..].trim_start();
    let parts = match before.strip_suffix(',') {
        Some(before) => [before, after],
        None => [before, after.strip_prefix(',').unwrap_or(after)],
    };
    Some(parts.concat().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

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
