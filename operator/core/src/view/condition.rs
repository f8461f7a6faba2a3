//! [`ConditionView`], and the lists in which conditions are found.

use super::{Items, Read, Timestamp, metadata};
use serde_json::Value;

/// The `status.conditions` of `object`.
pub(crate) fn conditions(object: &Value) -> Conditions<'_> {
    Conditions(&object["status"]["conditions"])
}

/// The first condition of this type in the status of `object`. If there is none, all of the view's members are absent.
pub(crate) fn condition<'a>(object: &'a Value, type_: &str) -> ConditionView<'a> {
    conditions(object).find(type_).unwrap_or(ConditionView::ABSENT)
}

view! {
    /// A list of conditions.
    Conditions {}
}

impl<'a> Conditions<'a> {
    pub(crate) fn iter(self) -> Items<'a, ConditionView<'a>> {
        Read::read(self.0)
    }

    pub(crate) fn find(self, type_: &str) -> Option<ConditionView<'a>> {
        self.iter().find(|condition| condition.has_type(type_))
    }
}

view! {
    /// One condition.
    ConditionView {
        type_: &'a str = "type";
        status: &'a str = "status";
        reason: &'a str = "reason";
        message: &'a str = "message";
        observed_generation: Option<i64> = "observedGeneration";
        last_transition: Timestamp<'a> = "lastTransitionTime";
    }
}

impl ConditionView<'_> {
    pub(crate) const ABSENT: Self = ConditionView(&Value::Null);

    pub(crate) fn exists(self) -> bool {
        !self.0.is_null()
    }

    /// False for a condition without a type, even if `type_` is empty.
    pub(crate) fn has_type(self, type_: &str) -> bool {
        self.0["type"] == type_
    }

    pub(crate) fn is_true(self) -> bool {
        self.status() == "True"
    }

    /// Not the opposite of [`is_true`](Self::is_true): a condition can be unknown or absent.
    pub(crate) fn is_false(self) -> bool {
        self.status() == "False"
    }

    /// True if it names the generation of `object`, or if neither has one.
    pub(crate) fn observes(self, object: &Value) -> bool {
        self.0["observedGeneration"] == metadata(object).0["generation"]
    }
}
