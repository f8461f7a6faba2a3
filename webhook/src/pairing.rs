//! Finds which items of two lists are the same item.
//!
//! Equal items pair first, and then the most similar ones. Each is compared with a bounded number of others.

use serde_json::Value;
use serde_json::value::RawValue;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// The items of a list share this many comparisons, within the bounds for one item.
const COMPARISONS: usize = 1 << 16;
const MIN_CANDIDATES: usize = 2;
const MAX_CANDIDATES: usize = 64;

/// The item of the request from which a typed item was decoded.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(crate) at: usize,
    /// False if a different typed item could have come from it.
    pub(crate) is_certain: bool,
}

/// The hashes of one value inside an item, with its path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Feature {
    /// Without the positions in nested lists, which may be sets.
    unplaced: u64,
    placed: u64,
}

/// Those of one item, sorted.
type Features = Vec<Feature>;

/// For each item, the position of its partner in the earlier list.
struct Pairs {
    partners: Vec<Option<usize>>,
    is_taken: Vec<bool>,
}

/// Pairs typed items with those of the request. Decoding drops and adds members, and a set reorders its items.
pub(crate) fn sources(typed: &[&RawValue], sent: &[&RawValue]) -> Vec<Option<Source>> {
    let mut lists = [typed, sent].map(|list| Vec::from_iter(list.iter().map(|item| features(&parse(item)))));
    let [in_typed, in_sent] = lists.each_ref().map(|list| count(list.iter().flatten().map(|it| it.unplaced)));
    // A value that decoding has dropped is unknown, and one that it has added is a default. Neither identifies an item.
    for item in lists.iter_mut().flatten() {
        item.retain(|Feature { unplaced, .. }| (Some(&1)..=in_sent.get(unplaced)).contains(&in_typed.get(unplaced)));
    }
    let [items, earlier] = &lists;
    let mut pairs = Pairs::of_equal(items, earlier);
    pairs.add_similar(items, earlier, |_, _| true);
    let copies = count(typed.iter().map(|item| item.get()));
    let lookalikes = lists.each_ref().map(|list| count(list.iter()));
    let source = |(item, partner): (usize, Option<usize>)| {
        let is_distinct = lookalikes.iter().all(|counts| counts.get(&items[item]) == copies.get(typed[item].get()));
        partner.map(|at| Source { at, is_certain: is_distinct && items[item] == earlier[at] })
    };
    pairs.partners.into_iter().enumerate().map(source).collect()
}

/// Finds the position in `before` of each item that a mutator has left. A new item has none.
pub(crate) fn origins(after: &[&RawValue], before: &[&RawValue]) -> Vec<Option<usize>> {
    let texts = [after, before].map(|list| Vec::from_iter(list.iter().map(|item| item.get())));
    let mut pairs = Pairs::of_equal(&texts[0], &texts[1]);
    let [after, before] = [after, before].map(|list| Vec::from_iter(list.iter().map(|item| parse(item))));
    let [items, earlier] = [&after, &before].map(|list| Vec::from_iter(list.iter().map(features)));
    let in_earlier = count(earlier.iter().flatten());
    let anchors = last_unchanged(pairs.partners.iter().copied());
    let old_anchors = last_unchanged(pairs.is_taken.iter().zip(0..).map(|(is_taken, at)| is_taken.then_some(at)));
    pairs.add_similar(&items, &earlier, |item, old| {
        if let Some(name) = before[old].get("name") {
            return after[item]["name"] == *name;
        }
        // Without a name, an edit must be told from a replacement, which inherits no unknown fields.
        let (Some(members), Some(old_members)) = (after[item].as_object(), before[old].as_object()) else {
            return item == old;
        };
        let kept = members.iter().filter(|(name, value)| old_members.get(*name) == Some(value)).count();
        let added = members.keys().filter(|name| !old_members.contains_key(*name)).count();
        let altered = old_members.len() - kept;
        // Many equal members prove nothing, because they may be defaults.
        let is_small_edit = altered == 0 || altered + added == 1;
        if item == old || anchors[item] == old_anchors[old] {
            return is_small_edit;
        }
        let identifies = |feature| in_earlier.get(feature) == Some(&1) && earlier[old].binary_search(feature).is_ok();
        is_small_edit && kept > altered + added && items[item].iter().any(identifies)
    });
    pairs.partners
}

pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

impl Pairs {
    /// Repeated items keep their order. If their number has changed, their neighbours or their places decide.
    fn of_equal<K: Hash + Eq>(items: &[K], earlier: &[K]) -> Pairs {
        let mut pairs = Pairs { partners: vec![None; items.len()], is_taken: vec![false; earlier.len()] };
        let is_equal = |(item, old): &(usize, usize)| items[*item] == earlier[*old];
        let same_places = (0..items.len()).zip(0..earlier.len());
        pairs.add(same_places.clone().take_while(is_equal));
        // Removing duplicates keeps the first.
        let is_first = |(_, old): &(usize, usize)| earlier[..*old].last() != Some(&earlier[*old]);
        pairs.add((0..items.len()).rev().zip((0..earlier.len()).rev()).take_while(is_equal).take_while(is_first));
        let [copies, old_copies] = [items, earlier].map(|list| count(list.iter()));
        pairs.add(same_places.filter(is_equal).filter(|(at, _)| copies[&items[*at]] != old_copies[&items[*at]]));
        let mut free = HashMap::<&K, Vec<usize>>::new();
        for old in (0..earlier.len()).rev().filter(|old| !pairs.is_taken[*old]) {
            free.entry(&earlier[old]).or_default().push(old);
        }
        pairs.add(pairs.unpaired().into_iter().filter_map(|item| Some((item, free.get_mut(&items[item])?.pop()?))));
        pairs
    }

    /// An item's candidates are the one in its place, and the nearest that have its rarest values.
    fn add_similar(&mut self, items: &[Features], earlier: &[Features], may_pair: impl Fn(usize, usize) -> bool) {
        let mut holders = HashMap::<u64, Vec<usize>>::new();
        for old in (0..earlier.len()).filter(|old| !self.is_taken[*old]) {
            for repeats in earlier[old].chunk_by(|a, b| a.unplaced == b.unplaced) {
                holders.entry(repeats[0].unplaced).or_default().push(old);
            }
        }
        let unpaired = self.unpaired();
        let limit = (COMPARISONS / unpaired.len().max(1)).clamp(MIN_CANDIDATES, MAX_CANDIDATES);
        let mut ranked = Vec::new();
        for item in unpaired {
            let mut groups = Vec::from_iter(items[item].iter().filter_map(|it| holders.get(&it.unplaced)));
            groups.sort_by_key(|group| group.len());
            let start = |group: &[usize]| group.partition_point(|old| *old < item).saturating_sub(limit / 2);
            let nearest = groups.iter().flat_map(|group| &group[start(group)..]).copied().take(limit);
            for old in BTreeSet::from_iter(nearest.chain((item < earlier.len()).then_some(item))) {
                if !self.is_taken[old] && may_pair(item, old) {
                    ranked.push((distance(&items[item], &earlier[old]), item.abs_diff(old), item, old));
                }
            }
        }
        ranked.sort_unstable();
        self.add(ranked.into_iter().map(|(.., item, old)| (item, old)));
    }

    /// Skips a pair if either of its items has a partner.
    fn add(&mut self, pairs: impl Iterator<Item = (usize, usize)>) {
        for (item, old) in pairs {
            if self.partners[item].is_none() && !self.is_taken[old] {
                self.partners[item] = Some(old);
                self.is_taken[old] = true;
            }
        }
    }

    fn unpaired(&self) -> Vec<usize> {
        (0..self.partners.len()).filter(|item| self.partners[*item].is_none()).collect()
    }
}

/// Less with more shared values, and then with more of them in their old positions.
fn distance(item: &Features, old: &Features) -> impl Ord + use<> {
    let shared = item.iter().filter(|it| old.binary_search_by_key(&it.unplaced, |old| old.unplaced).is_ok()).count();
    let unmoved = item.iter().filter(|it| old.binary_search(it).is_ok()).count();
    (Reverse(shared), Reverse(unmoved))
}

/// For each place, the earlier position of the last unchanged item up to there.
fn last_unchanged(positions: impl Iterator<Item = Option<usize>>) -> Vec<Option<usize>> {
    let mut anchors = Vec::from_iter(positions);
    for at in 1..anchors.len() {
        anchors[at] = anchors[at].or(anchors[at - 1]);
    }
    anchors
}

/// An item without its `null` members.
fn parse(item: &RawValue) -> Value {
    let mut item: Value = serde_json::from_str(item.get()).unwrap_or_default();
    if let Some(members) = item.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    item
}

fn features(item: &Value) -> Features {
    let mut found = Vec::new();
    let mut pending = vec![(item, Feature { unplaced: 0, placed: 0 })];
    while let Some((value, path)) = pending.pop() {
        let with = |step: u64| Feature { unplaced: hash((path.unplaced, step)), placed: hash((path.placed, step)) };
        match value {
            Value::Null => {}
            Value::Bool(_) | Value::Number(_) | Value::String(_) => found.push(with(hash(value))),
            Value::Array(items) => {
                pending.extend(items.iter().zip((0..).map(|at| Feature { placed: with(at).placed, ..path })));
            }
            Value::Object(members) => {
                found.push(path);
                pending.extend(members.iter().map(|(name, member)| (member, with(hash(name)))));
            }
        }
    }
    found.sort_unstable();
    found
}

fn count<K: Hash + Eq>(keys: impl Iterator<Item = K>) -> HashMap<K, usize> {
    let mut counts = HashMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}
