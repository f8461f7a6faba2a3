//! [`StatusUpdate`]: the fields, conditions and `observedGeneration` that one controller wants in a status.

use super::conditions::ConditionChanges;
use crate::json::hash;
use crate::view::metadata;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Condition;
use serde_json::{Value, json};

/// The status that a controller wants.
pub struct StatusUpdate {
    /// A merge patch, so the fields that it omits stay.
    pub(super) fields: Value,
    pub(super) conditions: ConditionChanges,
    pub(super) generation: Option<i64>,
    /// The field manager of the write; see [`status_manager`].
    pub(super) manager: String,
    /// Whether to write `status.observedGeneration`. False if it is another controller's.
    pub writes_generation: bool,
}

impl StatusUpdate {
    /// Creates an update. `generation` is that of the object which the status was computed from.
    pub(super) fn new(fields: Value, conditions: Vec<Condition>, generation: Option<i64>, manager: &str) -> Self {
        StatusUpdate {
            fields,
            conditions: ConditionChanges::new(conditions, generation),
            generation,
            manager: status_manager(manager),
            writes_generation: true,
        }
    }

    /// Also gives this condition the update's generation, or adds it. If the server has one of its type that says
    /// something else, that is newer, and stays.
    pub fn renew(&mut self, condition: Condition) {
        self.conditions.refresh(condition, self.generation);
    }

    /// Equal for equal updates.
    pub fn fingerprint(&self) -> u64 {
        hash(&json!([self.generation, self.writes_generation])).rotate_left(2)
            ^ hash(&self.fields).rotate_left(1)
            ^ self.conditions.fingerprint()
    }

    /// True if this update has to write the `status.observedGeneration` of `object`.
    pub(super) fn changes_generation(&self, object: &Value) -> bool {
        // Another controller may have seen a newer generation. One beyond the object's comes from a restored backup.
        let valid = self.generation..=metadata(object).generation();
        let observed = object["status"]["observedGeneration"].as_i64();
        self.writes_generation && self.generation.is_some() && !valid.contains(&observed)
    }
}

/// The field manager of the status writes of the controller `manager`.
pub fn status_manager(manager: &str) -> String {
    format!("{manager}-status")
}
