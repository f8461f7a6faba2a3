//! [`Traces`]: tells an edit in place from a move, by where the values of a list's changed items have gone.
//!
//! A mutator's function shows only its result, and most results have several readings. An item counts as edited in
//! place unless it has taken over something that another item has lost, and has no more left of its own:
//!
//! ```text
//! before                        after                                 reading
//! {v, /db}     {v, /logs}       {v, /mnt/db}      {v, /mnt/logs}      in place
//! {v, /db}     {v, /logs}       {v, /x}           {v, /y}             in place, since nothing suggests a move
//! {v, /db}     {v, /logs}       {v, /mnt/logs}    {v, /mnt/db}        moved, since `logs` and `db` have
//! {v, 20}      {v, 10}          {v, 10Mi}         {v, 20Mi}           moved, since the old strings are their prefixes
//! {a, x:1.5}   {b, x:1.4}       {a, x:1.6}        {b, y:2.5}          in place, since a word counts less than a name
//! {a, 80}      {b, 81}          {a, 81}           {b, 80}             perhaps swapped and renamed
//! {a, /a, 80}  {b, /b, 81}      {a, /a, 81}       {b, /b, 80}         in place, by the name and the path
//! ```

use crate::features::{count, hash, nearest_holders, parse};
use crate::raw_json::RawJson;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// A longer string is not looked for at the ends of others, which bounds that search. Its words still count.
const MAX_AFFIX_BYTES: usize = 128;

/// What the changed positions of a list have held before and after a mutator.
pub(crate) struct Traces {
    before: Vec<Item>,
    after: Vec<Item>,
    is_unmoved: Vec<bool>,
    /// How many changed items of a name have a trace, in both lists together.
    holders: HashMap<(u64, Trace), usize>,
}

/// An item at a changed position. It is empty at the others, and where one list is shorter.
#[derive(Default)]
struct Item {
    /// The hash of the member `name`, or of its absence.
    name: u64,
    /// Of the other members. They are sorted, so that all replicas find the same rivals.
    traces: BTreeSet<Trace>,
}

/// Something that an item has in one of its fields.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Trace {
    /// The hash of its path, without the positions in nested lists.
    field: u64,
    value: u64,
    kind: TraceKind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum TraceKind {
    /// A number, a string or an empty object.
    Value,
    /// A string, or an earlier one that it starts or ends with.
    Affix,
    /// A word of a string, or an affix that starts with a digit. Most edits of a path or an image keep some words. But a
    /// word such as `5` also recurs by chance.
    Word,
    /// With only two values, a boolean often seems to have moved.
    Flag,
}

/// The strings that the changed items have had before the mutator, by their field and length.
#[derive(Default)]
struct EarlierStrings<'a>(BTreeMap<(u64, usize), HashSet<&'a str>>);

impl Traces {
    pub(crate) fn new(after: &[RawJson<'_>], before: &[RawJson<'_>]) -> Self {
        let changed_items = |list: &[RawJson<'_>], other: &[RawJson<'_>]| {
            Vec::from_iter((0..list.len().max(other.len())).map(|at| {
                let changed = list.get(at).filter(|item| other.get(at).is_none_or(|other| other.get() != item.get()));
                changed.map(|item| parse(*item))
            }))
        };
        let changed = [changed_items(before, after), changed_items(after, before)];
        let strings = EarlierStrings::of(changed[0].iter().flatten());
        let describe = |item: &Option<Value>| item.as_ref().map_or_else(Item::default, |item| Item::of(item, &strings));
        let [before, after] = changed.each_ref().map(|items| Vec::from_iter(items.iter().map(describe)));

        // An item's old values can also have gone to a new item. That is common for another name, as when a proxy takes
        // over a port, so only an item of the same name is a rival then.
        let has_come = has_rival(&after, &before, |_, _| true);
        let has_gone = has_rival(&before, &after, |item, rival| item.name == rival.name);
        let is_unmoved =
            has_come.into_iter().zip(has_gone).map(|(has_come, has_gone)| !has_come && !has_gone).collect();
        let named = before.iter().chain(&after).flat_map(|item| item.traces.iter().map(|trace| (item.name, *trace)));
        let holders = count(named);
        Traces { before, after, is_unmoved, holders }
    }

    /// False if the values suggest that the item at this position is not the one that was there.
    pub(crate) fn is_unmoved(&self, at: usize) -> bool {
        self.is_unmoved[at]
    }

    /// True if the changed item at this position has kept something that no other changed item of its name has had.
    pub(crate) fn is_told_apart(&self, at: usize) -> bool {
        let [old, new] = [&self.before[at], &self.after[at]];
        let mut kept = old.traces.intersection(&new.traces);
        old.name == new.name
            && kept.any(|trace| trace.kind != TraceKind::Flag && self.holders[&(old.name, *trace)] == 2)
    }

    pub(crate) fn name_before(&self, at: usize) -> u64 {
        self.before[at].name
    }

    pub(crate) fn name_after(&self, at: usize) -> u64 {
        self.after[at].name
    }
}

/// For each of `items`, whether it resembles another of `others` as much as the one at its own position. Only an item
/// that has handed over a value is a rival, since one that still has the value may have been copied.
fn has_rival(items: &[Item], others: &[Item], may_be_rival: impl Fn(&Item, &Item) -> bool) -> Vec<bool> {
    let mut givers = HashMap::<Trace, Vec<usize>>::new();
    for (at, (item, other)) in items.iter().zip(others).enumerate() {
        for trace in other.traces.difference(&item.traces) {
            givers.entry(*trace).or_default().push(at);
        }
    }

    let changed = items.iter().filter(|item| !item.traces.is_empty()).count();
    Vec::from_iter(items.iter().zip(others).enumerate().map(|(at, (item, own))| {
        let groups = item.traces.difference(&own.traces).filter_map(|trace| givers.get(trace));
        nearest_holders(at, groups, changed).into_iter().any(|giver| {
            let rival = &others[giver];
            may_be_rival(item, rival) && !item.is_closer_to(own, rival, &items[giver])
        })
    }))
}

impl Item {
    fn of(item: &Value, earlier: &EarlierStrings<'_>) -> Self {
        let mut traces = BTreeSet::new();
        for (field, value) in leaves(item) {
            let mut add = |value, kind| traces.insert(Trace { field, value, kind });
            let Some(text) = value.as_str() else {
                add(hash(value), if value.is_boolean() { TraceKind::Flag } else { TraceKind::Value });
                continue;
            };
            add(hash(text), TraceKind::Value);
            for affix in earlier.at_ends_of(field, text).chain([text]) {
                let is_number = affix.starts_with(|it: char| it.is_ascii_digit());
                add(hash(affix), if is_number { TraceKind::Word } else { TraceKind::Affix });
            }
            let mut previous = None;
            for word in text.to_lowercase().split(|it: char| !it.is_alphanumeric()).filter(|it| !it.is_empty()) {
                add(hash(word), TraceKind::Word);
                // Pairs of words tell `/a/b` from `/b/a`.
                if let Some(previous) = previous.replace(word) {
                    add(hash((previous, word)), TraceKind::Word);
                }
            }
        }
        Item { name: hash(&item["name"]), traces }
    }

    /// Compares how many fields speak for `own` and for `rival`. A value that `successor`, at the rival's position,
    /// still has does not speak for the rival.
    ///
    /// The name outweighs any words. Against values and affixes it only breaks a tie, because a mutator that numbers its items
    /// leaves each name in its place.
    fn is_closer_to(&self, own: &Item, rival: &Item, successor: &Item) -> bool {
        let has_own_name = self.name == own.name && self.name != rival.name;
        let all = [TraceKind::Value, TraceKind::Affix, TraceKind::Word];
        let rival_kinds: &[TraceKind] = if has_own_name { &[TraceKind::Value, TraceKind::Affix] } else { &all };
        let for_rival = self.count_fields_shared_with(rival, &[own, successor], rival_kinds);
        let for_own = self.count_fields_shared_with(own, &[rival], &all);
        for_own > for_rival || for_own == for_rival && has_own_name
    }

    /// Counts the fields in which this item shares a trace of these `kinds` with `one`, but with none of `others`.
    fn count_fields_shared_with(&self, one: &Item, others: &[&Item], kinds: &[TraceKind]) -> usize {
        let is_evidence =
            |trace: &&Trace| kinds.contains(&trace.kind) && others.iter().all(|other| !other.traces.contains(trace));
        let fields = self.traces.intersection(&one.traces).filter(is_evidence).map(|trace| trace.field);
        HashSet::<u64>::from_iter(fields).len()
    }
}

impl<'a> EarlierStrings<'a> {
    fn of(items: impl Iterator<Item = &'a Value>) -> Self {
        let mut strings = EarlierStrings::default();
        for (field, value) in items.flat_map(leaves) {
            if let Some(text) = value.as_str().filter(|text| (1..=MAX_AFFIX_BYTES).contains(&text.len())) {
                strings.0.entry((field, text.len())).or_default().insert(text);
            }
        }
        strings
    }

    /// The shorter strings of `field` with which `text` starts or ends. `x:1.20` does not start with `x:1.2`.
    fn at_ends_of<'t>(&self, field: u64, text: &'t str) -> impl Iterator<Item = &'t str> {
        let splits_number = move |at: usize| text.as_bytes()[at - 1..=at].iter().all(u8::is_ascii_digit);
        self.0.range((field, 0)..(field, text.len())).flat_map(move |(&(_, length), strings)| {
            let rest = text.len() - length;
            let ends = [
                text.get(..length).filter(|_| !splits_number(length)),
                text.get(rest..).filter(|_| !splits_number(rest)),
            ];
            ends.into_iter().flatten().filter(move |end| strings.contains(end))
        })
    }
}

/// The scalars and empty objects of `item`, apart from its name, each with the hash of its field.
fn leaves(item: &Value) -> Vec<(u64, &Value)> {
    let mut pending = match item.as_object() {
        Some(members) => {
            Vec::from_iter(members.iter().filter(|(name, _)| *name != "name").map(|(name, it)| (hash(name), it)))
        }
        None => vec![(0, item)],
    };
    let mut found = Vec::new();
    while let Some((field, value)) = pending.pop() {
        match value {
            Value::Null => {}
            Value::Array(items) => pending.extend(items.iter().map(|item| (field, item))),
            Value::Object(members) if !members.is_empty() => {
                pending.extend(members.iter().map(|(name, member)| (hash((field, name)), member)));
            }
            Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => found.push((field, value)),
        }
    }
    found
}
