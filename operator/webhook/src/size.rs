//! Bounds the memory of a conversion. A parsed object can take a hundred times the size of its JSON.

use crate::BoxError;
use informer_core::__private::number::parse_value;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// The API server's limit for the body of a write.
const MAX_OBJECT_BYTES: usize = 3 << 20;

#[derive(Deserialize)]
struct Object<'a> {
    #[serde(borrow)]
    metadata: Metadata<'a>,
}

#[derive(Deserialize)]
struct Metadata<'a> {
    #[serde(borrow, rename = "managedFields")]
    managed_fields: &'a RawValue,
}

/// Parses an object for a converter, unless no API server can store it.
pub(crate) fn parse_storable(object: &RawValue) -> Result<Value, BoxError> {
    let text = object.get();
    if text.len() <= MAX_OBJECT_BYTES {
        return Ok(parse_value(text)?);
    }

    // If an object is too large only with its managedFields, the API server stores it without them. It learns that after
    // the conversion, and it ignores a converter's changes to them.
    let managed = serde_json::from_str::<Object<'_>>(text).ok().map(|it| it.metadata.managed_fields.get());
    let Some(managed) = managed.filter(|managed| text.len() - managed.len() <= MAX_OBJECT_BYTES) else {
        return Err(format!("the object exceeds the API server's limit of {} MiB", MAX_OBJECT_BYTES >> 20).into());
    };
    let start = managed.as_ptr().addr() - text.as_ptr().addr();
    Ok(parse_value([&text[..start], "[]", &text[start + managed.len()..]].concat())?)
}
