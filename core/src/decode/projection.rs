//! Decodes a projection, so that it has the same value in every encoding and response.
//!
//! | The server sends | The projection reads |
//! |---|---|
//! | No `apiVersion` or `kind`, as in the items of a list | Those of its resource |
//! | `null` for a list or map of a built-in kind | An empty one. Protobuf does not tell the two apart. |
//! | Another `null` that the field rejects | No such member |
//! | No member for a required field of a built-in kind | Its zero value, if it has one in Go |

use super::nulls::fit_to_type;
use super::parent::probe;
use crate::object::json::{decode_json, repair_utf8};
use crate::object::projection::inspect::{Inspector, Reading};
use crate::object::{DecodeError, Object, Resource, Schema};
use alloc::format;
use alloc::string::String;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

/// Implements [`Object::decode`].
pub fn decode<T: DeserializeOwned>(json: &[u8], resource: &Resource) -> Result<T, DecodeError> {
    let inspector = Inspector::of::<T>();
    let typed = with_type(json, resource, inspector);
    let json = typed.as_ref().map_or(json, String::as_bytes);
    decode_json(json)
        .or_else(|error| decode_json(fit_to_type(json, resource, probe::<T>, inspector).ok_or(error)?.as_bytes()))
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
