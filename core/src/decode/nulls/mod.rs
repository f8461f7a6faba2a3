//! Removes the `null` members that a projection rejects, and adds the zero values that it requires.
//!
//! serde rejects a `null` for a `String` or a `Vec`, even with `#[serde(default)]`. Removing every null would be wrong,
//! because a null inside a `serde_json::Value` is data. So after an object has failed to decode, a [`Probe`] finds the
//! first value that does not fit the type. That value is edited, and the probe runs again.
//!
//! ```text
//! struct Spec { #[serde(default)] hosts: Vec<String>, ports: Vec<Port>, values: Value }
//! struct Port { #[serde(default)] name: String }
//!
//! object                                                                         the probe reports
//! {"hosts":null, "ports":[{"name":null}, {"name":null}], "values":{"a":null}}    /hosts
//! {              "ports":[{"name":null}, {"name":null}], "values":{"a":null}}    /ports/0/name
//! {              "ports":[{},            {}           ], "values":{"a":null}}    that it fits
//! ```
//!
//! One edit covers both ports, so a long list needs no more probes than a short one.
//!
//! There are three special cases:
//!
//! - In a built-in kind, `hosts` would become `[]`, because protobuf does not tell a null list from an empty one. The
//!   same holds for a map.
//! - In a built-in kind, a required field that the server has omitted gets its zero value.
//! - For a struct with `flatten`, or a tagged or untagged enum, the probe may report the whole container and not the
//!   null. [`buffered`] then searches that container.

mod buffered;
#[cfg(test)]
mod tests;

use super::parent::{Misfit, Probe};
use crate::object::json::decode_json;
use crate::object::projection::inspect::Inspector;
use crate::object::{Resource, Schema};
use alloc::string::{String, ToString};
use buffered::Search;
use serde_json::Value;

/// The most edits of one object. An object that needs more fails to decode.
///
/// Each edit deserializes the whole object again. An ordinary field takes one edit for all elements of a list or map,
/// but each buffered container takes its own. Without a limit, a long list of containers would take quadratic time.
/// The documentation of `projection!` states this number.
const MAX_EDITS: usize = 2_000;

/// Replaces or removes the `null` members that the type rejects, and adds zero values. Returns `None` if nothing was
/// edited.
///
/// The result may still not fit the type. The caller finds that out when it decodes the result.
pub(super) fn fit_to_type(json: &[u8], resource: &Resource, probe: Probe, inspector: Inspector) -> Option<String> {
    let schema = Schema::find(&resource.api_version(), &resource.kind);
    let is_built_in = schema.is_some();
    if !is_built_in {
        // An object without a null has failed for another reason, and need not be parsed.
        memchr::memmem::find(json, b"null")?;
    }

    let mut object: Value = decode_json(json).ok()?;
    let mut search = Search::new(probe);
    let mut is_edited = false;
    for _ in 0..MAX_EDITS {
        let Err(Misfit { pointer, map_keys, empty_collection, .. }) = probe(&object) else { break };
        let replacement = match empty_collection {
            Some(make_empty) if is_built_in => Some(make_empty()),
            Some(_) | None => None,
        };
        let has_changed = match object.pointer(&pointer) {
            Some(Value::Null) => replace_nulls(&mut object, &pointer, map_keys, replacement.as_ref()),
            // This may be a buffered container with a rejected null inside.
            Some(_) => search.remove_rejected(&mut object, &pointer),
            // A required field is missing.
            None => schema.is_some_and(|schema| schema.add_zero_value(inspector, &mut object, &pointer)),
        };
        // The next probe would report the same value.
        if !has_changed {
            break;
        }
        is_edited = true;
    }
    is_edited.then(|| object.to_string())
}

/// Sets the `null` members at `pointer` to `replacement`, or removes them if there is no replacement. Returns true if
/// it has found such a member.
///
/// An index in `pointer` stands for all elements of its list. A key that is marked in [`Misfit::map_keys`] stands for
/// all entries of its map. A list element that is itself `null` stays.
fn replace_nulls(value: &mut Value, pointer: &str, map_keys: u64, replacement: Option<&Value>) -> bool {
    let Some((name, rest)) = split_first_segment(pointer) else { return false };
    let is_map = map_keys & 1 == 1;
    let rest_map_keys = map_keys >> 1;

    let mut has_changed = false;
    if let Value::Array(elements) = value {
        for element in elements {
            has_changed |= replace_nulls(element, rest, rest_map_keys, replacement);
        }
    } else if let Value::Object(members) = value {
        members.retain(|key, member| {
            let is_on_path = is_map || *key == name;
            if !is_on_path {
                return true;
            }
            let is_rejected_null = rest.is_empty() && member.is_null();
            if !is_rejected_null {
                has_changed |= replace_nulls(member, rest, rest_map_keys, replacement);
                return true;
            }

            has_changed = true;
            let Some(replacement) = replacement else { return false };
            *member = replacement.clone();
            true
        });
    }
    has_changed
}

/// Splits a JSON pointer into its first name, unescaped, and the rest: `/a~1b/c` gives `a/b` and `/c`.
fn split_first_segment(pointer: &str) -> Option<(String, &str)> {
    let segments = pointer.strip_prefix('/')?;
    let end = segments.find('/').unwrap_or(segments.len());
    let (escaped, rest) = segments.split_at(end);
    Some((escaped.replace("~1", "/").replace("~0", "~"), rest))
}
