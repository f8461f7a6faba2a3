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
//! Both functions pair the equal items first, and the most similar of the rest last. Items have no identity, so that
//! step is a guess. Where two partners fit equally well, positions decide, and the result has a `Tie`. In between,
//! `origins` pairs the items that were edited in place.
//! `unknown_fields` lets no field rest on a guess, so it refuses this example: the rules with a `note` have moved.
//!
//! In this file, `item` is a position in the later list, and `old` one in the earlier list.

use crate::features::{Feature, Features, count, features, nearest_holders, parse};
use crate::raw_json::RawJson;
use crate::traces::Traces;
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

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
    /// Equal, or a string that has only got a prefix or a suffix.
    kept: usize,
    added: usize,
    /// Changed or removed.
    altered: usize,
}

/// Pairs typed items with those of the request. Decoding drops and adds members, and a set reorders its items.
pub(crate) fn sources(typed: &[RawJson<'_>], sent: &[RawJson<'_>]) -> Pairing<Source> {
    let mut items = Vec::from_iter(typed.iter().map(|item| features(&parse(*item))));
    let mut earlier = Vec::from_iter(sent.iter().map(|item| features(&parse(*item))));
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
///
/// `is_ordered` is false for a set, whose items can move with any edit.
pub(crate) fn origins(
    after: &[RawJson<'_>],
    before: &[RawJson<'_>],
    traces: &Traces,
    is_ordered: impl Fn() -> bool,
) -> Pairing<usize> {
    // One serializer has written both lists, so an unchanged item has the same text.
    let mut pairs = Pairs::of_equal(&texts(after), &texts(before));

    // An insertion or a removal shifts the items behind it, but they still follow the same unchanged item.
    let anchors = last_unchanged(pairs.partners.iter().copied());
    let old_anchors = last_unchanged((0..before.len()).map(|old| pairs.is_taken[old].then_some(old)));

    let values = Vec::from_iter(after.iter().map(|item| parse(*item)));
    let old_values = Vec::from_iter(before.iter().map(|item| parse(*item)));
    let items = Vec::from_iter(values.iter().map(features));
    let earlier = Vec::from_iter(old_values.iter().map(features));
    let in_earlier = count(earlier.iter().flatten());

    // An edited item keeps its unknown fields, but a replacement must not inherit them.
    let may_be_edit = |item: usize, old: usize| {
        if let Some(name) = old_values[old].get("name") {
            return values[item]["name"] == *name;
        }
        let Some(edit) = Edit::between(&old_values[old], &values[item]) else { return item == old };
        // An item that has changed much, or has both changed and moved, needs a value that no other earlier item had.
        let identifies = |feature| in_earlier.get(feature) == Some(&1) && earlier[old].binary_search(feature).is_ok();
        let is_identified = || edit.keeps_most() && items[item].iter().any(identifies);
        if item == old {
            // In a list of one item, even a default is such a value.
            edit.is_small() || earlier.len() > 1 && is_identified()
        } else {
            edit.is_small() && (anchors[item] == old_anchors[old] || is_identified())
        }
    };
    pairs.add_edits_in_place(traces, may_be_edit, is_ordered);
    pairs.add_similar(&items, &earlier, may_be_edit);
    pairs.forget_ties_of_equal_items(&texts(after));
    Pairing { partners: pairs.partners, ties: pairs.ties }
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

    /// Pairs each changed item with the one that was at its position, unless another reading is as simple.
    ///
    /// Among items of one name, an edit of each is simpler than a swap and an edit of each. But if one of them was
    /// added or removed, it could be any, so an item must then have kept something that the others lack.
    fn add_edits_in_place(
        &mut self,
        traces: &Traces,
        may_pair: impl Fn(usize, usize) -> bool,
        is_ordered: impl Fn() -> bool,
    ) {
        let mut edited = self.unpaired();
        edited.retain(|&at| self.is_taken.get(at) == Some(&false) && traces.is_unmoved(at) && may_pair(at, at));

        let is_surplus = |at: &usize| edited.binary_search(at).is_err();
        let added = self.unpaired().into_iter().filter(is_surplus).map(|at| traces.name_after(at));
        let removed = self.free().into_iter().filter(is_surplus).map(|at| traces.name_before(at));
        let surplus = HashSet::<u64>::from_iter(added.chain(removed));
        let namesakes = count(edited.iter().map(|&at| traces.name_before(at)));
        for at in edited {
            let name = traces.name_before(at);
            if traces.is_told_apart(at) || !surplus.contains(&name) && (namesakes[&name] == 1 || is_ordered()) {
                self.add(at, at);
            }
        }
    }

    /// Pairs the remaining items that `may_pair` allows. The best pairs of the whole list go first, so that an early
    /// item cannot take the partner that fits a later item better.
    fn add_similar(&mut self, items: &[Features], earlier: &[Features], may_pair: impl Fn(usize, usize) -> bool) {
        let holders = self.free_holders(earlier);
        let unpaired = self.unpaired();

        let mut candidates = Vec::new();
        for &item in &unpaired {
            let groups = items[item].iter().filter_map(|feature| holders.get(&feature.unplaced));
            let mut positions = nearest_holders(item, groups, unpaired.len());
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
        let is_kept = |old: &Value, new: &Value| match (old.as_str(), new.as_str()) {
            (Some(old), Some(new)) if !old.is_empty() => new.starts_with(old) || new.ends_with(old),
            _ => old == new,
        };
        let kept = new.iter().filter(|(name, value)| old.get(*name).is_some_and(|old| is_kept(old, value))).count();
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

fn texts<'a>(list: &[RawJson<'a>]) -> Vec<&'a str> {
    list.iter().map(|item| item.get()).collect()
}
