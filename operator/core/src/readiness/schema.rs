//! [`StatusSchema`]: what the schema of a custom kind allows its status to say.

use super::custom::is_signal;
use crate::json::members;
use crate::openapi;
use informer_core::object::Resource;
use serde_json::Value;

/// What the status of a kind can say about readiness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusSchema {
    /// The server stores no status, so nothing will ever report on the object.
    Absent,
    /// It has members, but none that a built-in rule reads.
    Opaque,
    /// It can have conditions, or something else that a built-in rule reads.
    Informative,
}

impl StatusSchema {
    /// Reads the OpenAPI `document` of the API version of `resource`. `None` if that lacks the kind.
    pub fn read(document: &[u8], resource: &Resource) -> Option<Self> {
        Some(StatusSchema::of(&openapi::schema_of(document, &resource.group, None, &resource.kind)?))
    }

    fn of(root: &Value) -> Self {
        let Some(status) = root["properties"].get("status") else {
            // A kind that publishes no schema has no properties, not even `metadata`.
            let is_closed = root["properties"].is_object() && !has_undeclared_members(root);
            return if is_closed { StatusSchema::Absent } else { StatusSchema::Informative };
        };
        // An aggregated server refers to another schema, and then names no type.
        let is_open = status["type"].is_null() || has_undeclared_members(status);
        let mut names = members(&status["properties"]).map(|(name, _)| name).peekable();
        if !is_open && status["type"] == "object" && names.peek().is_none() {
            StatusSchema::Absent
        } else if is_open || names.any(|name| is_signal(name)) {
            StatusSchema::Informative
        } else {
            StatusSchema::Opaque
        }
    }
}

fn has_undeclared_members(schema: &Value) -> bool {
    schema["x-kubernetes-preserve-unknown-fields"] == true || !schema["additionalProperties"].is_null()
}
