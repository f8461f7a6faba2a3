//! [`FieldSet`]: one level of the format `FieldsV1`, which is parsed once however many changes lie below it.

use super::compare::Step;
use serde_json::{Map, Value};
use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap};

pub(super) struct FieldSet<'a> {
    json: &'a Map<String, Value>,
    parsed: OnceCell<Members<'a>>,
}

#[derive(Default)]
struct Members<'a> {
    sets: Vec<FieldSet<'a>>,
    /// The position of each member in `sets`.
    positions: HashMap<Element, usize>,
    /// The names of the fields in the keys of the items. Nearly always, all items have the same.
    key_names: BTreeSet<Vec<String>>,
}

/// What a member stands for.
#[derive(PartialEq, Eq, Hash)]
enum Element {
    /// `f:spec`
    Field(String),
    /// `k:{"name":"web"}`
    Key(Vec<(String, Value)>),
    /// `v:"a"`
    Value(Value),
}

impl<'a> FieldSet<'a> {
    pub(super) fn new(json: &'a Value) -> Option<Self> {
        Some(FieldSet { json: json.as_object()?, parsed: OnceCell::new() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.json.is_empty()
    }

    /// The set of a field, or of an item. If several members stand for the item, the first counts.
    pub(super) fn below(&self, step: &Step<'_>) -> Option<&Self> {
        let members = self.parsed.get_or_init(|| Members::parse(self.json));
        let position = match step {
            Step::Field(name) => members.positions.get(&Element::Field((*name).into())),
            Step::Item { value, .. } => members.elements_for(value).filter_map(|it| members.positions.get(&it)).min(),
        };
        Some(&members.sets[*position?])
    }
}

impl<'a> Members<'a> {
    fn parse(json: &'a Map<String, Value>) -> Self {
        let mut members = Members::default();
        for (element, set) in json.iter().filter_map(|(name, set)| Element::parse(name).zip(FieldSet::new(set))) {
            if let Element::Key(fields) = &element {
                members.key_names.insert(fields.iter().map(|(name, _)| name.clone()).collect());
            }
            members.positions.entry(element).or_insert(members.sets.len());
            members.sets.push(set);
        }
        members
    }

    /// The elements that would stand for `item`.
    fn elements_for(&self, item: &Value) -> impl Iterator<Item = Element> {
        let key =
            |names: &Vec<String>| Element::Key(names.iter().map(|name| (name.clone(), item[name].clone())).collect());
        self.key_names.iter().map(key).chain([Element::Value(item.clone())])
    }
}

impl Element {
    fn parse(text: &str) -> Option<Self> {
        match text.split_once(':')? {
            ("f", name) => Some(Element::Field(name.into())),
            ("k", json) => Some(Element::Key(serde_json::from_str::<Map<_, _>>(json).ok()?.into_iter().collect())),
            ("v", json) => serde_json::from_str(json).ok().map(Element::Value),
            _ => None,
        }
    }
}
