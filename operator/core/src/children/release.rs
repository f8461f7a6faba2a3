//! [`Released`]: a field that is left to other clients, and keeps its stored value.
//!
//! The field is left out of the applied body. That alone does not always keep its value:
//!
//! | An apply would | Prevented by |
//! |---|---|
//! | Remove the field, if we have applied it before | Disowning its [`part_of`](Released::part_of) our set |
//! | Replace an atomic value around the field, or remove an unstated map around it | [`preserve`](Released::preserve) |
//! | Add a list item without the field's initial value | [`initialize_new_items`](Released::initialize_new_items) |

use super::immutable::Pointer;
use crate::fieldset::{FieldSet, field_element};
use crate::json::{items, remove, text};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// Paths that cannot be released. Without them, the object could not be addressed or recognised as a child.
const RESERVED: [&str; 8] = [
    "/apiVersion",
    "/kind",
    "/metadata",
    "/metadata/name",
    "/metadata/namespace",
    "/metadata/ownerReferences",
    "/metadata/annotations",
    "/metadata/annotations/informer-child",
];

/// The path of a field that is left to other clients.
#[derive(Clone, Debug)]
pub(super) struct Released {
    /// In a list, a segment is the `name` of an item, or `*` for all items that have one.
    path: Pointer,
    /// A child that is created again gets the value that it had.
    pub(super) is_carried: bool,
}

impl Released {
    pub(super) fn parse(pointer: &str) -> Result<Self, String> {
        let path = Pointer::new(pointer);
        if !path.is_well_formed() {
            Err(format!("cannot release {pointer:?}: write a JSON pointer such as \"/spec/replicas\""))
        } else if RESERVED.contains(&pointer) || pointer.starts_with("/metadata/ownerReferences/") {
            Err(format!("cannot release {pointer:?}, because it identifies the child"))
        } else {
            Ok(Released { path, is_carried: true })
        }
    }

    pub(super) fn not_carried(self) -> Self {
        Released { is_carried: false, ..self }
    }

    /// True if this is the field at `pointer`.
    pub(super) fn is(&self, pointer: &str) -> bool {
        self.path == Pointer::new(pointer)
    }

    /// A partial object with only this field of `object`, and the names of the items around it.
    pub(super) fn extract(&self, object: &Value) -> Option<Value> {
        extract(object, &self.path.0)
    }

    /// Sets the field to its value in `source`, if it has one there.
    pub(super) fn copy(&self, body: &mut Value, source: &Value) {
        copy(body, source, &self.path.0);
    }

    /// Gives the list items that `live` does not have yet their initial values.
    pub(super) fn initialize_new_items(&self, body: &mut Value, initial: &Value, live: &Value) {
        initialize_new_items(body, initial, live, &self.path.0);
    }

    /// True if `path` is this field or lies in it. A list item is given by its name.
    pub(super) fn contains(&self, path: &[&str]) -> bool {
        self.path.strip_from(path).is_some()
    }

    /// True if `path` is this field or a value around it.
    pub(super) fn is_within(&self, path: &[&str]) -> bool {
        self.path.is_within(path)
    }

    /// Leaves the field out of `body`.
    pub(super) fn remove_from(&self, body: &mut Value) -> Result<(), String> {
        remove_from(body, &self.path.0).map_err(|why| format!("cannot release \"{}\": {why}", self.path))
    }

    /// The part of `set` that is this field, or null. For `/spec/replicas`, that is `{"f:spec": {"f:replicas": {}}}`.
    pub(super) fn part_of(&self, set: FieldSet<'_>, live: &Value) -> Value {
        part_of(set, live, &self.path.0)
    }

    /// Completes `body` where leaving the field out is not enough to keep it. `owned` is the union of all sets.
    pub(super) fn preserve(&self, body: &mut Value, live: &Value, owned: &Value) {
        preserve(body, live, FieldSet(owned), &self.path.0);
    }
}

/// Fails if `path` cannot select the items of a list in `body`.
pub(super) fn check_selection(body: &Value, path: &Pointer) -> Result<(), &'static str> {
    remove_from(&mut body.clone(), &path.0)
}

fn is_selected(item: &Value, segment: &str) -> bool {
    item["name"].is_string() && (segment == "*" || item["name"] == segment)
}

// Each function below follows the first segment of `path`, and calls itself with the rest.

/// Fails if the path cannot select the items of a list.
fn remove_from(value: &mut Value, path: &[String]) -> Result<(), &'static str> {
    let Some((segment, rest)) = path.split_first() else { return Ok(()) };
    if let Some(list) = value.as_array_mut() {
        let is_index = segment.parse::<usize>().is_ok() && !list.iter().any(|item| is_selected(item, segment));
        if is_index || list.iter().any(|item| !item["name"].is_string()) {
            return Err("list items are selected by their `name`, or with `*`, and each must have a name");
        }
        if rest.is_empty() {
            list.retain(|item| !is_selected(item, segment));
        }
        return list.iter_mut().filter(|item| is_selected(item, segment)).try_for_each(|item| remove_from(item, rest));
    }
    if segment == "*" {
        return Err("`*` selects only the items of a list");
    }
    if rest.is_empty() {
        remove(value, segment);
    }
    value.get_mut(segment).map_or(Ok(()), |below| remove_from(below, rest))
}

fn part_of(set: FieldSet<'_>, live: &Value, path: &[String]) -> Value {
    let Some((segment, rest)) = path.split_first() else { return set.0.clone() };
    let mut part = Value::Null;
    let mut add = |element: &str, live: &Value| {
        let below = part_of(set.child(element), live, rest);
        if !below.is_null() {
            part[element] = below;
        }
    };
    if let Some(list) = live.as_array() {
        for (item, element) in list.iter().zip(set.list_keys().elements_of(list)) {
            if let Some(element) = element.filter(|_| is_selected(item, segment)) {
                add(element, item);
            }
        }
    } else {
        add(&field_element(segment), &live[segment]);
    }
    part
}

/// Adds to `body` what an apply needs to keep the field at `path` in `live`.
///
/// For `/spec/limits/cpu`, the body `{"spec": {}}` becomes `{"spec": {"limits": {}}}`, because an apply removes a map
/// that is no longer stated, together with its unowned keys. If `limits` is atomic, it also gets the live `cpu`.
fn preserve(body: &mut Value, live: &Value, owned: FieldSet<'_>, path: &[String]) {
    let is_atomic = owned.is_leaf();
    if is_atomic {
        return copy(body, live, path);
    }
    let Some((segment, rest)) = path.split_first() else { return };
    if let (Some(list), Some(live)) = (body.as_array_mut(), live.as_array()) {
        let positions = positions_by_name(list);
        let elements = owned.list_keys().elements_of(live);
        for (item, element) in live.iter().zip(elements).filter(|(item, _)| is_selected(item, segment)) {
            if let Some(position) = positions.get(text(&item["name"])) {
                preserve(&mut list[*position], item, owned.child(element.unwrap_or_default()), rest);
            }
        }
    } else if body.is_object()
        && !rest.is_empty()
        && has_field(&live[segment], rest)
        && let Some(own) = enter(body, segment, live)
    {
        preserve(own, &live[segment], owned.field(segment), rest);
    }
}

/// Copies the field at `path` from `source` to `body`. If `path` ends at a list item, only a missing one is copied.
fn copy(body: &mut Value, source: &Value, path: &[String]) {
    let Some((segment, rest)) = path.split_first() else { return };
    if let (Some(list), Some(source)) = (body.as_array_mut(), source.as_array()) {
        let mut positions = positions_by_name(list);
        for item in source.iter().filter(|item| is_selected(item, segment)) {
            let name = text(&item["name"]);
            match positions.get(name) {
                Some(position) => copy(&mut list[*position], item, rest),
                None if rest.is_empty() => {
                    positions.insert(name.into(), list.len());
                    list.push(item.clone());
                }
                None => {}
            }
        }
    } else if body.is_object() && has_field(&source[segment], rest) {
        if rest.is_empty() {
            body[segment] = source[segment].clone();
        } else if let Some(own) = enter(body, segment, source) {
            copy(own, &source[segment], rest);
        }
    }
}

fn has_field(value: &Value, path: &[String]) -> bool {
    extract(value, path).is_some()
}

/// The position of the first item of each name.
fn positions_by_name(list: &[Value]) -> BTreeMap<String, usize> {
    let mut positions = BTreeMap::new();
    for (position, item) in list.iter().enumerate() {
        if let Some(name) = item["name"].as_str() {
            positions.entry(name.into()).or_insert(position);
        }
    }
    positions
}

/// The field `name` of `body`. If it is missing, and is a map in `source`, it is added as an empty map.
fn enter<'a>(body: &'a mut Value, name: &str, source: &Value) -> Option<&'a mut Value> {
    if body.get(name).is_none() && source[name].is_object() {
        body[name] = json!({});
    }
    body.get_mut(name)
}

/// For `/containers/*/image`, this returns `{"containers": [{"name": "app", "image": "app:1"}]}`.
fn extract(value: &Value, path: &[String]) -> Option<Value> {
    let Some((segment, rest)) = path.split_first() else { return (!value.is_null()).then(|| value.clone()) };
    let Some(list) = value.as_array() else { return Some(json!({segment: extract(&value[segment], rest)?})) };
    let extract_item = |item: &Value| {
        let mut part = extract(item, rest)?;
        part["name"] = item["name"].clone();
        Some(part)
    };
    let parts: Vec<_> = list.iter().filter(|item| is_selected(item, segment)).filter_map(extract_item).collect();
    (!parts.is_empty()).then(|| parts.into())
}

fn initialize_new_items(body: &mut Value, initial: &Value, live: &Value, path: &[String]) {
    let Some((segment, rest)) = path.split_first() else { return };
    let Some(list) = body.as_array_mut() else {
        if let Some(below) = body.get_mut(segment) {
            initialize_new_items(below, &initial[segment], &live[segment], rest);
        }
        return;
    };
    let in_initial = positions_by_name(items(initial));
    let in_live = positions_by_name(items(live));
    for item in list.iter_mut().filter(|item| is_selected(item, segment)) {
        let name = text(&item["name"]);
        let Some(initial) = in_initial.get(name).map(|position| &initial[position]) else { continue };
        match in_live.get(name) {
            Some(position) => initialize_new_items(item, initial, &live[position], rest),
            // The item is new, so it is sent as in a new object, with its released fields.
            None => item.clone_from(initial),
        }
    }
}
