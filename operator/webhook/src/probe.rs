//! [`Probe`]: learns how a mutator's type treats a field, by decoding edited copies of an object.
//!
//! The type's JSON does not show that. A missing field may be unknown, or skipped because it has its default. A `null`
//! may be a `None`, or data in a `serde_json::Value`.

use crate::features::hash;
use crate::path::{MemberEdit, Path};
use crate::raw_json::{RawJson, Serialized};
use informer_core::__private::number::parse_value;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// Each trial decodes the whole object, and a map can have any number of keys. Further fields count as data.
const MAX_TRIALS: usize = 64;

/// Decodes an object as the mutator's type, and encodes that.
pub(crate) struct Probe<'a>(pub(crate) &'a dyn Fn(RawJson<'_>) -> Option<Value>);

/// Which lists of a typed object are sets. Each list is probed once, when a merge needs to know.
pub(crate) struct ListTypes<'a> {
    probe: &'a Probe<'a>,
    typed: RawJson<'a>,
    is_ordered: RefCell<BTreeMap<Path, bool>>,
}

impl Probe<'_> {
    /// Equal for two objects that decode to the same value. `None` if the object does not decode.
    pub(crate) fn meaning(&self, object: RawJson<'_>) -> Option<u64> {
        self.0(object).as_ref().map(unordered_hash)
    }

    /// The first of the `fields` of `sent` that the type lacks. A type that has a field rejects nonsense in it.
    pub(crate) fn first_unknown(&self, sent: RawJson<'_>, fields: BTreeSet<Path>) -> Option<Path> {
        let spoil: MemberEdit = |members, name| {
            if let Some(member) = members.get_mut(name) {
                *member = json!([[0.5]]);
            }
        };
        passing(fields, |field| self.meaning_after(sent, field, spoil).is_some()).next()
    }

    /// Those of the `nulls` of `typed` without which it decodes to another value.
    pub(crate) fn data_nulls(&self, typed: RawJson<'_>, nulls: BTreeSet<Path>) -> BTreeSet<Path> {
        let remove: MemberEdit = |members, name| {
            if members.get(name).is_some_and(Value::is_null) {
                members.remove(name);
            }
        };
        let original = self.meaning(typed);
        passing(nulls, |null| self.meaning_after(typed, null, remove) != original).collect()
    }

    /// The first of the `nulls` that `typed` lacks although its type can hold it.
    pub(crate) fn first_hidden_null(&self, typed: RawJson<'_>, nulls: BTreeSet<Path>) -> Option<Path> {
        let insert: MemberEdit = |members, name| {
            members.entry(name).or_insert(Value::Null);
        };
        let is_held =
            |null: &Path| self.meaning_after(typed, null, insert).is_some_and(|it| Some(it) != self.meaning(typed));
        passing(nulls, is_held).next()
    }

    fn meaning_after(&self, object: RawJson<'_>, field: &Path, edit: MemberEdit) -> Option<u64> {
        self.meaning_of_edited(object, |object| field.edit(object, edit))
    }

    fn meaning_of_edited(&self, object: RawJson<'_>, edit: impl FnOnce(&mut Value)) -> Option<u64> {
        let mut object = parse_value(object.get()).ok()?;
        edit(&mut object);
        self.meaning(Serialized::of(&object).ok()?.json())
    }
}

impl<'a> ListTypes<'a> {
    pub(crate) fn new(probe: &'a Probe<'a>, typed: RawJson<'a>) -> Self {
        ListTypes { probe, typed, is_ordered: RefCell::default() }
    }

    /// True if the type keeps a second copy of an item of `list`, which a set drops. Beyond [`MAX_TRIALS`], it is
    /// false.
    pub(crate) fn is_ordered(&self, list: &Path) -> bool {
        let mut known = self.is_ordered.borrow_mut();
        if known.len() >= MAX_TRIALS && !known.contains_key(list) {
            return false;
        }
        *known.entry(list.clone()).or_insert_with(|| {
            let repeat_first = |value: &mut Value| {
                if let Some(items) = value.as_array_mut() {
                    items.extend(items.first().cloned());
                }
            };
            let repeated = self.probe.meaning_of_edited(self.typed, |object| list.visit(object, &repeat_first));
            repeated.is_some() && repeated != self.probe.meaning(self.typed)
        })
    }
}

/// The fields that pass `trial`, and those beyond [`MAX_TRIALS`].
fn passing(fields: BTreeSet<Path>, trial: impl Fn(&Path) -> bool) -> impl Iterator<Item = Path> {
    fields.into_iter().enumerate().filter(move |(at, field)| *at >= MAX_TRIALS || trial(field)).map(|(_, field)| field)
}

/// Ignores the order of lists, which differs between two equal `HashSet`s.
fn unordered_hash(value: &Value) -> u64 {
    match value {
        Value::Array(items) => hash(items.iter().map(unordered_hash).fold(0, u64::wrapping_add)),
        Value::Object(members) => {
            hash(members.iter().map(|(name, member)| hash((name, unordered_hash(member)))).fold(1, u64::wrapping_add))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => hash(value),
    }
}
