//! [`ConditionChanges`]: edits a stored list of conditions, and keeps the members that [`Condition`] does not have.

use crate::json::{hash, items, managed_fields, members, text};
use crate::view::{ConditionView, Conditions, conditions, metadata, type_of};
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::conditions::is_absent;
use informer_core::object::Condition;
use serde_json::{Value, json};

/// The conditions to set, and the types of those to remove.
#[derive(Default)]
pub(super) struct ConditionChanges {
    wanted: Vec<Value>,
    removed: Vec<Removed>,
    /// A condition that is added, or gets its generation, but never replaces one that says something else.
    refreshed: Option<Value>,
}

/// A condition to remove.
struct Removed {
    type_: String,
    /// Unless this is empty, a condition with another reason stays.
    reason: String,
}

impl Removed {
    fn matches(&self, stored: ConditionView<'_>) -> bool {
        stored.has_type(&self.type_) && (self.reason.is_empty() || stored.reason() == self.reason)
    }
}

impl ConditionChanges {
    /// Of two conditions of one type, the later one counts.
    pub(super) fn new(conditions: Vec<Condition>, generation: Option<i64>) -> Self {
        let mut changes = ConditionChanges::default();
        for mut condition in conditions {
            changes.leave(&condition.type_);
            if is_absent(&condition) {
                changes.removed.push(Removed { type_: condition.type_, reason: condition.reason });
            } else {
                condition.last_transition_time = None;
                changes.wanted.push(json!(condition.observed_generation(generation)));
            }
        }
        changes
    }

    pub(super) fn refresh(&mut self, condition: Condition, generation: Option<i64>) {
        self.refreshed = Some(json!(condition.observed_generation(generation)));
    }

    /// Neither sets nor removes the condition of this type.
    fn leave(&mut self, type_: &str) {
        self.wanted.retain(|wanted| !ConditionView(wanted).has_type(type_));
        self.removed.retain(|removed| removed.type_ != type_);
    }

    pub(super) fn fingerprint(&self) -> u64 {
        let removed = Value::from_iter(self.removed.iter().map(|removed| json!([removed.type_, removed.reason])));
        hash(&json!([self.wanted, removed]))
    }

    /// Each type with its wanted condition, which is null for one to remove.
    pub(super) fn stated(&self) -> impl Iterator<Item = (&str, &Value)> {
        let wanted = self.wanted.iter().map(|wanted| (ConditionView(wanted).type_(), wanted));
        wanted.chain(self.removed.iter().map(|removed| (removed.type_.as_str(), &Value::Null)))
    }

    /// The [stated](Self::stated) types that [`apply`](Self::apply) changes in the list `stored`.
    pub(super) fn differing(&self, stored: &Value) -> impl Iterator<Item = &str> {
        let differs = |(name, wanted): &(&str, &Value)| match Conditions(stored).find(name) {
            Some(stored) if wanted.is_null() => self.removes(stored),
            Some(stored) => !is_as_wanted(stored.0, wanted),
            None => !wanted.is_null(),
        };
        self.stated().filter(differs).map(|(name, _)| name)
    }

    fn removes(&self, stored: ConditionView<'_>) -> bool {
        self.removed.iter().any(|removed| removed.matches(stored))
    }

    /// True if the server may have a condition to remove, although the type of `cached` shows no conditions.
    pub(super) fn may_hide_removal(&self, cached: &Value) -> bool {
        let has_owner = metadata(cached).managed_fields().any(|entry| !entry.status_fields()["f:conditions"].is_null());
        let are_owners_unknown = managed_fields(cached).is_empty();
        // The server sets some conditions, such as `PodScheduled`, without an owner.
        let is_metadata_only = type_of(cached).kind() == "PartialObjectMetadata";
        let may_exist = has_owner || are_owners_unknown || is_metadata_only;
        let shows_none = conditions(cached).iter().next().is_none();
        !self.removed.is_empty() && shows_none && may_exist
    }

    /// The merge patch of the list `stored`: the new list, or null if that is empty. `None` if nothing changes.
    pub(super) fn apply(&self, stored: &Value, now: &str) -> Option<Value> {
        let mut conditions = items(stored).to_vec();
        conditions.retain(|condition| !self.removes(ConditionView(condition)));
        let refreshed = self.refreshed.iter().filter(|refreshed| !is_contradicted(refreshed, items(stored)));
        for wanted in refreshed.chain(&self.wanted) {
            set_condition(&mut conditions, wanted, now);
        }
        if conditions == items(stored) {
            return None;
        }
        Some(if conditions.is_empty() { Value::Null } else { conditions.into() })
    }
}

/// True if `stored` has a condition of the same type that says something else.
fn is_contradicted(condition: &Value, stored: &[Value]) -> bool {
    let differs = |stored: &Value| ["status", "reason", "message"].iter().any(|name| stored[name] != condition[name]);
    stored.iter().any(|stored| stored["type"] == condition["type"] && differs(stored))
}

/// Like `meta.SetStatusCondition` in apimachinery: `lastTransitionTime` changes only with the condition's status.
fn set_condition(conditions: &mut Vec<Value>, wanted: &Value, now: &str) {
    let index = conditions.iter().position(|condition| condition["type"] == wanted["type"]).unwrap_or_else(|| {
        conditions.push(json!({}));
        conditions.len() - 1
    });
    let stored = &mut conditions[index];
    if is_as_wanted(stored, wanted) {
        return;
    }
    if stored["status"] != wanted["status"] || text(&stored["lastTransitionTime"]).is_empty() {
        stored["lastTransitionTime"] = now.into();
    }
    for (name, value) in members(wanted) {
        stored[name] = value.clone();
    }
}

/// True if `stored` has each member of `wanted`. An empty string may be missing.
fn is_as_wanted(stored: &Value, wanted: &Value) -> bool {
    members(wanted).all(|(name, value)| stored[name] == *value || (*value == "" && stored[name].is_null()))
}
