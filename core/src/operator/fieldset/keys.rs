//! [`ListKeys`]: finds the items of a list in a field set, which identifies them by key and not by position.

use crate::operator::json::{hash, members};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The items that a field set has of one list.
pub(crate) struct ListKeys<'a> {
    /// The path element of each item, such as `k:{"port":53}`.
    pub(crate) elements: Vec<&'a str>,
    /// The key in each of those elements, such as `{"port": 53}`.
    pub(crate) keys: Vec<Value>,
    /// The fields that identify an item, such as `port`. Empty in a list of scalars.
    pub(crate) names: Vec<String>,
}

impl<'a> ListKeys<'a> {
    pub(super) fn of(set: &'a Value) -> Self {
        let mut elements = Vec::new();
        let mut keys = Vec::new();
        let mut names = BTreeSet::new();
        for (element, _) in members(set) {
            let json = element.strip_prefix("k:").or(element.strip_prefix("v:"));
            if let Some(key) = json.and_then(|json| serde_json::from_str::<Value>(json).ok()) {
                names.extend(members(&key).map(|(name, _)| name.clone()));
                elements.push(element.as_str());
                keys.push(key);
            }
        }
        ListKeys { elements, keys, names: names.into_iter().collect() }
    }

    /// The path element of each of `items`, if the set has that item.
    pub(crate) fn elements_of(&self, items: &[Value]) -> Vec<Option<&'a str>> {
        let indexes = pair(items, &self.keys, &self.names);
        indexes.into_iter().map(|index| Some(self.elements[index?])).collect()
    }
}

/// Returns, for each item, the index of the candidate that equals it in the fields `names`. No candidate is used twice.
///
/// An item may omit a part of its key that the server defaults. It then gets a candidate that no item with a complete
/// key has taken. So the ports `[53, 53/UDP]` and the candidates `[53/UDP, 53/TCP]` give `[1, 0]`.
pub(crate) fn pair(items: &[Value], candidates: &[Value], names: &[String]) -> Vec<Option<usize>> {
    let all_names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut pairing = Pairing { candidates, is_taken: alloc::vec![false; candidates.len()], indexes: BTreeMap::new() };
    let mut pairs: Vec<_> = items.iter().map(|item| pairing.take(item, all_names.clone())).collect();
    for (item, paired) in items.iter().zip(&mut pairs).filter(|(_, paired)| paired.is_none()) {
        let stated: Vec<&str> = all_names.iter().copied().filter(|name| !item[name].is_null()).collect();
        if !stated.is_empty() {
            *paired = pairing.take(item, stated);
        }
    }
    pairs
}

/// Pairs list items with `candidates`, each of which is used at most once.
struct Pairing<'a> {
    candidates: &'a [Value],
    is_taken: Vec<bool>,
    /// For each combination of key fields: the positions of the candidates by their [`identity`], in descending order.
    indexes: BTreeMap<Vec<&'a str>, BTreeMap<u64, Vec<usize>>>,
}

impl<'a> Pairing<'a> {
    /// Takes the first free candidate that equals `item` in the fields `names`.
    fn take(&mut self, item: &Value, names: Vec<&'a str>) -> Option<usize> {
        let wanted = identity(item, &names);
        let index = self.indexes.entry(names).or_insert_with_key(|names| {
            let mut index = BTreeMap::<u64, Vec<usize>>::new();
            for (position, candidate) in self.candidates.iter().enumerate().rev() {
                index.entry(identity(candidate, names)).or_default().push(position);
            }
            index
        });
        let positions = index.get_mut(&wanted)?;
        // `pop` yields the lowest position. It may already be taken through the index of other key fields.
        let position = core::iter::from_fn(|| positions.pop()).find(|position| !self.is_taken[*position])?;
        self.is_taken[position] = true;
        Some(position)
    }
}

/// A hash of the fields `names` of `item`, or of the whole item if there are no names.
fn identity(item: &Value, names: &[&str]) -> u64 {
    if names.is_empty() {
        return hash(item);
    }
    names.iter().fold(0, |all: u64, name| all.rotate_left(1) ^ hash(&item[name]))
}
