//! Describes the items of a list by hashes of their values, and finds the items that share some.

use crate::raw_json::RawJson;
use informer_core::__private::number::parse_value;
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// The changed items of a list share this many comparisons. A request can have 100,000 items, and comparing each with
/// every other would outlast its timeout. Up to 1,024 changed items still get `MAX_CANDIDATES` each.
const COMPARISONS: usize = 1 << 16;

/// However long the list is, an item gets a candidate on each side of its position, since it can have moved either way.
const MIN_CANDIDATES: usize = 2;

/// A comparison takes time in proportion to the item's size, so a short list of large items needs a bound too. The
/// candidates with the rarest values come first, so those beyond the bound are the least likely.
const MAX_CANDIDATES: usize = 64;

/// One value inside an item, hashed with its path. Items are similar if they share features.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Feature {
    /// The hash of `ports[] = 80`. It ignores the positions in nested lists, which may be sets.
    pub(crate) unplaced: u64,
    /// The hash of `ports[2] = 80`.
    placed: u64,
}

/// The path of an item itself.
const ROOT: Feature = Feature { unplaced: 0, placed: 0 };

/// The features of one item, sorted.
pub(crate) type Features = Vec<Feature>;

/// A hash without a random seed, so that all replicas pair a list in the same way.
pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Some positions from `groups` to compare with `item`, which is one of `changed` items. Each group has the ascending
/// positions of the items that share one value with it.
pub(crate) fn nearest_holders<'a>(
    item: usize,
    groups: impl Iterator<Item = &'a Vec<usize>>,
    changed: usize,
) -> BTreeSet<usize> {
    let limit = (COMPARISONS / changed.max(1)).clamp(MIN_CANDIDATES, MAX_CANDIDATES);

    // A rare value, such as a port, says more than one that every item has, such as a protocol.
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|group| group.len());

    // Items seldom move far, so a large group contributes the holders around the item's own position.
    let mut nearest = BTreeSet::new();
    for group in groups {
        let middle = group.partition_point(|old| *old < item);
        let start = middle.saturating_sub(limit / 2);
        let room = limit - nearest.len();
        nearest.extend(group[start..].iter().take(room));
    }
    nearest
}

/// An item without its `null` members.
pub(crate) fn parse(item: RawJson<'_>) -> Value {
    let mut item: Value = parse_value(item.get()).unwrap_or_default();
    if let Some(members) = item.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    item
}

/// One feature for each scalar and each object in `item`, at any depth.
pub(crate) fn features(item: &Value) -> Features {
    let mut found = Vec::new();
    let mut pending = vec![(item, ROOT)];
    while let Some((value, path)) = pending.pop() {
        let with = |step: u64| Feature { unplaced: hash((path.unplaced, step)), placed: hash((path.placed, step)) };
        match value {
            Value::Null => {}
            Value::Bool(_) | Value::Number(_) | Value::String(_) => found.push(with(hash(value))),
            Value::Array(elements) => {
                for (at, element) in (0..).zip(elements) {
                    pending.push((element, Feature { unplaced: path.unplaced, placed: with(at).placed }));
                }
            }
            Value::Object(members) => {
                // Even an empty object can tell two items apart, as `emptyDir: {}` does.
                found.push(path);
                for (name, member) in members {
                    pending.push((member, with(hash(name))));
                }
            }
        }
    }
    found.sort_unstable();
    found
}

pub(crate) fn count<K: Hash + Eq>(keys: impl IntoIterator<Item = K>) -> HashMap<K, usize> {
    let mut counts = HashMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}
