//! [`Place`]: a part of the stored object, at which other values can be tried on the type.
//!
//! serde does not list a type's fields under `flatten` or in a tagged enum. So a question about the type is an experiment:
//! put a value at the place, decode and encode the document, and compare the results.
//!
//! An experiment for each item of a long list must not decode the whole list. So the document has only the item on the
//! path, and its other lists are empty. The whole object is used only if the type cannot read that, as with a tuple.

use crate::object::DecodeError;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use core::cell::OnceCell;
use serde_json::{Map, Value};

/// Decodes JSON as the type of the body, and encodes it again.
pub(super) type RoundTrip<'a> = &'a dyn Fn(&Value) -> Result<Value, DecodeError>;

/// An object with more members is taken for a map, whose other entries are left out of a small document.
const MAX_FIELDS: usize = 64;

pub(super) struct Place<'a> {
    round_trip: RoundTrip<'a>,
    /// The stored value. If there is none, it is the default that the type has filled in.
    value: &'a Value,
    parent: Option<(&'a Place<'a>, Step<'a>)>,
    size: OnceCell<Size>,
}

/// One step from a JSON value to a part of it.
#[derive(Clone, Copy)]
enum Step<'a> {
    Member(&'a str),
    Item(usize),
}

/// How much of the stored object surrounds the place in an experiment.
#[derive(Clone, Copy)]
enum Size {
    Small,
    Whole,
}

impl<'a> Place<'a> {
    pub(super) fn root(round_trip: RoundTrip<'a>, value: &'a Value) -> Self {
        Place { round_trip, value, parent: None, size: OnceCell::new() }
    }

    pub(super) fn member(&'a self, name: &'a str, value: &'a Value) -> Self {
        Place { parent: Some((self, Step::Member(name))), ..Place::root(self.round_trip, value) }
    }

    pub(super) fn item(&'a self, index: usize, value: &'a Value) -> Self {
        Place { parent: Some((self, Step::Item(index))), ..Place::root(self.round_trip, value) }
    }

    /// What the type reads of a document that has `value` here. `None` if it rejects the document.
    pub(super) fn try_value(&self, value: Value) -> Option<Value> {
        self.try_optional(Some(value))
    }

    /// Like [`try_value`](Self::try_value), for a document that lacks this member.
    pub(super) fn try_absent(&self) -> Option<Value> {
        self.try_optional(None)
    }

    fn try_optional(&self, value: Option<Value>) -> Option<Value> {
        let size = self.size.get_or_init(|| if self.works_in_small_document() { Size::Small } else { Size::Whole });
        (self.round_trip)(&self.document(value, *size)).ok()
    }

    /// False if the type rejects the small document, or ignores a list in it, as an untagged enum's other variant does.
    fn works_in_small_document(&self) -> bool {
        let read = |value: Value| (self.round_trip)(&self.document(Some(value), Size::Small)).ok();
        let Some(with_value) = read(self.value.clone()) else { return false };
        let has_items = self.value.as_array().is_some_and(|items| !items.is_empty());
        !has_items || read(Value::Array(vec![])).is_none_or(|emptied| !is_same_in_any_order(&with_value, &emptied))
    }

    fn document(&self, value: Option<Value>, size: Size) -> Value {
        let Some((parent, step)) = self.parent else { return value.unwrap_or_default() };
        let container = match (step, size) {
            (Step::Item(_), Size::Small) => Value::Array(value.into_iter().collect()),
            (Step::Item(index), Size::Whole) => {
                let mut items = parent.value.clone();
                items[index] = value.unwrap_or_default();
                items
            }
            (Step::Member(name), size) => {
                let mut members = parent.members_beside(name, size);
                members.extend(value.map(|value| (name.into(), value)));
                Value::Object(members)
            }
        };
        parent.document(Some(container), size)
    }

    fn members_beside(&self, name: &str, size: Size) -> Map<String, Value> {
        let Some(members) = self.value.as_object() else { return Map::new() };
        let others = members.iter().filter(|(other, _)| *other != name);
        match size {
            Size::Small if members.len() > MAX_FIELDS => Map::new(),
            Size::Small => others.map(|(name, value)| (name.clone(), without_items(value))).collect(),
            Size::Whole => others.map(|(name, value)| (name.clone(), value.clone())).collect(),
        }
    }

    /// The name of this member. It is empty for an item or the whole object.
    pub(super) fn name(&self) -> &str {
        match self.parent {
            Some((_, Step::Member(name))) => name,
            Some((_, Step::Item(_))) | None => "",
        }
    }

    /// As in `spec.ports[1].protocol`.
    pub(super) fn path(&self) -> String {
        self.write_path(&|index| format!("[{index}]"))
    }

    /// As in `spec.ports[].protocol`, which is the same for all items.
    pub(super) fn field_path(&self) -> String {
        self.write_path(&|_| "[]".into())
    }

    fn write_path(&self, write_index: &dyn Fn(usize) -> String) -> String {
        match self.parent {
            None => String::new(),
            Some((Place { parent: None, .. }, Step::Member(name))) => name.into(),
            Some((parent, Step::Member(name))) => format!("{}.{name}", parent.write_path(write_index)),
            Some((parent, Step::Item(index))) => parent.write_path(write_index) + &write_index(index),
        }
    }
}

/// `value` with each list and each large map emptied.
fn without_items(value: &Value) -> Value {
    match value {
        Value::Array(_) => Value::Array(vec![]),
        Value::Object(members) if members.len() > MAX_FIELDS => Value::Object(Map::new()),
        Value::Object(members) => members.iter().map(|(name, value)| (name.clone(), without_items(value))).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Compares two results of a round trip. A `HashSet` has another order in each.
pub(super) fn is_same_in_any_order(one: &Value, other: &Value) -> bool {
    one == other || sorted(one) == sorted(other)
}

fn sorted(value: &Value) -> Value {
    match value {
        Value::Array(items) => {
            let mut items: Vec<_> = items.iter().map(sorted).collect();
            items.sort_by_cached_key(Value::to_string);
            Value::Array(items)
        }
        Value::Object(members) => {
            let mut members: Map<_, _> = members.iter().map(|(name, value)| (name.clone(), sorted(value))).collect();
            members.sort_keys();
            Value::Object(members)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
