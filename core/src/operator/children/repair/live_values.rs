//! [`with_live_values`]: keeps an update from touching a value that only admission or a default makes differ from ours.
//!
//! We state the image `db:1`, and a webhook has stored `mirror/db:1` when the Job was created. Our next apply would
//! change that immutable field, although we have not changed it. So the body gets `mirror/db:1`.

use super::compare::includes;
use super::draft::NOT_CONTENTS;
use super::place::{Merge, Place};
use crate::operator::fieldset::{FieldOwners, FieldSet, pair};
use crate::operator::json::{is_leaf, items, managed_fields, members, text, union};
use alloc::vec::Vec;
use serde_json::Value;

/// Returns `body` with the live value wherever ours differs from that without being a change.
///
/// `new` is what the server makes of a new object, or null. `is_unchanged_immutable` says whether a path lies in an
/// immutable field that we have not changed.
pub(super) fn with_live_values(
    body: &Value,
    live: &Value,
    new: &Value,
    manager: &str,
    is_unchanged_immutable: &dyn Fn(&[&str]) -> bool,
) -> Value {
    let owners = FieldOwners::of_apply(live, manager);
    let all = union(managed_fields(live));
    // An object whose fields nobody owns has an empty set, which does not make it atomic.
    let all = if is_leaf(&all) { FieldSet::NONE } else { FieldSet(&all) };
    Walk { path: Vec::new(), is_unchanged_immutable }.value(body, Place { at: owners.cursor(live), all }, new)
}

struct Walk<'a> {
    /// The names of the fields and items that lead to the current value.
    path: Vec<&'a str>,
    is_unchanged_immutable: &'a dyn Fn(&[&str]) -> bool,
}

impl<'a> Walk<'a> {
    fn value(&mut self, stated: &'a Value, place: Place<'_>, new: &Value) -> Value {
        match place.merge_of(stated) {
            Merge::Fields => members(stated)
                .map(|(name, value)| (name.clone(), self.below(name, value, place.field(name), &new[name])))
                .collect(),
            Merge::Items(key_names) => {
                let places = place.items();
                let in_live = pair(items(stated), items(place.at.live), &key_names);
                let in_new = pair(items(stated), items(new), &key_names);
                let item = |(index, item): (usize, &'a Value)| {
                    let Some(position) = in_live[index] else { return item.clone() };
                    let new = in_new[index].map_or(&Value::Null, |position| &new[position]);
                    self.below(text(&item["name"]), item, places[position].1, new)
                };
                items(stated).iter().enumerate().map(item).collect()
            }
            Merge::Replace if self.keeps_live_value(stated, place, new) => place.at.live.clone(),
            Merge::Replace => stated.clone(),
        }
    }

    fn below(&mut self, name: &'a str, stated: &'a Value, place: Place<'_>, new: &Value) -> Value {
        if self.path.is_empty() && NOT_CONTENTS.contains(&name) {
            return stated.clone();
        }
        self.path.push(name);
        let value = self.value(stated, place, new);
        self.path.pop();
        value
    }

    fn keeps_live_value(&self, stated: &Value, place: Place<'_>, new: &Value) -> bool {
        let live = place.at.live;
        if live.is_null() {
            return false;
        }
        // The server normalises, defaults or mutates our value to the live one.
        if new == live {
            return true;
        }
        // Admission would now store something else, but may have stored the live value earlier. Without one of these
        // signs, another client has put it in place of ours.
        let is_still_ours = place.at.ours.owns_any();
        let is_mutated_now = !new.is_null() && !includes(new, stated);
        let only_adds_to_ours = includes(live, stated);
        (is_still_ours || is_mutated_now || only_adds_to_ours) && (self.is_unchanged_immutable)(&self.path)
    }
}
