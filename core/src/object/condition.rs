//! [`Condition`]: one entry of `status.conditions`, and the rule for updating such a list.

use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// One entry of `status.conditions`, in the standard form (`metav1.Condition`).
///
/// With the feature `schemars` or `kube` it implements `JsonSchema`, for a derived CustomResourceDefinition.
///
/// ```
/// # mod informer_tokio { pub use informer_core::object::Condition; }
/// use informer_tokio::Condition;
///
/// // Pass it to `cx.report_condition`, which adds the time and the generation.
/// let backed_up = Condition::new("BackedUp", false, "BucketMissing", "the bucket backups does not exist");
/// assert!(!backed_up.is_true());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Condition {
    /// What the condition describes, such as `Ready`. A list has one entry of each type.
    #[serde(rename = "type")]
    pub type_: String,
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The cause, as one CamelCase word.
    pub reason: String,
    /// The cause, for people.
    pub message: String,
    /// The `metadata.generation` that the condition is based on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When `status` last changed, in RFC 3339 format. `set_condition` maintains it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_transition_time: Option<String>,
    /// Made by [`absent`](Self::absent).
    #[serde(skip)]
    pub(crate) is_absent: bool,
}

impl Condition {
    /// A condition whose `status` is `true`, `false`, or `None` for `Unknown`.
    pub fn new(type_: &str, status: impl Into<Option<bool>>, reason: &str, message: impl Into<String>) -> Self {
        let status = match status.into() {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let type_ = type_.into();
        let status = status.into();
        let reason = reason.into();
        let message = message.into();
        Condition { type_, status, reason, message, ..Condition::default() }
    }

    /// Requests the removal of the condition of this type. `report_condition`, `set_condition` and [`set_in`](Self::set_in)
    /// remove the entry.
    ///
    /// ```
    /// # mod informer_tokio { pub use informer_core::object::Condition; }
    /// use informer_tokio::Condition;
    ///
    /// let mut conditions = vec![Condition::new("Degraded", true, "DiskFull", "")];
    /// assert!(Condition::absent("Degraded").set_in(&mut conditions, "2026-01-01T00:00:00Z"));
    /// assert!(conditions.is_empty());
    /// ```
    #[doc(alias = "RemoveStatusCondition", alias = "remove_condition")]
    pub fn absent(type_: &str) -> Self {
        Condition { type_: type_.into(), is_absent: true, ..Condition::default() }
    }

    /// Sets the `metadata.generation` that the condition is based on.
    #[must_use]
    pub fn observed_generation(mut self, generation: impl Into<Option<i64>>) -> Self {
        self.observed_generation = generation.into();
        self
    }

    /// True if `status` is `True`.
    pub fn is_true(&self) -> bool {
        self.status == "True"
    }

    /// Adds this condition to a list, or replaces the entry of its type. Returns true if the list changed.
    ///
    /// `lastTransitionTime` becomes `now` (RFC 3339) if the entry is new or its status changes. The runtimes'
    /// `set_condition` calls this with the system time. An [`absent`](Self::absent) condition removes the entry.
    pub fn set_in<C: StatusCondition>(mut self, conditions: &mut Vec<C>, now: &str) -> bool {
        if self.is_absent {
            let before = conditions.len();
            conditions.retain(|old| old.to_condition().type_ != self.type_);
            return conditions.len() < before;
        }
        self.last_transition_time = Some(now.into());
        let existing = conditions.iter().map(C::to_condition).enumerate().find(|(_, old)| old.type_ == self.type_);
        let Some((index, old)) = existing else {
            conditions.push(C::from_condition(self));
            return true;
        };
        if old.status == self.status && old.last_transition_time.is_some() {
            self.last_transition_time.clone_from(&old.last_transition_time);
        }
        let changed = old != self;
        if changed {
            conditions[index] = C::from_condition(self);
        }
        changed
    }

    /// The OpenAPI schema of a condition.
    pub(crate) fn schema() -> serde_json::Value {
        serde_json::json!({
            "description": "One aspect of the current state of this object.",
            "type": "object",
            "required": ["type", "status"],
            "properties": {
                "type": {"type": "string", "description": "What the condition describes, such as Ready."},
                "status": {"type": "string", "enum": ["True", "False", "Unknown"]},
                "reason": {"type": "string", "description": "The cause, as one CamelCase word."},
                "message": {"type": "string", "description": "The cause, for people."},
                "observedGeneration": {"type": "integer", "format": "int64", "minimum": 0},
                "lastTransitionTime": {"type": "string", "format": "date-time"},
            },
        })
    }
}

/// Written out, because a derived schema would give every field a default and require none.
#[cfg(feature = "schemars")]
impl schemars::JsonSchema for Condition {
    fn schema_name() -> alloc::borrow::Cow<'static, str> {
        "Condition".into()
    }

    fn schema_id() -> alloc::borrow::Cow<'static, str> {
        "informer_core::object::Condition".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        Condition::schema().try_into().unwrap_or_default()
    }
}

/// An element type of `status.conditions`: [`Condition`], or `k8s-openapi`'s `Condition`.
pub trait StatusCondition {
    /// Converts to a [`Condition`].
    fn to_condition(&self) -> Condition;
    /// Converts from a [`Condition`] that has a valid `last_transition_time`.
    fn from_condition(condition: Condition) -> Self;
}

impl StatusCondition for Condition {
    fn to_condition(&self) -> Condition {
        self.clone()
    }

    fn from_condition(condition: Condition) -> Self {
        condition
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<C: StatusCondition>() {
        let time = |second: u8| alloc::format!("2026-01-01T00:00:0{second}Z");
        let ready = |status, reason| Condition::new("Ready", status, reason, "");
        let mut list = Vec::<C>::new();
        for (now, condition, changed, since) in [
            (1, ready(false, "A"), true, 1),
            (2, ready(false, "A"), false, 1),
            (3, ready(false, "B"), true, 1),
            (4, ready(false, "B").observed_generation(2), true, 1),
            (5, Condition::new("Other", None, "A", ""), true, 1),
            (6, ready(true, "B"), true, 6),
        ] {
            assert_eq!(condition.set_in(&mut list, &time(now)), changed, "{now}");
            assert_eq!(list[0].to_condition().last_transition_time, Some(time(since)));
        }
        assert_eq!(list.iter().map(|entry| entry.to_condition().status).collect::<Vec<_>>(), ["True", "Unknown"]);
        assert!(Condition::absent("Ready").set_in(&mut list, &time(7)));
        assert!(!Condition::absent("Ready").set_in(&mut list, &time(8)));
        assert_eq!(list.iter().map(|entry| entry.to_condition().type_).collect::<Vec<_>>(), ["Other"]);
    }

    #[test]
    fn condition_transition_time_moves_only_with_the_status() {
        check::<Condition>();
        #[cfg(feature = "k8s-openapi")]
        check::<k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition>();
    }
}
