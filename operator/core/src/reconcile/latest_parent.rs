//! [`LatestParent`]: the parent's rollout fields as one reconcile has changed them, which the cache may not show yet.

use informer_core::object::Condition;
use serde_json::Value;

/// What the rollout's next decision reads in place of the cache.
#[derive(Default)]
pub(super) struct LatestParent {
    fields: Option<Value>,
    pending_state: Option<Condition>,
}

impl LatestParent {
    /// Takes the `ROLLOUT_FIELDS` from the response to a write.
    pub(super) fn written(&mut self, fields: Value) {
        self.fields = Some(fields);
    }

    /// Leaves `state` to the next write of the status. `fields` have it already, so later decisions take it for stored.
    pub(super) fn write_later(&mut self, fields: Value, state: Condition) {
        self.fields = Some(fields);
        self.pending_state = Some(state);
    }

    /// The parent's `ROLLOUT_FIELDS`, or `None` if this reconcile has not changed them.
    pub(super) fn fields(&self) -> Option<&Value> {
        self.fields.as_ref()
    }

    /// The rollout's condition, if it is to be written with the status.
    pub(super) fn pending_state(&self) -> Option<&Condition> {
        self.pending_state.as_ref()
    }
}
