//! Finds the fields that decoding has dropped, and those of them that a mutator's edit of a list puts at risk.
//!
//! A mutator's edit is refused only if an unknown field could end up on the wrong item.

use crate::features::hash;
use crate::pairing::{Pairing, Source, sources};
use crate::path::Path;
use crate::raw_json::RawJson;
use crate::traces::Traces;
use informer_core::__private::number::parse_value;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// A part of the request, and what decoding has made of it.
pub(crate) struct Decoded<'a> {
    pub(crate) path: Path,
    pub(crate) sent: RawJson<'a>,
    pub(crate) typed: RawJson<'a>,
}

/// The members of a part of the request, at any depth, that its typed value lacks.
#[derive(Default)]
pub(crate) struct UnknownFields {
    /// The hashes of the values at each path.
    values: BTreeMap<Path, Vec<u64>>,
    /// The members that are `null`. Most of them are not data.
    pub(crate) nulls: BTreeSet<Path>,
}

/// A list in the request, and before and after the mutator, with the pairs of its items.
pub(crate) struct EditedList<'a> {
    /// The path of the items.
    pub(crate) path: &'a Path,
    pub(crate) sent: &'a [RawJson<'a>],
    pub(crate) before: &'a [RawJson<'a>],
    pub(crate) after: &'a [RawJson<'a>],
    pub(crate) sources: &'a Pairing<Source>,
    pub(crate) origins: &'a Pairing<usize>,
    pub(crate) traces: &'a Traces,
}

impl EditedList<'_> {
    /// The unknown fields whose item is not confirmed by both its position and its content.
    ///
    /// Neither is enough alone. From `[a, b]` to `[b, c]`, the mutator may have removed `a` and appended `c`, or renamed
    /// both. From `[a, b]` to `[a, b]` with each other's values, it may have swapped the items and their names.
    ///
    /// If it has only inserted items, or only removed some, the order of the others counts as their position.
    pub(crate) fn fields_at_risk(&self) -> BTreeSet<Path> {
        let EditedList { path, sent, before, after, sources, origins, traces } = *self;

        // Most items are in no tie, and some are in many.
        let cache = Vec::from_iter(sent.iter().map(|_| OnceCell::new()));
        let of_sent = |at: usize, typed: usize| {
            cache[at]
                .get_or_init(|| Decoded { path: path.clone(), sent: sent[at], typed: before[typed] }.unknown_fields())
        };
        let none = UnknownFields::default();
        let of_typed = |typed: usize| sources.partners[typed].map_or(&none, |source| of_sent(source.at, typed));
        let of_mutated = |item: usize| origins.partners[item].map_or(&none, of_typed);

        let is_confirmed = |at: usize| origins.partners.get(at) == Some(&Some(at)) && traces.is_unmoved(at);
        // The missing items were removed only if no remaining item can be one of them.
        let is_truncated = after.len() < before.len() && (0..after.len()).all(is_confirmed);
        let are_all_confirmed = is_truncated || only_adds(before, after) || only_adds(after, before);
        let unconfirmed = (0..before.len()).filter(|old| !are_all_confirmed && !is_confirmed(*old));
        let mut fields = BTreeSet::from_iter(unconfirmed.flat_map(|old| of_typed(old).paths()));

        // Content confirms nothing if another item fits as well. That matters where the two have different fields.
        for tie in &origins.ties {
            fields.extend(of_mutated(tie.item).differences(of_typed(tie.old)));
        }
        for tie in &sources.ties {
            fields.extend(of_typed(tie.item).differences(of_sent(tie.old, tie.item)));
        }
        fields
    }
}

/// True if `whole` has the items of `part` in their order, and no other item that equals one of them.
fn only_adds(part: &[RawJson<'_>], whole: &[RawJson<'_>]) -> bool {
    let part = Vec::from_iter(part.iter().map(|item| item.get()));
    let texts = HashSet::<&str>::from_iter(part.iter().copied());
    whole.iter().map(|item| item.get()).filter(|text| texts.contains(text)).eq(part)
}

impl<'a> Decoded<'a> {
    pub(crate) fn unknown_fields(&self) -> UnknownFields {
        let mut fields = UnknownFields::default();
        fields.collect(self);
        fields
    }

    /// The unknown fields of each object in this part whose typed value is among the texts in `written`.
    pub(crate) fn moved_fields(&self, written: &HashSet<&str>) -> BTreeSet<Path> {
        if self.typed.get() != "{}" && written.contains(self.typed.get()) {
            return self.unknown_fields().paths().collect();
        }
        self.children().iter().flat_map(|child| child.moved_fields(written)).collect()
    }

    /// The members or items that both values have.
    fn children(&self) -> Vec<Decoded<'a>> {
        let mut children = Vec::new();
        if self.typed.get().starts_with('{') {
            let known = self.typed.members();
            for (name, sent) in self.sent.members() {
                children.extend(known.get(&name).map(|&typed| Decoded { path: self.path.member(&name), sent, typed }));
            }
        } else if self.typed.get().starts_with('[') {
            let sent = self.sent.items();
            let items = self.typed.items();
            for (&typed, source) in items.iter().zip(sources(&items, &sent).partners) {
                children.extend(source.map(|source| Decoded { path: self.path.items(), sent: sent[source.at], typed }));
            }
        }
        children
    }
}

impl UnknownFields {
    pub(crate) fn paths(&self) -> impl Iterator<Item = Path> {
        self.values.keys().cloned()
    }

    /// The paths at which two items have different values, or only one has a value.
    fn differences(&self, other: &Self) -> Vec<Path> {
        let paths = self.values.keys().chain(other.values.keys());
        paths.filter(|path| self.values.get(*path) != other.values.get(*path)).cloned().collect()
    }

    fn collect(&mut self, part: &Decoded<'_>) {
        if part.typed.get().starts_with('{') {
            let known = part.typed.members();
            let sent = part.sent.members();
            for (name, member) in sent.into_iter().filter(|(name, _)| !known.contains_key(name)) {
                let path = part.path.member(&name);
                match member.get() {
                    "null" => {
                        self.nulls.insert(path);
                    }
                    // It holds no data, and a type that has the field often leaves it out.
                    "[]" => {}
                    text => self.values.entry(path).or_default().push(hash(parse_value(text).unwrap_or_default())),
                }
            }
        }
        for child in part.children() {
            self.collect(&child);
        }
    }
}
