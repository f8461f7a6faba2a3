//! [`ListKeys`]: finds the items of a list in a field set, which identifies them by key and not by position.

use crate::json::{hash, members};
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
pub(crate) fn pair<'a>(items: &[Value], candidates: &[Value], names: &'a [String]) -> Vec<Option<usize>> {
    let mut is_taken = alloc::vec![false; candidates.len()];
    // A list can have thousands of items, so the candidates are indexed once for each combination of key fields.
    let mut indexes = BTreeMap::new();
    let mut take_first_equal = |item: &Value, names: Vec<&'a str>| {
        let wanted = identity(item, &names);
        let index = indexes.entry(names).or_insert_with_key(|names| positions_by_identity(candidates, names));
        let position = *index.get(&wanted)?.iter().find(|position| !is_taken[**position])?;
        is_taken[position] = true;
        Some(position)
    };

    let all_names = || names.iter().map(String::as_str);
    let mut pairs: Vec<_> = items.iter().map(|item| take_first_equal(item, all_names().collect())).collect();

    // The remaining items are compared only in the key fields that they have.
    for (item, paired) in items.iter().zip(&mut pairs).filter(|(_, paired)| paired.is_none()) {
        let stated_names: Vec<_> = all_names().filter(|name| !item[name].is_null()).collect();
        if !stated_names.is_empty() {
            *paired = take_first_equal(item, stated_names);
        }
    }
    pairs
}

fn positions_by_identity(candidates: &[Value], names: &[&str]) -> BTreeMap<u64, Vec<usize>> {
    let mut index = BTreeMap::<_, Vec<_>>::new();
    for (position, candidate) in candidates.iter().enumerate() {
        index.entry(identity(candidate, names)).or_default().push(position);
    }
    index
}

/// A hash of the fields `names` of `item`, or of the whole item if there are no names.
fn identity(item: &Value, names: &[&str]) -> u64 {
    if names.is_empty() {
        return hash(item);
    }
    names.iter().fold(0, |all: u64, name| all.rotate_left(1) ^ hash(&item[name]))
}
