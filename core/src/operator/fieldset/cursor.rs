//! [`FieldCursor`]: walks an object together with the field sets that say who owns each part of it.

use super::FieldSet;
use crate::operator::view::{FieldsEntry, metadata};
use serde_json::Value;

/// The entries of an object's `managedFields`, merged into two field sets.
pub(crate) struct FieldOwners {
    pub(crate) ours: Value,
    pub(crate) others: Value,
}

impl FieldOwners {
    /// Ours is the entry of the server-side applies of `manager`. All other entries count as others', including those
    /// of the status and of the same manager's updates.
    pub(crate) fn of_apply(live: &Value, manager: &str) -> Self {
        let is_ours = |entry: FieldsEntry<'_>| entry.is_apply_of(manager);
        FieldOwners {
            ours: metadata(live).fields_owned_by(is_ours),
            others: metadata(live).fields_owned_by(|entry| !is_ours(entry)),
        }
    }

    /// A cursor at the root of the sets, which describe `live`.
    pub(crate) fn cursor<'a>(&'a self, live: &'a Value) -> FieldCursor<'a> {
        FieldCursor { live, ours: FieldSet(&self.ours), others: FieldSet(&self.others) }
    }
}

/// One path in an object, in our field set and in that of the other managers.
#[derive(Clone, Copy)]
pub(crate) struct FieldCursor<'a> {
    /// Null if the object lacks the path.
    pub(crate) live: &'a Value,
    pub(crate) ours: FieldSet<'a>,
    pub(crate) others: FieldSet<'a>,
}

impl<'a> FieldCursor<'a> {
    /// A path that neither the object nor a set has.
    pub(crate) const NONE: FieldCursor<'static> =
        FieldCursor { live: &Value::Null, ours: FieldSet::NONE, others: FieldSet::NONE };

    /// Moves to the field `name`.
    pub(crate) fn field(self, name: &str) -> Self {
        FieldCursor { live: &self.live[name], ours: self.ours.field(name), others: self.others.field(name) }
    }

    /// Moves to the list item `live`, which has the path element `element`.
    pub(crate) fn item(self, element: &str, live: &'a Value) -> Self {
        FieldCursor { live, ours: self.ours.child(element), others: self.others.child(element) }
    }
}
