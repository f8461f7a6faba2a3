//! [`Rehearsal`]: folds the dependent writes to one child into a single patch, because dry runs do not see each other.

use super::parent::Parent;
use super::repair::{applied, editable};
use super::step::guarded;
use crate::operator::json::{difference, items, merge, text};
use serde_json::Value;

/// A stored object, and what the writes so far would have made of it.
pub(super) struct Rehearsal {
    stored: Value,
    current: Value,
}

impl Rehearsal {
    /// Starts from `stored`, the object as the server has it.
    pub(super) fn new(stored: Value) -> Self {
        Rehearsal { current: stored.clone(), stored }
    }

    /// The object on the server.
    pub(super) fn stored(&self) -> &Value {
        &self.stored
    }

    /// The object after the patches, on which the next step is decided.
    pub(super) fn current(&self) -> &Value {
        &self.current
    }

    /// Applies a merge patch to the current object.
    pub(super) fn merge(&mut self, patch: &Value) {
        merge(&mut self.current, patch);
    }

    /// Applies a JSON patch, all of whose operations are `replace`.
    pub(super) fn replace(&mut self, patch: &Value) {
        for operation in items(patch) {
            if let Some(value) = self.current.pointer_mut(text(&operation["path"])) {
                value.clone_from(&operation["value"]);
            }
        }
    }

    /// The merge patch of the stored object that has the effect of all patches, followed by an apply of `body` if there is one.
    pub(super) fn as_patch(&self, parent: &Parent, body: Option<&Value>) -> Value {
        let wanted = match body {
            Some(body) => applied(body, &self.current, &parent.manager),
            None => editable(&self.current),
        };
        guarded(difference(&editable(&self.stored), &wanted).into(), &self.stored)
    }
}
