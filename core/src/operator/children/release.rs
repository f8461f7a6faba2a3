//! [`Released`]: a field that is left to other clients, and keeps its stored value.

use super::fieldset::{ListKeys, select, subtract};
use super::immutable::Pointer;
use crate::operator::json::{field, is_leaf, items, remove, text};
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

    /// A partial object with only this field of `object`, and the names of the items around it.
    pub(super) fn extract(&self, object: &Value) -> Option<Value> {
        extract(object, &self.path.0)
    }

    /// Sets the field to its value in `source`, if it has one there.
    pub(super) fn copy(&self, body: &mut Value, source: &Value) {
        preserve(body, source, &json!({}), &self.path.0);
    }

    /// Gives the list items that `live` does not have yet their initial values.
    pub(super) fn initialize_new_items(&self, body: &mut Value, initial: &Value, live: &Value) {
        initialize_new_items(body, initial, live, &self.path.0);
    }

    /// True if `path` is this field or lies in it. A list item is given by its name.
    pub(super) fn contains(&self, path: &[&str]) -> bool {
        self.path.strip_from(path).is_some()
    }

    pub(super) fn remove_from(&self, body: &mut Value) -> Result<(), String> {
        remove_from(body, &self.path.0).map_err(|why| format!("cannot release \"{}\": {why}", self.path))
    }

    /// Takes the field out of our set. An apply removes what is in the set and is no longer stated.
    pub(super) fn disown(&self, set: &mut Value, live: &Value) {
        let mut paths = Vec::new();
        find(set, live, &self.path.0, &mut Vec::new(), &mut paths);
        for path in paths {
            let part = select(set, &path);
            subtract(set, &part);
        }
    }

    /// Completes `body` where leaving the field out is not enough to keep it. `owned` is the union of all sets.
    pub(super) fn preserve(&self, body: &mut Value, live: &Value, owned: &Value) {
        preserve(body, live, owned, &self.path.0);
    }
}

fn is_selected(item: &Value, segment: &str) -> bool {
    item["name"].is_string() && (segment == "*" || item["name"] == segment)
}

/// Removes the field at `path` from `value`. Fails if the path cannot select the items of a list.
fn remove_from(value: &mut Value, path: &[String]) -> Result<(), &'static str> {
    let Some((segment, rest)) = path.split_first() else { return Ok(()) };
    let Some(list) = value.as_array_mut() else {
        if segment == "*" {
            return Err("`*` selects only the items of a list");
        }
        if rest.is_empty() {
            remove(value, segment);
        }
        return value.get_mut(segment).map_or(Ok(()), |below| remove_from(below, rest));
    };
    let is_index = segment.parse::<usize>().is_ok() && !list.iter().any(|item| is_selected(item, segment));
    if is_index || list.iter().any(|item| !item["name"].is_string()) {
        return Err("list items are selected by their `name`, or with `*`, and each must have a name");
    }
    if rest.is_empty() {
        list.retain(|item| !is_selected(item, segment));
    }
    list.iter_mut().filter(|item| is_selected(item, segment)).try_for_each(|item| remove_from(item, rest))
}

/// Appends the steps of each place in `set` that `path` selects.
fn find(set: &Value, live: &Value, path: &[String], steps: &mut Vec<String>, found: &mut Vec<Vec<String>>) {
    if set.is_null() {
        return;
    }
    let Some((segment, rest)) = path.split_first() else { return found.push(steps.clone()) };
    let mut descend = |step: String, live: &Value| {
        let below = &set[&step];
        steps.push(step);
        find(below, live, rest, steps, found);
        steps.pop();
    };
    let Some(list) = live.as_array() else { return descend(format!("f:{segment}"), &live[segment]) };
    for (item, step) in list.iter().zip(ListKeys::of(set).steps_of(list)) {
        if let Some(step) = step.filter(|_| is_selected(item, segment)) {
            descend(step.into(), item);
        }
    }
}

/// An apply replaces an atomic value whole, so the stored field is copied into it. And it removes a map that is no longer
/// stated, together with its unowned members, so the maps around the field stay stated.
fn preserve(body: &mut Value, live: &Value, owned: &Value, path: &[String]) {
    let Some((segment, rest)) = path.split_first() else { return };
    let is_atomic = is_leaf(owned);
    if let (Some(list), Some(stored)) = (body.as_array_mut(), live.as_array()) {
        let steps = ListKeys::of(owned).steps_of(stored);
        for (item, step) in stored.iter().zip(steps).filter(|(item, _)| is_selected(item, segment)) {
            let below = if is_atomic { owned } else { &owned[step.unwrap_or_default()] };
            match list.iter_mut().find(|own| own["name"] == text(&item["name"])) {
                Some(own) => preserve(own, item, below, rest),
                None if is_atomic && rest.is_empty() => list.push(item.clone()),
                None => {}
            }
        }
    } else if body.is_object() && extract(&live[segment], rest).is_some() {
        if rest.is_empty() {
            if is_atomic {
                body[segment] = live[segment].clone();
            }
            return;
        }
        if body.get(segment).is_none() && live[segment].is_object() {
            body[segment] = json!({});
        }
        if let Some(own) = body.get_mut(segment) {
            preserve(own, &live[segment], if is_atomic { owned } else { field(owned, segment) }, rest);
        }
    }
}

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
    for item in list.iter_mut().filter(|item| is_selected(item, segment)) {
        let [initial, live] =
            [initial, live].map(|list| items(list).iter().find(|other| other["name"] == item["name"]));
        match (initial, live) {
            (Some(initial), Some(live)) => initialize_new_items(item, initial, live, rest),
            (Some(initial), None) => item.clone_from(initial),
            (None, _) => {}
        }
    }
}
