//! [`StatusUpdate`]: the merge patch that sets one controller's conditions and status fields.
//!
//! An apply would have to know whether the CRD's list of conditions is a map or atomic. A merge patch of the server's own
//! list, guarded by its version, is right for both, and takes ownership of only the fields that it changes.

use super::json::{field, hash, is_leaf, items, managed_fields, members, normalize, remove, text, to_json, union};
use crate::object::Condition;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Serialize;
use serde_json::{Map, Value, json};

/// The status that a controller wants.
pub struct StatusUpdate {
    /// Null if only conditions are written.
    fields: Value,
    conditions: Vec<Value>,
    generation: Option<i64>,
    /// Differs from the controller's own, so that fields which it patches by other means are not removed.
    pub manager: String,
    /// False if `status.observedGeneration` is another controller's.
    pub writes_generation: bool,
}

/// What to do, judging by the cached object.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusStep {
    /// Nothing.
    Done,
    /// Read the object and call [`StatusUpdate::patch`]. A cached type may omit parts of other writers' conditions.
    Read,
    /// Send this merge patch.
    Patch(Value),
}

impl StatusUpdate {
    /// `generation` is that of the object which the status was computed from.
    pub fn new(
        fields: &impl Serialize,
        conditions: Vec<Condition>,
        generation: Option<i64>,
        manager: &str,
    ) -> Result<Self, String> {
        let mut fields = to_json(fields)?;
        if !fields.is_object() && !fields.is_null() {
            return Err("the fields must be a struct, a JSON object or ()".into());
        }
        if remove(&mut fields, "conditions").is_some_and(|list| !items(&list).is_empty()) {
            return Err("the fields contain conditions; pass this controller's conditions as the last argument".into());
        }
        remove(&mut fields, "observedGeneration");
        let mut wanted = Vec::<Value>::new();
        for condition in conditions {
            wanted.retain(|earlier| earlier["type"] != condition.type_);
            wanted.push(json!(Condition { last_transition_time: None, ..condition.observed_generation(generation) }));
        }
        Ok(StatusUpdate {
            fields,
            conditions: wanted,
            generation,
            manager: format!("{manager}-status"),
            writes_generation: true,
        })
    }

    /// Equal for equal updates.
    pub fn fingerprint(&self) -> u64 {
        let parts = self.conditions.iter().chain([&self.fields]);
        parts.fold(hash(&self.generation.into()), |all, part| all.rotate_left(1) ^ hash(part))
    }

    /// Decides from an object that is not older than this controller's last write.
    pub fn step(&self, mut cached: Value, now: &str) -> StatusStep {
        let (entries, status) = (managed_fields(&cached), &cached["status"]);
        let is_unwritten = !entries.is_empty() && entries.iter().all(|entry| entry["fieldsV1"]["f:status"].is_null());
        if is_unwritten && items(&status["conditions"]).is_empty() {
            remove(&mut cached, "status"); // only the defaults of its type
            return self.patch(&cached, now).map_or(StatusStep::Done, StatusStep::Patch);
        }
        // Without `managedFields`, any other field could be one that this controller no longer wants.
        let may_remove = entries.is_empty()
            && self.fields.is_object()
            && !self.field_changes(status, &json!({}), &Value::Null).is_empty();
        if may_remove || self.patch(&cached, now).is_some() { StatusStep::Read } else { StatusStep::Done }
    }

    /// Returns the patch for the object as the server has it, unless nothing would change.
    pub fn patch(&self, live: &Value, now: &str) -> Option<Value> {
        let (metadata, status, mut changes) = (&live["metadata"], &live["status"], Map::new());
        if self.fields.is_object() {
            let (ours, others): (Vec<_>, Vec<_>) =
                managed_fields(live).iter().partition(|entry| entry["manager"] == self.manager);
            let ours = Some(union(ours)["f:status"].take()).filter(|set| !is_leaf(set)).unwrap_or_default();
            changes = self.field_changes(status, &ours, &union(others)["f:status"]);
            // Another controller may have seen a newer generation. One beyond the object's comes from a restored backup.
            let valid = self.generation..=metadata["generation"].as_i64();
            if self.writes_generation
                && self.generation.is_some()
                && !valid.contains(&status["observedGeneration"].as_i64())
            {
                changes.insert("observedGeneration".into(), self.generation.into());
            }
        }
        let mut conditions = items(&status["conditions"]).to_vec();
        if self.conditions.iter().filter(|wanted| set_condition(&mut conditions, wanted, now)).count() > 0 {
            changes.insert("conditions".into(), conditions.into());
        }
        (!changes.is_empty())
            .then(|| json!({"metadata": {"resourceVersion": metadata["resourceVersion"]}, "status": changes}))
    }

    fn field_changes(&self, status: &Value, ours: &Value, others: &Value) -> Map<String, Value> {
        let mut changes = changes(&self.fields, status, ours, others);
        changes.retain(|name, _| name != "conditions" && name != "observedGeneration");
        changes
    }
}

/// The merge patch that sets `wanted`, and removes the other fields that only we have written.
fn changes(wanted: &Value, live: &Value, ours: &Value, others: &Value) -> Map<String, Value> {
    let is_atomic = is_leaf(ours) && others.is_null();
    let below = |name: &str| {
        changes(&wanted[name], &live[name], if is_atomic { ours } else { field(ours, name) }, field(others, name))
    };
    let nested = |name: &str| Some(below(name)).filter(|changes| !changes.is_empty()).map(Value::Object);
    let mut patch = Map::new();
    for (name, value) in members(wanted) {
        let change = if value.is_object() && live[name].is_object() {
            nested(name)
        } else {
            let [mut value, mut stored] = [value.clone(), live[name].clone()];
            [&mut value, &mut stored].into_iter().for_each(normalize);
            // A cached type may hide the field.
            let is_removal = value.is_null() && !field(ours, name).is_null();
            (value != stored || is_removal).then_some(value)
        };
        patch.extend(change.map(|change| (name.clone(), change)));
    }
    let in_atomic = members(live).filter(|(_, value)| is_atomic && !value.is_null()).map(|(name, _)| name.as_str());
    let written = members(ours).filter_map(|(name, _)| name.strip_prefix("f:")).chain(in_atomic);
    for name in written.filter(|name| wanted.get(name).is_none()) {
        let change = if field(others, name).is_null() { Some(Value::Null) } else { nested(name) };
        patch.extend(change.map(|change| (name.into(), change)));
    }
    patch
}

/// Returns true if the list changed.
fn set_condition(conditions: &mut Vec<Value>, wanted: &Value, now: &str) -> bool {
    let index = conditions.iter().position(|condition| condition["type"] == wanted["type"]).unwrap_or_else(|| {
        conditions.push(json!({}));
        conditions.len() - 1
    });
    let stored = &mut conditions[index];
    if members(wanted).all(|(name, value)| stored[name] == *value || (*value == "" && stored[name].is_null())) {
        return false;
    }
    if stored["status"] != wanted["status"] || text(&stored["lastTransitionTime"]).is_empty() {
        stored["lastTransitionTime"] = now.into();
    }
    members(wanted).for_each(|(name, value)| stored[name] = value.clone());
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn object(status: Value, ours: Value, others: Value) -> Value {
        let entries = [("c-status", ours), ("other", others)]
            .map(|(name, set)| json!({"manager": name, "fieldsV1": {"f:status": set}}));
        json!({"metadata": {"generation": 3, "resourceVersion": "7", "managedFields": entries}, "status": status})
    }

    fn update(fields: Value, conditions: Vec<Condition>) -> StatusUpdate {
        StatusUpdate::new(&fields, conditions, Some(2), "c").unwrap()
    }

    #[test]
    fn status_removes_only_the_fields_that_this_controller_wrote() {
        let status = json!({"observedGeneration": 3, "old": 1, "theirs": 1, "n": 1, "shared": {"a": 1, "b": 1}, "atomic": {"a": 1, "b": 1}});
        let ours = json!({"f:old": {}, "f:shared": {".": {}, "f:a": {}}, "f:atomic": {}, "f:conditions": {}});
        let live = object(status, ours, json!({"f:theirs": {}, "f:shared": {"f:b": {}}}));
        let patch = update(json!({"n": 1.0, "atomic": {"a": 1}, "absent": null}), vec![]).patch(&live, "now").unwrap();
        let status = json!({"old": null, "shared": {"a": null}, "atomic": {"b": null}});
        assert_eq!(patch, json!({"metadata": {"resourceVersion": "7"}, "status": status}));
        assert_eq!(update(Value::Null, vec![]).patch(&live, "now"), None);
    }

    #[test]
    fn status_observed_generation_only_rises_unless_it_is_impossible() {
        for (stored, is_written) in [(None, true), (Some(1), true), (Some(2), false), (Some(3), false), (Some(4), true)]
        {
            let live = object(json!({"observedGeneration": stored}), Value::Null, Value::Null);
            let written = update(json!({}), vec![]).patch(&live, "now").map(|patch| patch["status"].clone());
            assert_eq!(written, is_written.then(|| json!({"observedGeneration": 2})));
        }
    }

    #[test]
    fn status_observed_generation_can_be_left_to_another_controller() {
        let update = StatusUpdate { writes_generation: false, ..update(json!({"n": 1}), vec![]) };
        let live = object(json!({"observedGeneration": 1}), Value::Null, Value::Null);
        assert_eq!(update.patch(&live, "now").unwrap()["status"], json!({"n": 1}));
    }

    #[test]
    fn status_transition_time_changes_only_with_the_conditions_status() {
        let stored = json!({"type": "Ready", "status": "True", "reason": "A", "observedGeneration": 2, "lastTransitionTime": "then"});
        let live = object(json!({"conditions": [{"type": "Other", "extra": 1}, stored]}), json!({}), Value::Null);
        let set = |status, reason| update(Value::Null, vec![Condition::new("Ready", status, reason, "")]);
        assert_eq!(set(true, "A").step(live.clone(), "now"), StatusStep::Done);
        for (status, time) in [(true, "then"), (false, "now")] {
            assert_eq!(set(status, "B").step(live.clone(), "now"), StatusStep::Read);
            let list = &set(status, "B").patch(&live, "now").unwrap()["status"]["conditions"];
            assert_eq!((&list[0], text(&list[1]["lastTransitionTime"])), (&live["status"]["conditions"][0], time));
        }
    }

    #[test]
    fn status_is_read_first_unless_the_cache_proves_enough() {
        let update = update(json!({"n": 0}), vec![]);
        let StatusStep::Patch(first) = update.step(object(json!({"n": 0}), Value::Null, Value::Null), "now") else {
            panic!()
        };
        assert_eq!(first["status"], json!({"n": 0, "observedGeneration": 2}));
        let mut unmanaged = json!({"metadata": {"generation": 2}, "status": first["status"]});
        assert_eq!(update.step(unmanaged.clone(), "now"), StatusStep::Done);
        unmanaged["status"]["whose"] = json!(1);
        assert_eq!(update.step(unmanaged, "now"), StatusStep::Read);
        for fields in [json!(1), json!({"conditions": [{}]})] {
            assert!(StatusUpdate::new(&fields, vec![], None, "c").is_err());
        }
    }
}
