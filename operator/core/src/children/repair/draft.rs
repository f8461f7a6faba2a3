//! [`Draft`]: predicts the object that an apply would produce, and lists the parts that could be removed from it.
//!
//! | A part of the live object | In the draft | Listed as |
//! |---|---|---|
//! | We state it | Our value | *Reverted*, if that replaces a value that only others own |
//! | We no longer state it, and only we own it | Removed | *Obsolete* |
//! | A list item that we no longer state, even if others own fields in it, but not the item | Removed | *Obsolete* |
//! | Any other: another client's, or a default | Kept | A [`Suspect`] |

use super::path::{Path, PathSegment, ends_at_item};
use super::place::{Merge, Place};
use crate::fieldset::{FieldOwners, FieldSet, pair};
use crate::json::{difference, items, managed_fields, members, remove, text, union};
use crate::view::metadata;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The other top-level fields are an object's *contents*, and a diagnosis changes only those. Labels and annotations
/// make no object invalid, and admission policies may depend on them.
pub(super) const NOT_CONTENTS: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

const EDITABLE_METADATA: [&str; 4] = ["labels", "annotations", "ownerReferences", "finalizers"];

/// The predicted contents after an apply.
#[derive(Default)]
pub(super) struct Draft {
    /// The merged object, which still has the obsolete fields.
    object: Value,
    pub(super) obsolete: BTreeSet<Path>,
    /// Inner parts come before those that contain them.
    pub(super) suspects: Vec<Suspect>,
    pub(super) reverted: Vec<Path>,
}

/// A field or item that we do not state, and that may be incompatible with what we do state.
#[derive(Clone)]
pub(super) struct Suspect {
    pub(super) path: Path,
    /// The length of the path to its [root](Self::root).
    root_length: usize,
    /// The apply changes something in the map or list that holds its root.
    pub(super) is_beside_change: bool,
}

impl Suspect {
    /// The outermost part around it that we do not state. If we state only `strategy.type`, the root of
    /// `strategy.rollingUpdate.maxSurge` is `strategy.rollingUpdate`.
    pub(super) fn root(&self) -> &[PathSegment] {
        &self.path[..self.root_length]
    }
}

/// Which stated values a draft has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Changes {
    All,
    /// The reverted fields keep the other client's values.
    OnlyOurs,
}

impl Draft {
    /// Predicts the apply of `body` to `live` by the field manager `manager`.
    pub(super) fn new(body: &Value, live: &Value, manager: &str, changes: Changes) -> Self {
        Draft::of_part(contents, body, live, manager, changes)
    }

    /// Predicts only the `part` of the object: its [`contents`], or all that is [`editable`].
    fn of_part(part: fn(&Value) -> Value, body: &Value, live: &Value, manager: &str, changes: Changes) -> Self {
        let owners = FieldOwners::of_apply(live, manager);
        let all = union(managed_fields(live));
        let live = part(live);
        let mut merger = Merger { draft: Draft::default(), changes, path: Path::new() };
        let object = merger.merge_fields(&part(body), Place { at: owners.cursor(&live), all: FieldSet(&all) });
        Draft { object, ..merger.draft }
    }

    /// The contents after the apply.
    pub(super) fn result(&self) -> Value {
        self.without(&self.obsolete)
    }

    /// The merged contents without the parts at these paths. An obsolete field that is not among them stays.
    pub(super) fn without(&self, paths: &BTreeSet<Path>) -> Value {
        remove_paths(self.object.clone(), paths)
    }
}

/// Merges a body into the live object, and fills the lists of a draft on the way.
struct Merger {
    draft: Draft,
    changes: Changes,
    /// Of the value that is being merged.
    path: Path,
}

impl Merger {
    fn below<R>(&mut self, segment: PathSegment, work: impl FnOnce(&mut Self) -> R) -> R {
        self.path.push(segment);
        let result = work(self);
        self.path.pop();
        result
    }

    fn merge(&mut self, stated: &Value, place: Place<'_>) -> Value {
        match place.merge_of(stated) {
            Merge::Fields => self.merge_fields(stated, place),
            Merge::Items(key_names) => self.merge_items(items(stated), place, &key_names),
            Merge::Replace => {
                let at = place.at;
                let is_reverted = stated != at.live && !at.ours.owns_any() && at.others.owns_any();
                if is_reverted {
                    self.draft.reverted.push(self.path.clone());
                }
                if is_reverted && self.changes == Changes::OnlyOurs { at.live.clone() } else { stated.clone() }
            }
        }
    }

    fn merge_fields(&mut self, stated: &Value, place: Place<'_>) -> Value {
        let live = place.at.live;
        let mut merged = live.clone();
        // The apply adds a field, or changes a scalar. A changed map or list does not count, even an atomic one.
        let mut sets_field = false;
        for (name, value) in members(stated) {
            let value = self.below(PathSegment::Field(name.clone()), |merger| merger.merge(value, place.field(name)));
            sets_field |= value != live[name] && !has_parts(&live[name]);
            merged[name] = value;
        }

        let unstated: Vec<_> = members(live).map(|(name, _)| name).filter(|name| stated.get(name).is_none()).collect();
        let omits_own_field = unstated.iter().any(|name| place.at.ours.field(name).owns_any());
        let is_beside_change = sets_field || omits_own_field;
        for name in unstated {
            self.add_unstated(PathSegment::Field(name.clone()), place.field(name), is_beside_change);
        }
        merged
    }

    fn merge_items(&mut self, stated: &[Value], place: Place<'_>, key_names: &[String]) -> Value {
        let live = place.items();
        let live_positions = pair(stated, items(place.at.live), key_names);
        let adds_item = live_positions.contains(&None);
        let mut merged = Vec::new();
        for source in merged_order(&live_positions, live.len()) {
            match source {
                ItemSource::Stated(index) => {
                    let (element, item) = live_positions[index].map_or(("", Place::NONE), |position| live[position]);
                    let segment = item_segment(merged.len(), element, item);
                    merged.push(self.below(segment, |merger| merger.merge(&stated[index], item)));
                }
                ItemSource::Unstated(position) => {
                    let (element, item) = live[position];
                    self.add_unstated(item_segment(merged.len(), element, item), item, adds_item);
                    merged.push(item.at.live.clone());
                }
            }
        }
        merged.into()
    }

    /// Lists a field or item that we do not state, in a map or list that we do. It is the root of its suspects.
    fn add_unstated(&mut self, segment: PathSegment, place: Place<'_>, is_beside_change: bool) {
        self.below(segment, |merger| merger.add_part(place, merger.path.len(), is_beside_change));
    }

    /// Lists the current value as obsolete if it is only ours. Otherwise its parts come first, and it is a suspect.
    fn add_part(&mut self, place: Place<'_>, root_length: usize, is_beside_change: bool) {
        let is_item = ends_at_item(&self.path);
        // Our item is removed even if others own fields in it.
        let is_theirs = if is_item { place.at.others.owns_itself() } else { place.at.others.owns_any() };
        if place.at.ours.owns_any() && !is_theirs {
            self.draft.obsolete.insert(self.path.clone());
            return;
        }
        for (segment, part) in removable_parts(place, is_item) {
            self.below(segment, |merger| merger.add_part(part, root_length, is_beside_change));
        }
        self.draft.suspects.push(Suspect { path: self.path.clone(), root_length, is_beside_change });
    }
}

/// The items and fields that can be removed singly from the value at `place`. An atomic value has none.
fn removable_parts(place: Place<'_>, is_item: bool) -> Vec<(PathSegment, Place<'_>)> {
    if place.all.is_leaf() {
        return Vec::new();
    }
    let items = place.items().into_iter().enumerate();
    let items = items.map(|(index, (element, item))| (item_segment(index, element, item), item));
    // An item that lacks one of its scalars, such as a port without its name, is not what its author wanted.
    let fields = members(place.at.live).filter(|(_, value)| !is_item || has_parts(value));
    items.chain(fields.map(|(name, _)| (PathSegment::Field(name.clone()), place.field(name)))).collect()
}

fn has_parts(value: &Value) -> bool {
    value.is_object() || value.is_array()
}

enum ItemSource {
    /// This index in the stated list.
    Stated(usize),
    /// This position in the live list.
    Unstated(usize),
}

/// Orders a merged list as an apply does. `live_positions` has the position of each stated item in the live list.
///
/// Our items get the stated order, and the others keep their places between them. A new item goes as early as it can,
/// which is where it was if another client has changed its key. So the live `a X b` and the stated `a n b` give
/// `a n X b`, and the stated `b a` gives `b a X`.
fn merged_order(live_positions: &[Option<usize>], live_count: usize) -> Vec<ItemSource> {
    let stated_index_at: BTreeMap<usize, usize> =
        live_positions.iter().enumerate().filter_map(|(index, position)| Some(((*position)?, index))).collect();
    let is_new = |index: usize| live_positions.get(index) == Some(&None);
    // Places the stated items from `next` up to `end`, and the new items that follow them.
    let mut next = 0;
    let mut place_until = |end: usize, order: &mut Vec<ItemSource>| {
        while next < end || is_new(next) {
            order.push(ItemSource::Stated(next));
            next += 1;
        }
    };

    let mut order = Vec::new();
    place_until(0, &mut order);
    for position in 0..live_count {
        match stated_index_at.get(&position) {
            Some(index) => place_until(index + 1, &mut order),
            None => order.push(ItemSource::Unstated(position)),
        }
    }
    order
}

pub(super) fn item_segment(index: usize, element: &str, item: Place<'_>) -> PathSegment {
    PathSegment::Item { index, element: element.into(), name: text(&item.at.live["name"]).into() }
}

fn descend<'a>(object: &'a mut Value, path: &[PathSegment]) -> &'a mut Value {
    path.iter().fold(object, |value, segment| match segment {
        PathSegment::Field(name) => &mut value[name],
        PathSegment::Item { index, .. } => &mut value[index],
    })
}

pub(super) fn remove_paths(mut object: Value, paths: &BTreeSet<Path>) -> Value {
    // From the end, so that no removal moves an item that is still to be removed.
    for (last, above) in paths.iter().rev().filter_map(|path| path.split_last()) {
        match (last, descend(&mut object, above)) {
            (PathSegment::Field(name), holder) => {
                remove(holder, name);
            }
            (PathSegment::Item { index, .. }, Value::Array(list)) => {
                list.remove(*index);
            }
            (PathSegment::Item { .. }, _) => {}
        }
    }
    object
}

pub(super) fn merge_patch(live: &Value, wanted: &Value) -> Value {
    difference(&contents(live), wanted).into()
}

/// The [editable] part of `live` after an apply of `body`, before the server adds its defaults.
pub(in crate::children) fn applied(body: &Value, live: &Value, manager: &str) -> Value {
    Draft::of_part(editable, body, live, manager, Changes::All).result()
}

pub(in crate::children) fn editable(object: &Value) -> Value {
    let metadata = members(metadata(object).0).filter(|(name, _)| EDITABLE_METADATA.contains(&name.as_str()));
    let mut editable = contents(object);
    editable["metadata"] = metadata.map(|(name, value)| (name.clone(), value.clone())).collect();
    editable
}

/// False for an object of which only the metadata is cached.
pub(in crate::children) fn has_contents(object: &Value) -> bool {
    members(object).any(|(name, _)| !NOT_CONTENTS.contains(&name.as_str()))
}

pub(super) fn contents(object: &Value) -> Value {
    let contents = members(object).filter(|(name, _)| !NOT_CONTENTS.contains(&name.as_str()));
    contents.map(|(name, value)| (name.clone(), value.clone())).collect()
}
