//! [`Cause`]: one validation error of a 422 response.

use crate::operator::json::{hash, items, text};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Bounds the memory of an error.
const MAX_CAUSES: usize = 256;

/// One entry of a Status's `details.causes`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// As in `spec.ports[1].name`.
    pub(super) field: String,
    reason: String,
    /// A hash, because the message may quote the object.
    message: u64,
}

impl Cause {
    /// The causes in a response that are validation errors. An admission policy's denial has none.
    pub fn all(response: &[u8]) -> Vec<Cause> {
        let status: Value = serde_json::from_slice(response).unwrap_or_default();
        let causes = items(&status["details"]["causes"]).iter();
        let invalid = causes.filter(|cause| text(&cause["reason"]).starts_with("FieldValue"));
        let read = |cause: &Value| Cause {
            field: text(&cause["field"]).into(),
            reason: text(&cause["reason"]).into(),
            message: hash(&cause["message"]),
        };
        invalid.take(MAX_CAUSES).map(read).collect()
    }

    /// The names of the members that lead to the field, without list indexes and map keys.
    pub(super) fn members(&self) -> Vec<&str> {
        let outside_brackets = self.field.split('[').map(|part| part.rsplit(']').next().unwrap_or_default());
        // A rule on the whole object has the field `<nil>`.
        outside_brackets.flat_map(|part| part.split('.')).filter(|name| !matches!(*name, "" | "<nil>")).collect()
    }

    /// True if both are the same kind of error at the same place, although list items may have moved.
    pub(super) fn is_like(&self, other: &Cause) -> bool {
        self.reason == other.reason && self.members() == other.members()
    }
}
