//! Finds which items of two lists are the same item, so that only the mutator's changes are written to each.
//!
//! A list exists three times. Here the type is a sorted set of rules without the field `note`, and the mutator adds a
//! rule and edits another:
//!
//! ```text
//!    sent, in the request               before the mutator        after the mutator
//! 0  {name: web, port: 80, note: a}     {name: ssh, port: 22}     {name: dns, port: 53}
//! 1  {name: ssh, port: 22, note: b}     {name: web, port: 80}     {name: ssh, port: 22}
//! 2                                                               {name: web, port: 8080}
//!
//! sources(before, sent)  = [1, 0]         decoding has reordered the rules
//! origins(after, before) = [none, 0, 1]   dns is new, ssh is equal, and web is the most similar rule of its name
//! ```
//!
//! `merge` follows both results back, from `after[2]` to `before[1]` to `sent[0]`, and writes only the port of `web`.
//!
//! Both functions pair the equal items first, and then the most similar of the rest. Items have no identity, so the
//! second step is a guess. Where two partners fit equally well, positions decide, and the result has a `Tie`.
//! `unknown_fields` lets no field rest on a guess, so it refuses this example: the rules with a `note` have moved.
//!
//! In this file, `item` is a position in the later list, and `old` one in the earlier list.

use informer_core::__private::number::parse_value;
use serde_json::Value;
use serde_json::value::RawValue;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// The changed items of a list share this many comparisons. A request can have 100,000 items, and comparing each with
/// every other would outlast its timeout. Up to 1,024 changed items still get `MAX_CANDIDATES` each.
const COMPARISONS: usize = 1 << 16;

/// However long the list is, an item gets a candidate on each side of its position, since it can have moved either way.
const MIN_CANDIDATES: usize = 2;

/// A comparison takes time in proportion to the item's size, so a short list of large items needs a bound too. The
/// candidates with the rarest values come first, so those beyond the bound are the least likely.
const MAX_CANDIDATES: usize = 64;

/// The partner of each item of the later list, and the pairs that would have fitted as well.
pub(crate) struct Pairing<P> {
    pub(crate) partners: Vec<Option<P>>,
    pub(crate) ties: Vec<Tie>,
}

/// A pair that has lost to another one only by the positions of its items.
pub(crate) struct Tie {
    pub(crate) item: usize,
    pub(crate) old: usize,
}

/// The item of the request from which a typed item was decoded.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(crate) at: usize,
    /// False if a different typed item could have come from it.
    pub(crate) is_certain: bool,
}

/// One value inside an item, hashed with its path. Items are similar if they share features.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Feature {
    /// The hash of `ports[] = 80`. It ignores the positions in nested lists, which may be sets.
    unplaced: u64,
    /// The hash of `ports[2] = 80`.
    placed: u64,
}

/// The path of an item itself.
const ROOT: Feature = Feature { unplaced: 0, placed: 0 };

/// The features of one item, sorted.
type Features = Vec<Feature>;

/// The pairs that have been found so far.
struct Pairs {
    /// For each item, the position of its partner in the earlier list.
    partners: Vec<Option<usize>>,
    /// For each item of the earlier list, whether it has a partner.
    is_taken: Vec<bool>,
    ties: Vec<Tie>,
}

/// A possible pair. The best one sorts first, so the order of the fields matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    similarity: Reverse<Similarity>,
    places_moved: usize,
    item: usize,
    old: usize,
}

/// How much two items have in common. The first field counts most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Similarity {
    shared_values: usize,
    /// The shared values that also have the same positions in nested lists.
    unmoved_values: usize,
}

/// How the members of an object differ from those of an earlier object.
struct Edit {
    kept: usize,
    added: usize,
    /// Changed or removed.
    altered: usize,
}

/// Pairs typed items with those of the request. Decoding drops and adds members, and a set reorders its items.
pub(crate) fn sources(typed: &[&RawValue], sent: &[&RawValue]) -> Pairing<Source> {
    let mut items = Vec::from_iter(typed.iter().map(|item| features(&parse(item))));
    let mut earlier = Vec::from_iter(sent.iter().map(|item| features(&parse(item))));
    keep_decoded_values(&mut items, &mut earlier);

    let mut pairs = Pairs::of_equal(&items, &earlier);
    pairs.add_similar(&items, &earlier, |_, _| true);

    // Two different items can be left with the same features. Either source would then fit either item.
    let copies = count(texts(typed));
    let typed_lookalikes = count(&items);
    let sent_lookalikes = count(&earlier);
    let mut sources = Vec::new();
    for (item, partner) in pairs.partners.into_iter().enumerate() {
        let features = &items[item];
        let own_copies = copies.get(typed[item].get());
        let is_distinct = typed_lookalikes.get(features) == own_copies && sent_lookalikes.get(features) == own_copies;
        sources.push(partner.map(|at| Source { at, is_certain: is_distinct && *features == earlier[at] }));
    }

    // `merge` checks uncertain sources by decoding its result. That cannot show which of two copies a set has dropped.
    pairs.ties.retain(|tie| !pairs.is_taken[tie.old]);
    Pairing { partners: sources, ties: pairs.ties }
}

/// Removes the values that decoding has dropped or added, since they make an item differ from its own source.
fn keep_decoded_values(typed: &mut [Features], sent: &mut [Features]) {
    let in_typed = count(typed.iter().flatten().map(|feature| feature.unplaced));
    let in_sent = count(sent.iter().flatten().map(|feature| feature.unplaced));
    for features in typed.iter_mut().chain(sent) {
        features.retain(|feature| {
            let times_typed = in_typed.get(&feature.unplaced).copied().unwrap_or(0);
            let times_sent = in_sent.get(&feature.unplaced).copied().unwrap_or(0);
            let was_dropped = times_typed == 0;
            let is_default = times_typed > times_sent;
            !was_dropped && !is_default
        });
    }
}

/// Finds the position in `before` of each item that a mutator has left. A new item has none.
pub(crate) fn origins(after: &[&RawValue], before: &[&RawValue]) -> Pairing<usize> {
    // One serializer has written both lists, so an unchanged item has the same text.
    let mut pairs = Pairs::of_equal(&texts(after), &texts(before));

    // An insertion or a removal shifts the items behind it, but they still follow the same unchanged item.
    let anchors = last_unchanged(pairs.partners.iter().copied());
    let old_anchors = last_unchanged((0..before.len()).map(|old| pairs.is_taken[old].then_some(old)));

    let values = Vec::from_iter(after.iter().map(|item| parse(item)));
    let old_values = Vec::from_iter(before.iter().map(|item| parse(item)));
    let items = Vec::from_iter(values.iter().map(features));
    let earlier = Vec::from_iter(old_values.iter().map(features));
    let in_earlier = count(earlier.iter().flatten());

    // An edited item keeps its unknown fields, but a replacement must not inherit them.
    let may_be_edit = |item: usize, old: usize| {
        if let Some(name) = old_values[old].get("name") {
            return values[item]["name"] == *name;
        }
        let Some(edit) = Edit::between(&old_values[old], &values[item]) else { return item == old };
        let is_in_place = item == old || anchors[item] == old_anchors[old];
        if is_in_place {
            return edit.is_small();
        }

        // An item that has both changed and moved needs more evidence: a value that no other earlier item had.
        let identifies = |feature| in_earlier.get(feature) == Some(&1) && earlier[old].binary_search(feature).is_ok();
        edit.is_small() && edit.keeps_most() && items[item].iter().any(identifies)
    };
    pairs.add_similar(&items, &earlier, may_be_edit);
    pairs.forget_ties_of_equal_items(&texts(after));
    Pairing { partners: pairs.partners, ties: pairs.ties }
}

/// For each position of `before`, whether the values of the item now there speak for the earlier item and no other.
///
/// The item must have kept a value, if it had any, and must not have gained one that another position has lost. From
/// `[{name: a, port: 1}, {name: b, port: 2}]` to `[{name: a, port: 2}]`, the remaining item may be `b` with a new name.
pub(crate) fn keeps_content(after: &[&RawValue], before: &[&RawValue]) -> Vec<bool> {
    let values = |item: &RawValue| {
        let all = features(&parse(item)).into_iter().map(|feature| feature.unplaced);
        // Every object has the feature of its root, so that one is no evidence.
        HashSet::<u64>::from_iter(all.filter(|value| *value != ROOT.unplaced))
    };
    let changed = (0..before.len()).filter(|&at| after.get(at).is_none_or(|item| item.get() != before[at].get()));
    let changed = Vec::from_iter(
        changed.map(|at| (at, values(before[at]), after.get(at).copied().map(values).unwrap_or_default())),
    );
    let lost = HashSet::<&u64>::from_iter(changed.iter().flat_map(|(_, old, new)| old.difference(new)));

    let mut keeps = vec![true; before.len()];
    for (at, old, new) in &changed {
        let has_kept = old.is_empty() || !old.is_disjoint(new);
        keeps[*at] = has_kept && !new.difference(old).any(|gained| lost.contains(gained));
    }
    keeps
}

/// A hash without a random seed, so that all replicas pair a list in the same way.
pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

impl Pairs {
    /// Pairs the equal items. The steps before `add_equal_in_order` only choose among the copies of a repeated item.
    fn of_equal<K: Hash + Eq>(items: &[K], earlier: &[K]) -> Pairs {
        let mut pairs =
            Pairs { partners: vec![None; items.len()], is_taken: vec![false; earlier.len()], ties: Vec::new() };
        pairs.add_common_start(items, earlier);
        pairs.add_common_end(items, earlier);
        pairs.add_copies_in_place(items, earlier);
        pairs.add_equal_in_order(items, earlier);
        pairs.note_ties_of_copies(items, earlier);
        pairs
    }

    fn add_common_start<K: Eq>(&mut self, items: &[K], earlier: &[K]) {
        for at in 0..items.len().min(earlier.len()) {
            if items[at] != earlier[at] {
                break;
            }
            self.add(at, at);
        }
    }

    fn add_common_end<K: Eq>(&mut self, items: &[K], earlier: &[K]) {
        for (item, old) in (0..items.len()).rev().zip((0..earlier.len()).rev()) {
            // Removing duplicates keeps the first copy, and pairing from the end would choose the last.
            let is_duplicate = old > 0 && earlier[old - 1] == earlier[old];
            if items[item] != earlier[old] || is_duplicate {
                break;
            }
            self.add(item, old);
        }
    }

    /// Pairs copies by position if their number has changed: from `[a, a]` to `[b, a]`, the second `a` has stayed.
    fn add_copies_in_place<K: Hash + Eq>(&mut self, items: &[K], earlier: &[K]) {
        let copies = count(items);
        let old_copies = count(earlier);
        for (at, (value, old_value)) in items.iter().zip(earlier).enumerate() {
            if value == old_value && copies[value] != old_copies[value] {
                self.add(at, at);
            }
        }
    }

    /// Gives each unpaired item the first free item that equals it, so that copies keep their order.
    fn add_equal_in_order<K: Hash + Eq>(&mut self, items: &[K], earlier: &[K]) {
        let mut free_copies = HashMap::<&K, Vec<usize>>::new();
        for old in self.free().into_iter().rev() {
            free_copies.entry(&earlier[old]).or_default().push(old);
        }
        for item in self.unpaired() {
            if let Some(old) = free_copies.get_mut(&items[item]).and_then(Vec::pop) {
                self.add(item, old);
            }
        }
    }

    /// From `[a, a]` to `[a]`, either copy may be the one that has stayed.
    fn note_ties_of_copies<K: Hash + Eq>(&mut self, items: &[K], earlier: &[K]) {
        // One tie for each copy links them all. A tie for each pair of copies would take quadratic time.
        let remaining = HashMap::<&K, usize>::from_iter(items.iter().zip(0..));
        let mut missing = HashMap::new();
        for old in self.free() {
            if let Some(&item) = remaining.get(&earlier[old]) {
                self.ties.push(Tie { item, old });
                missing.insert(&earlier[old], old);
            }
        }
        for (item, value) in items.iter().enumerate() {
            if let Some(&old) = missing.get(value) {
                self.ties.push(Tie { item, old });
            }
        }
    }

    /// Two items that have ended up equal could swap their partners, and the list would have the same items.
    fn forget_ties_of_equal_items(&mut self, items: &[&str]) {
        let mut winners = vec![None; self.is_taken.len()];
        for (item, partner) in items.iter().zip(&self.partners) {
            if let Some(old) = *partner {
                winners[old] = Some(*item);
            }
        }
        self.ties.retain(|tie| winners[tie.old] != Some(items[tie.item]));
    }

    /// Pairs the remaining items that `may_pair` allows. The best pairs of the whole list go first, so that an early
    /// item cannot take the partner that fits a later item better.
    fn add_similar(&mut self, items: &[Features], earlier: &[Features], may_pair: impl Fn(usize, usize) -> bool) {
        let holders = self.free_holders(earlier);
        let unpaired = self.unpaired();
        let limit = (COMPARISONS / unpaired.len().max(1)).clamp(MIN_CANDIDATES, MAX_CANDIDATES);

        let mut candidates = Vec::new();
        for item in unpaired {
            let mut positions = nearest_holders(item, &items[item], &holders, limit);
            // An edit in place can have changed every value.
            if item < earlier.len() {
                positions.insert(item);
            }
            for old in positions {
                if !self.is_taken[old] && may_pair(item, old) {
                    let similarity = Reverse(Similarity::of(&items[item], &earlier[old]));
                    candidates.push(Candidate { similarity, places_moved: item.abs_diff(old), item, old });
                }
            }
        }

        candidates.sort_unstable();
        for equally_similar in candidates.chunk_by(|a, b| a.similarity == b.similarity) {
            // A candidate that has lost to a more similar one is no tie.
            let open = Vec::from_iter(equally_similar.iter().filter(|it| self.can_add(it.item, it.old)));
            for &Candidate { item, old, .. } in open {
                if self.can_add(item, old) {
                    self.add(item, old);
                } else {
                    self.ties.push(Tie { item, old });
                }
            }
        }
    }

    /// For each value, the ascending positions of the free earlier items that have it.
    fn free_holders(&self, earlier: &[Features]) -> HashMap<u64, Vec<usize>> {
        let mut holders = HashMap::<u64, Vec<usize>>::new();
        for old in self.free() {
            for repeats in earlier[old].chunk_by(|a, b| a.unplaced == b.unplaced) {
                holders.entry(repeats[0].unplaced).or_default().push(old);
            }
        }
        holders
    }

    /// Does nothing if either item has a partner.
    fn add(&mut self, item: usize, old: usize) {
        if self.can_add(item, old) {
            self.partners[item] = Some(old);
            self.is_taken[old] = true;
        }
    }

    fn can_add(&self, item: usize, old: usize) -> bool {
        self.partners[item].is_none() && !self.is_taken[old]
    }

    /// The items of the later list that have no partner.
    fn unpaired(&self) -> Vec<usize> {
        (0..self.partners.len()).filter(|item| self.partners[*item].is_none()).collect()
    }

    /// The items of the earlier list that have no partner.
    fn free(&self) -> Vec<usize> {
        (0..self.is_taken.len()).filter(|old| !self.is_taken[*old]).collect()
    }
}

/// Up to `limit` earlier items that share a value with `item`.
fn nearest_holders(
    item: usize,
    features: &Features,
    holders: &HashMap<u64, Vec<usize>>,
    limit: usize,
) -> BTreeSet<usize> {
    // A rare value, such as a port, says more than one that every item has, such as a protocol.
    let mut groups = Vec::from_iter(features.iter().filter_map(|feature| holders.get(&feature.unplaced)));
    groups.sort_by_key(|group| group.len());

    // Items seldom move far, so a large group contributes the holders around the item's own position.
    let mut nearest = Vec::new();
    for group in groups {
        let middle = group.partition_point(|old| *old < item);
        let start = middle.saturating_sub(limit / 2);
        let room = limit - nearest.len();
        nearest.extend(group[start..].iter().copied().take(room));
    }
    BTreeSet::from_iter(nearest)
}

impl Similarity {
    fn of(item: &Features, old: &Features) -> Self {
        let is_shared = |feature: &&Feature| old.binary_search_by_key(&feature.unplaced, |it| it.unplaced).is_ok();
        let is_unmoved = |feature: &&Feature| old.binary_search(feature).is_ok();
        Similarity {
            shared_values: item.iter().filter(is_shared).count(),
            unmoved_values: item.iter().filter(is_unmoved).count(),
        }
    }
}

impl Edit {
    /// `None` unless both values are objects.
    fn between(old: &Value, new: &Value) -> Option<Self> {
        let old = old.as_object()?;
        let new = new.as_object()?;
        let kept = new.iter().filter(|(name, value)| old.get(*name) == Some(value)).count();
        let added = new.keys().filter(|name| !old.contains_key(*name)).count();
        Some(Edit { kept, added, altered: old.len() - kept })
    }

    /// True for additions alone, or for a single change. Many kept members prove nothing, because they may be defaults.
    fn is_small(&self) -> bool {
        self.altered == 0 || self.altered + self.added == 1
    }

    fn keeps_most(&self) -> bool {
        self.kept > self.altered + self.added
    }
}

/// For each place, the earlier position of the last unchanged item up to there.
fn last_unchanged(positions: impl Iterator<Item = Option<usize>>) -> Vec<Option<usize>> {
    let mut anchors = Vec::from_iter(positions);
    for at in 1..anchors.len() {
        anchors[at] = anchors[at].or(anchors[at - 1]);
    }
    anchors
}

fn texts<'a>(list: &[&'a RawValue]) -> Vec<&'a str> {
    list.iter().map(|item| item.get()).collect()
}

/// An item without its `null` members.
fn parse(item: &RawValue) -> Value {
    let mut item: Value = parse_value(item.get()).unwrap_or_default();
    if let Some(members) = item.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    item
}

/// One feature for each scalar and each object in `item`, at any depth.
fn features(item: &Value) -> Features {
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

fn count<K: Hash + Eq>(keys: impl IntoIterator<Item = K>) -> HashMap<K, usize> {
    let mut counts = HashMap::new();
    for key in keys {
        *counts.entry(key).or_default() += 1;
    }
    counts
}
