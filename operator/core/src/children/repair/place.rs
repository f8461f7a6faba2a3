//! [`Place`]: a value in the live object, with what `managedFields` show about how an apply merges it.

use crate::fieldset::{FieldCursor, FieldSet};
use crate::json::items;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// One path in the live object and in its field sets.
#[derive(Clone, Copy)]
pub(super) struct Place<'a> {
    pub(super) at: FieldCursor<'a>,
    /// The union of all entries. It stands in for the schema: it shows atomic values, and the keys of lists.
    pub(super) all: FieldSet<'a>,
}

/// How an apply combines a stated value with the live one.
pub(super) enum Merge {
    Fields,
    /// Item by item. These fields identify an item.
    Items(Vec<String>),
    Replace,
}

impl<'a> Place<'a> {
    pub(super) const NONE: Place<'static> = Place {
        at: FieldCursor { live: &Value::Null, ours: FieldSet::NONE, others: FieldSet::NONE },
        all: FieldSet::NONE,
    };

    pub(super) fn field(self, name: &str) -> Self {
        Place { at: self.at.field(name), all: self.all.field(name) }
    }

    /// The live items, each with its path element, which is empty if nobody owns the item.
    pub(super) fn items(self) -> Vec<(&'a str, Self)> {
        let live = items(self.at.live);
        let elements = self.all.list_keys().elements_of(live).into_iter().map(Option::unwrap_or_default);
        let place = |element, item| Place { at: self.at.item(element, item), all: self.all.child(element) };
        elements.zip(live).map(|(element, item)| (element, place(element, item))).collect()
    }

    pub(super) fn merge_of(self, stated: &Value) -> Merge {
        if stated.is_object() && self.at.live.is_object() && !self.all.is_leaf() {
            return Merge::Fields;
        }
        let (Some(stated), Some(live)) = (stated.as_array(), self.at.live.as_array()) else { return Merge::Replace };
        let keys = self.all.list_keys();
        if !keys.elements.is_empty() {
            return Merge::Items(keys.names);
        }
        // If nobody owns the list, its keys are unknown. Most lists have `name`.
        let have_names = stated.iter().chain(live).all(|item| item["name"].is_string());
        if !self.all.owns_any() && have_names { Merge::Items(["name".into()].into()) } else { Merge::Replace }
    }
}
