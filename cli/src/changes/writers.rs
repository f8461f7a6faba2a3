//! Finds the owners of a changed field in `metadata.managedFields`.
//!
//! A write that changes a value takes its ownership, so the owner is usually the writer. `entries` has the exceptions.

use super::compare::{Change, Edit, Step};
use super::entries::entries_of;
use super::field_set::FieldSet;
use serde_json::Value;

/// What each manager owns in one object.
pub(super) struct Ownership<'a>(Vec<(&'a str, FieldSet<'a>)>);

/// What each manager owns at and below one path.
struct Below<'s, 'a>(Vec<(&'a str, &'s FieldSet<'a>)>);

impl<'a> Ownership<'a> {
    pub(super) fn of(object: &'a Value) -> Self {
        let entry = |it: &'a Value| Some((it["manager"].as_str()?, FieldSet::new(&it["fieldsV1"])?));
        Ownership(entries_of(object).iter().filter_map(entry).collect())
    }

    pub(super) fn managers(&self) -> Vec<&'a str> {
        self.root().managers()
    }

    /// The owners of the changed field, or of the atomic list or map that contains it. `previous` is from before the change.
    pub(super) fn owners(&self, change: &Change<'_>, previous: &Self) -> Vec<&'a str> {
        let mut current = self.root();
        let mut previous = previous.root();
        for step in &change.path.0 {
            current = current.descend(step);
            previous = previous.descend(step);
            // The creator of a map that has lost its fields looks like the owner of an atomic one, but did not before.
            // A manager that has applied an empty `spec` always looks so.
            if current.is_leaf() && previous.is_leaf() && !matches!(step, Step::Field("spec")) {
                return current.managers();
            }
        }
        match change.edit {
            Edit::Added(_) | Edit::Replaced { .. } => current.managers(),
            Edit::Removed(_) | Edit::Reordered => Vec::new(),
        }
    }

    fn root(&self) -> Below<'_, 'a> {
        Below(self.0.iter().map(|(manager, fields)| (*manager, fields)).collect())
    }
}

impl<'a> Below<'_, 'a> {
    fn managers(&self) -> Vec<&'a str> {
        let mut names: Vec<_> = self.0.iter().map(|(manager, _)| *manager).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    fn is_leaf(&self) -> bool {
        self.0.iter().all(|(_, fields)| fields.is_empty())
    }

    fn descend(&self, step: &Step<'_>) -> Self {
        Below(self.0.iter().filter_map(|&(manager, fields)| Some((manager, fields.below(step)?))).collect())
    }
}
