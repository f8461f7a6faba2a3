//! Reads a document of `/openapi/v3`, which describes all kinds of one API version.

use super::json::items;
use alloc::collections::BTreeMap;
use alloc::string::String;
use serde::Deserialize;
use serde_json::Value;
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

/// The schema of a kind. Without a `version`, that of any version counts.
pub(super) fn schema_of(document: &[u8], group: &str, version: Option<&str>, kind: &str) -> Option<Value> {
    let is_wanted = |named: &Value| {
        named["group"] == group && named["kind"] == kind && version.is_none_or(|version| named["version"] == version)
    };
    let candidates = schemas(document)?.into_iter().filter(|(name, _)| name.ends_with(kind));
    let mut parsed = candidates.filter_map(|(_, schema)| serde_json::from_str::<Value>(schema.get()).ok());
    parsed.find(|schema| items(&schema["x-kubernetes-group-version-kind"]).iter().any(is_wanted))
}
