//! [`with_live_values`]: keeps an update from touching a value that only admission or a default makes differ from ours.
//!
//! We state the image `db:1`, and a webhook has stored `mirror/db:1` when the Job was created. Our next apply would
//! change that immutable field, although we have not changed it. So the body gets `mirror/db:1`.
//!
//! Three objects are walked side by side: what we have *stated*, the *live* object, and the object *as new*, which is
//! what a dry run of its creation returns today. For each value that an apply replaces whole, the first row decides:
//!
//! | The live value | The body gets |
//! |---|---|
//! | is missing | ours |
//! | equals the value as new, so the server makes it of ours | the live one |
//! | is outside the immutable fields that we have left unchanged | ours |
//! | is still owned by us, or only adds to ours; or admission changes our value today | the live one |
//! | is any other, so another client has put it in place of ours | ours |

use super::compare::includes;
use super::draft::NOT_CONTENTS;
use super::place::{Merge, Place};
use crate::fieldset::{FieldOwners, FieldSet, pair};
use crate::json::{is_leaf, items, managed_fields, members, text, union};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Map, Value};

/// Returns `body` with the live value wherever ours differs from that without being a change.
///
/// `as_new` is null if no dry run has shown it. `is_unchanged_immutable` says whether a path lies in an immutable field
/// that we have not changed.
pub(super) fn with_live_values(
    body: &Value,
    live: &Value,
    as_new: &Value,
    manager: &str,
    is_unchanged_immutable: &dyn Fn(&[&str]) -> bool,
) -> Value {
    let owners = FieldOwners::of_apply(live, manager);
    let all = union(managed_fields(live));
    // An object whose fields nobody owns has an empty set, which does not make it atomic.
    let all = if is_leaf(&all) { FieldSet::NONE } else { FieldSet(&all) };
    let root = Place { at: owners.cursor(live), all };
    Rewriter { path: Vec::new(), is_unchanged_immutable }.value(body, root, as_new)
}

/// Copies a stated value. Each method takes that value, its place in the live object, and the value as new.
struct Rewriter<'a> {
    /// The names of the fields and items that lead to the current value.
    path: Vec<&'a str>,
    is_unchanged_immutable: &'a dyn Fn(&[&str]) -> bool,
}

impl<'a> Rewriter<'a> {
    fn value(&mut self, stated: &'a Value, place: Place<'_>, as_new: &Value) -> Value {
        match place.merge_of(stated) {
            Merge::Fields => self.fields(stated, place, as_new),
            Merge::Items(key_names) => self.items(items(stated), place, items(as_new), &key_names),
            Merge::Replace if self.keeps_live_value(stated, place, as_new) => place.at.live.clone(),
            Merge::Replace => stated.clone(),
        }
    }

    fn fields(&mut self, stated: &'a Value, place: Place<'_>, as_new: &Value) -> Value {
        let mut fields = Map::new();
        for (name, value) in members(stated) {
            fields.insert(name.clone(), self.below(name, value, place.field(name), &as_new[name]));
        }
        fields.into()
    }

    /// Items are matched by the fields `key_names`, and not by position: a webhook may have put a sidecar before our
    /// container `db`, which is then item 0 as stated and item 1 in the other two lists.
    fn items(&mut self, stated: &'a [Value], place: Place<'_>, as_new: &[Value], key_names: &[String]) -> Value {
        let live_items = place.items();
        let live_positions = pair(stated, items(place.at.live), key_names);
        let new_positions = pair(stated, as_new, key_names);

        let mut list = Vec::new();
        for (index, item) in stated.iter().enumerate() {
            // An item that the live list lacks has no live values to keep.
            let Some(live_position) = live_positions[index] else {
                list.push(item.clone());
                continue;
            };
            let (_, live_item) = live_items[live_position];
            let item_as_new = new_positions[index].map_or(&Value::Null, |position| &as_new[position]);
            list.push(self.below(text(&item["name"]), item, live_item, item_as_new));
        }
        list.into()
    }

    /// Copies the field or item `name` of the current value.
    fn below(&mut self, name: &'a str, stated: &'a Value, place: Place<'_>, as_new: &Value) -> Value {
        if self.path.is_empty() && NOT_CONTENTS.contains(&name) {
            return stated.clone();
        }
        self.path.push(name);
        let value = self.value(stated, place, as_new);
        self.path.pop();
        value
    }

    /// The module's table.
    fn keeps_live_value(&self, stated: &Value, place: Place<'_>, as_new: &Value) -> bool {
        let live = place.at.live;
        if live.is_null() {
            return false;
        }
        // The server normalises, defaults or mutates our value to the live one.
        if as_new == live {
            return true;
        }
        if !(self.is_unchanged_immutable)(&self.path) {
            return false;
        }

        // Admission stores something else today, but each of these suggests that it has stored the live value earlier.
        let is_still_ours = place.at.ours.owns_any();
        let only_adds_to_ours = includes(live, stated);
        let is_mutated_today = !as_new.is_null() && !includes(as_new, stated);
        is_still_ours || only_adds_to_ours || is_mutated_today
    }
}
