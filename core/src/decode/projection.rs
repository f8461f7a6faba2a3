//! Decodes a projection, so that it has the same value in every encoding and response.
//!
//! | The server sends | The projection reads |
//! |---|---|
//! | No `apiVersion` or `kind`, as in the items of a list | Those of its resource |
//! | `null` for a list or map of a built-in kind | An empty one. Protobuf does not tell the two apart. |
//! | Another `null` that the field rejects | No such member |

use super::parent::{Misfit, Probe, probe};
use crate::object::json::{decode_json, repair_utf8};
use crate::object::projection::inspect::{Inspector, Reading};
use crate::object::{DecodeError, Object, Resource, Schema};
use alloc::format;
use alloc::string::{String, ToString};
use serde::de::IgnoredAny;
use serde_json::Value;

/// Each edit deserializes the object again. It covers the same field in all elements of a list.
const MAX_EDITS: usize = 1_000;

/// Implements [`Object::decode`].
pub fn decode<T: Object>(json: &[u8], resource: &Resource) -> Result<T, DecodeError> {
    let typed = with_type(json, resource, Inspector::of::<T>());
    let json = typed.as_ref().map_or(json, String::as_bytes);
    decode_json(json)
        .or_else(|error| decode_json(without_rejected_nulls(json, resource, probe::<T>).ok_or(error)?.as_bytes()))
}

/// Implements [`Object::decode_protobuf`].
pub fn decode_protobuf<T: Object>(bytes: &[u8], schema: Schema, resource: &Resource) -> Result<T, DecodeError> {
    // The constant keeps the deserializer from being compiled for types that never use it.
    match if T::PROTOBUF { schema.deserialize_projection(bytes) } else { None } {
        Some(object) => Ok(object),
        None => T::decode(schema.to_json(bytes)?.as_bytes(), resource),
    }
}

/// Adds `apiVersion` and `kind`, if the type may read them and the object has neither.
fn with_type(json: &[u8], resource: &Resource, inspector: Inspector) -> Option<String> {
    #[derive(serde::Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct TypeMeta {
        api_version: Option<IgnoredAny>,
        kind: Option<IgnoredAny>,
    }

    if json.starts_with(br#"{"kind":"#) || json.starts_with(br#"{"apiVersion":"#) {
        return None;
    }
    if matches!(inspector.reading(&[]), Reading::Named(names) if !names.contains(&"kind") && !names.contains(&"apiVersion"))
    {
        return None;
    }
    let json = repair_utf8(json);
    let TypeMeta { api_version: None, kind: None } = serde_json::from_str(&json).ok()? else { return None };
    let members = json.trim_start().strip_prefix('{')?.trim_start();
    let separator = if members.starts_with('}') { "" } else { "," };
    let kind = Value::from(&*resource.kind);
    let api_version = Value::from(resource.api_version());
    Some(format!(r#"{{"kind":{kind},"apiVersion":{api_version}{separator}{members}"#))
}

/// Replaces or removes the `null` members that the type rejects. Returns `None` if there are none.
fn without_rejected_nulls(json: &[u8], resource: &Resource, probe: Probe) -> Option<String> {
    memchr::memmem::find(json, b"null")?;
    let is_built_in = Schema::find(&resource.api_version(), &resource.kind).is_some();
    let mut object: Value = decode_json(json).ok()?;
    let mut is_edited = false;
    for _ in 0..MAX_EDITS {
        let Err(Misfit { pointer, empty_collection, .. }) = probe(&object) else { break };
        let replacement = empty_collection.filter(|_| is_built_in);
        let has_changed = match object.pointer_mut(&pointer) {
            Some(Value::Null) => replace_nulls(&mut object, &pointer, replacement.map(|empty| empty()).as_ref()),
            // serde buffers a flattened struct or an untagged enum, and does not say which member it has rejected.
            Some(buffered) => remove_all_nulls(buffered),
            None => false,
        };
        if !has_changed {
            break;
        }
        is_edited = true;
    }
    is_edited.then(|| object.to_string())
}

/// Edits the `null` member at `pointer`, whose indexes stand for all elements. Returns true if there was one.
fn replace_nulls(value: &mut Value, pointer: &str, replacement: Option<&Value>) -> bool {
    let Some(pointer) = pointer.strip_prefix('/') else { return false };
    let (name, rest) = pointer.split_at(pointer.find('/').unwrap_or(pointer.len()));
    let name = name.replace("~1", "/").replace("~0", "~");
    let mut has_changed = false;
    if let Value::Array(elements) = value {
        for element in elements {
            has_changed |= replace_nulls(element, rest, replacement);
        }
    } else if !rest.is_empty() {
        has_changed = value.get_mut(&name).is_some_and(|member| replace_nulls(member, rest, replacement));
    } else if let Some(members) = value.as_object_mut().filter(|members| members.get(&name) == Some(&Value::Null)) {
        match replacement {
            Some(empty) => members.insert(name, empty.clone()),
            None => members.remove(&name),
        };
        has_changed = true;
    }
    has_changed
}

/// Returns true if there was a `null` member.
fn remove_all_nulls(value: &mut Value) -> bool {
    let mut has_changed = false;
    if let Value::Array(elements) = value {
        for element in elements {
            has_changed |= remove_all_nulls(element);
        }
    } else if let Value::Object(members) = value {
        members.retain(|_, member| {
            has_changed |= member.is_null() || remove_all_nulls(member);
            !member.is_null()
        });
    }
    has_changed
}
