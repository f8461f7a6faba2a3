//! [`StatusUpdate`]: the fields, conditions and `observedGeneration` that one controller wants in a status.

use super::conditions::ConditionChanges;
use crate::object::Condition;
use crate::operator::json::{hash, items, remove, to_json};
use crate::operator::view::metadata;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Serialize;
use serde_json::{Value, json};

/// The status that a controller wants.
#[derive(Default)]
pub struct StatusUpdate {
    pub(super) fields: StatusFields,
    pub(super) conditions: ConditionChanges,
    pub(super) generation: Option<i64>,
    /// Differs from the controller's own, so that fields which it patches by other means are not removed.
    pub manager: String,
    /// Whether to write `status.observedGeneration`. False if it is another controller's.
    pub writes_generation: bool,
}

/// What an update does to the fields of a status. Each value is a JSON object.
#[derive(Default)]
pub(super) enum StatusFields {
    /// Only conditions are written, and `observedGeneration` stays too.
    #[default]
    Untouched,
    /// These are all of the controller's fields, so its other ones are removed.
    Replace(Value),
    /// A merge patch. The fields that it omits stay, so it does not matter who owns them.
    Patch(Value),
}

impl StatusFields {
    /// The stated fields, or null.
    pub(super) fn json(&self) -> &Value {
        match self {
            StatusFields::Untouched => &Value::Null,
            StatusFields::Replace(fields) | StatusFields::Patch(fields) => fields,
        }
    }

    /// The fields, if they replace the controller's earlier ones.
    pub(super) fn replacement(&self) -> Option<&Value> {
        if let StatusFields::Replace(fields) = self { Some(fields) } else { None }
    }
}

impl StatusUpdate {
    /// Creates an update. `generation` is that of the object which the status was computed from.
    pub fn new(
        fields: &impl Serialize,
        conditions: Vec<Condition>,
        generation: Option<i64>,
        manager: &str,
    ) -> Result<Self, String> {
        Ok(StatusUpdate::of(parse_fields(to_json(fields)?)?, conditions, generation, manager))
    }

    pub(super) fn of(fields: StatusFields, conditions: Vec<Condition>, generation: Option<i64>, manager: &str) -> Self {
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
            ^ hash(self.fields.json()).rotate_left(1)
            ^ self.conditions.fingerprint()
    }

    pub(super) fn states_generation(&self) -> bool {
        self.writes_generation && !matches!(self.fields, StatusFields::Untouched)
    }

    /// True if this update has to write the `status.observedGeneration` of `object`.
    pub(super) fn changes_generation(&self, object: &Value) -> bool {
        // Another controller may have seen a newer generation. One beyond the object's comes from a restored backup.
        let valid = self.generation..=metadata(object).generation();
        let observed = object["status"]["observedGeneration"].as_i64();
        self.states_generation() && self.generation.is_some() && !valid.contains(&observed)
    }
}

/// Checks the fields that were passed to `set_status`.
fn parse_fields(mut fields: Value) -> Result<StatusFields, String> {
    if fields.is_null() {
        return Ok(StatusFields::Untouched);
    }
    if !fields.is_object() {
        return Err("the fields must be a struct, a JSON object or ()".into());
    }
    if remove(&mut fields, "conditions").is_some_and(|list| !items(&list).is_empty()) {
        return Err("the fields contain conditions; pass this controller's conditions as the last argument".into());
    }
    remove(&mut fields, "observedGeneration");
    Ok(StatusFields::Replace(fields))
}

/// The field manager of the status writes of the controller `manager`.
pub fn status_manager(manager: &str) -> String {
    format!("{manager}-status")
}
