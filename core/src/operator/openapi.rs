//! Reads a document of `/openapi/v3`, which describes all kinds of one API version.

use alloc::collections::BTreeMap;
use alloc::string::String;
use serde::Deserialize;
use serde_json::value::RawValue;

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    components: Components<'a>,
}

#[derive(Deserialize)]
struct Components<'a> {
    #[serde(borrow)]
    schemas: BTreeMap<String, &'a RawValue>,
}

/// The schemas by name. A document can have megabytes, so the caller parses only the one that it wants.
pub(super) fn schemas(document: &[u8]) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_slice::<Document<'_>>(document).ok().map(|document| document.components.schemas)
}
