//! Removes the `null` members that a projection rejects.

mod buffered;
#[cfg(test)]
mod tests;

use super::parent::{Misfit, Probe};
use crate::object::json::decode_json;
use crate::object::{Resource, Schema};
use alloc::string::{String, ToString};
use buffered::Search;
use serde_json::Value;

/// Each edit deserializes the object again. It covers the same field in all elements of a list or map, but a buffered value
/// takes one of its own.
const MAX_EDITS: usize = 2_000;

/// Replaces or removes the `null` members that the type rejects. Returns `None` if there are none.
pub(super) fn without_rejected_nulls(json: &[u8], resource: &Resource, probe: Probe) -> Option<String> {
    memchr::memmem::find(json, b"null")?;
    let is_built_in = Schema::find(&resource.api_version(), &resource.kind).is_some();
    let mut object: Value = decode_json(json).ok()?;
    let mut search = Search::new(probe);
    let mut is_edited = false;
    for _ in 0..MAX_EDITS {
        let Err(Misfit { pointer, map_keys, empty_collection, .. }) = probe(&object) else { break };
        let replacement = empty_collection.filter(|_| is_built_in).map(|empty| empty());
        let has_changed = match object.pointer(&pointer) {
            Some(Value::Null) => replace_nulls(&mut object, &pointer, map_keys, replacement.as_ref()),
            Some(_) => search.remove_rejected(&mut object, &pointer),
            None => false,
        };
        if !has_changed {
            break;
        }
        is_edited = true;
    }
    is_edited.then(|| object.to_string())
}

/// Edits the `null` member at `pointer`, whose indexes and [`Misfit::map_keys`] stand for all elements. Returns true if there
/// was one.
fn replace_nulls(value: &mut Value, pointer: &str, map_keys: u64, replacement: Option<&Value>) -> bool {
    let Some(pointer) = pointer.strip_prefix('/') else { return false };
    let (name, rest) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
    let name = name.replace("~1", "/").replace("~0", "~");
    let is_map = map_keys & 1 == 1;
    let mut has_changed = false;
    if let Value::Array(elements) = value {
        for element in elements {
            has_changed |= replace_nulls(element, rest, map_keys >> 1, replacement);
        }
    } else if let Value::Object(members) = value {
        members.retain(|key, member| {
            if !is_map && *key != name {
                return true;
            }
            if !rest.is_empty() || !member.is_null() {
                has_changed |= replace_nulls(member, rest, map_keys >> 1, replacement);
                return true;
            }
            has_changed = true;
            *member = replacement.cloned().unwrap_or_default();
            replacement.is_some()
        });
    }
    has_changed
}
