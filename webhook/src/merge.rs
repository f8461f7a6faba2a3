//! Carries a mutator's changes over to the request's JSON, and turns them into a patch.
//!
//! A typed object lacks the fields that its type does not know, and has zero values that the request lacks. So only its
//! difference from before the mutator counts. Members whose text is equal are not parsed.

use crate::pairing::{Pairing, Source, hash, origins, sources};
use crate::round_trips::join;
use crate::unknown_fields::UnknownFields;
use informer_core::__private::number::parse_value;
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Result, Value};
use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) type Members<'a> = BTreeMap<String, &'a RawValue>;

/// How much of the typed object a merge writes where it would have to guess.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caution {
    OnlyChanges,
    /// All of a changed object that the request lacks, since its default may differ from those of its members.
    WholeDefaults,
    /// Also all of a list item whose source is uncertain, as in a set of values that decoding normalises.
    WholeItems,
}

/// One attempt at a merge.
struct Merger {
    caution: Caution,
    has_guessed: bool,
    tied_fields: BTreeSet<String>,
}

/// The result of a merge.
pub(crate) struct Merged {
    pub(crate) object: Box<RawValue>,
    /// The paths of unknown fields that a tie may have put on the wrong item of a list.
    pub(crate) tied_fields: BTreeSet<String>,
}

/// Returns `sent` with the changes from `before` to `after`.
///
/// A result that rests on a guess is checked with `read`, which returns what the mutator's type makes of an object.
pub(crate) fn merge(
    sent: &RawValue,
    before: &RawValue,
    after: &RawValue,
    read: &dyn Fn(&RawValue) -> Option<Value>,
) -> Result<Merged> {
    let meaning = |object: &RawValue| read(object).as_ref().map(unordered_hash);
    let mut merger = Merger::new(Caution::OnlyChanges);
    let smallest = merger.values("", Some(sent), Some(before), after)?;
    if merger.has_guessed && meaning(&smallest) != meaning(after) {
        for caution in [Caution::WholeDefaults, Caution::WholeItems] {
            let mut merger = Merger::new(caution);
            let object = merger.values("", Some(sent), Some(before), after)?;
            if meaning(&object) == meaning(after) {
                return Ok(Merged { object, tied_fields: merger.tied_fields });
            }
        }
    }
    Ok(Merged { object: smallest, tied_fields: merger.tied_fields })
}

/// The JSON Patch from `sent` to `changed`.
pub(crate) fn patch(sent: &RawValue, changed: &RawValue) -> Result<json_patch::Patch> {
    let [sent, changed] = without_equal_members([sent, changed])?;
    Ok(json_patch::diff(&sent, &changed))
}

/// The members or elements of a value, or none if it has another type.
pub(crate) fn parts<'a, P: Default + Deserialize<'a>>(value: Option<&'a RawValue>) -> P {
    value.and_then(|value| serde_json::from_str(value.get()).ok()).unwrap_or_default()
}

/// A member that is `null` counts as missing, as a `None` without `skip_serializing_if` should.
fn member<'a>(members: &Members<'a>, name: &str) -> Option<&'a RawValue> {
    members.get(name).copied().filter(|value| value.get() != "null")
}

fn changed_names<'a>(before: &'a Members<'_>, after: &'a Members<'_>) -> impl Iterator<Item = &'a String> {
    let names = before.keys().chain(after.keys().filter(|name| !before.contains_key(*name)));
    names.filter(|name| member(before, name).map(RawValue::get) != member(after, name).map(RawValue::get))
}

impl Merger {
    fn new(caution: Caution) -> Self {
        Merger { caution, has_guessed: false, tied_fields: BTreeSet::new() }
    }

    /// `None` stands for a missing member.
    fn values(
        &mut self,
        path: &str,
        sent: Option<&RawValue>,
        before: Option<&RawValue>,
        after: &RawValue,
    ) -> Result<Box<RawValue>> {
        let is_default = sent.is_none() && before.is_some();
        let before = before.filter(|_| !is_default || self.caution == Caution::OnlyChanges);
        match after.get().as_bytes().first() {
            Some(b'{') => {
                self.has_guessed |= is_default;
                self.objects(path, parts(sent), &parts(before), &parts(Some(after)))
            }
            Some(b'[') => {
                self.lists(path, &parts::<Vec<_>>(sent), &parts::<Vec<_>>(before), &parts::<Vec<_>>(Some(after)))
            }
            _ => Ok(after.to_owned()),
        }
    }

    fn objects(
        &mut self,
        path: &str,
        sent: Members<'_>,
        before: &Members<'_>,
        after: &Members<'_>,
    ) -> Result<Box<RawValue>> {
        let mut merged = BTreeMap::from_iter(sent.iter().map(|(name, value)| (name, Cow::Borrowed(*value))));
        for name in changed_names(before, after) {
            match member(after, name) {
                Some(new) => {
                    let value = self.values(&join(path, name), member(&sent, name), member(before, name), new)?;
                    merged.insert(name, Cow::Owned(value))
                }
                None => merged.remove(name),
            };
        }
        to_raw_value(&merged)
    }

    fn lists(
        &mut self,
        path: &str,
        sent: &[&RawValue],
        before: &[&RawValue],
        after: &[&RawValue],
    ) -> Result<Box<RawValue>> {
        let path = &format!("{path}[]");
        // Appending, the most common change, needs no pairing.
        let unchanged = before.iter().zip(after).take_while(|(old, new)| old.get() == new.get()).count();
        if unchanged == before.len() && unchanged == sent.len() {
            let added = after[unchanged..].iter().map(|item| self.values(path, None, None, item));
            return to_raw_value(
                &sent.iter().map(|&item| Ok(item.to_owned())).chain(added).collect::<Result<Vec<_>>>()?,
            );
        }
        let sources = sources(before, sent);
        let origins = origins(after, before);
        let tied = tied_fields(sent, before, &sources, &origins);
        self.tied_fields.extend(tied.iter().map(|field| format!("{path}{field}")));

        let sources = sources.partners;
        self.has_guessed |= sources.iter().flatten().any(|source| !source.is_certain);
        let mut merged = Vec::new();
        for (item, origin) in after.iter().zip(origins.partners) {
            let is_trusted = |source: &Source| source.is_certain || self.caution != Caution::WholeItems;
            merged.push(match origin.zip(origin.and_then(|at| sources[at]).filter(is_trusted)) {
                Some((origin, source)) if before[origin].get() == item.get() => sent[source.at].to_owned(),
                Some((origin, source)) => self.values(path, Some(sent[source.at]), Some(before[origin]), item)?,
                None => self.values(path, None, None, item)?,
            });
        }
        to_raw_value(&merged)
    }
}

/// The unknown fields that would differ if a tie had gone the other way. One such tie in a list is enough to warn.
fn tied_fields(
    sent: &[&RawValue],
    before: &[&RawValue],
    sources: &Pairing<Source>,
    origins: &Pairing<usize>,
) -> BTreeSet<String> {
    // Most items are in no tie, and some are in many.
    let cache = Vec::from_iter(sent.iter().map(|_| OnceCell::new()));
    let of_sent = |at: usize, typed: usize| cache[at].get_or_init(|| UnknownFields::of(sent[at], before[typed]));
    let none = UnknownFields::default();
    let of_typed = |typed: usize| sources.partners[typed].map_or(&none, |source| of_sent(source.at, typed));
    let of_mutated = |item: usize| origins.partners[item].map_or(&none, of_typed);

    let of_mutator = origins.ties.iter().map(|tie| of_mutated(tie.item).differences(of_typed(tie.old)));
    let of_decoding = sources.ties.iter().map(|tie| of_typed(tie.item).differences(of_sent(tie.old, tie.item)));
    of_mutator.chain(of_decoding).find(|fields| !fields.is_empty()).unwrap_or_default()
}

/// Ignores `null` members, and the order of lists, which differs between two equal `HashSet`s.
fn unordered_hash(value: &Value) -> u64 {
    match value {
        Value::Array(items) => hash(items.iter().map(unordered_hash).fold(0, u64::wrapping_add)),
        Value::Object(members) => {
            let present = members.iter().filter(|(_, member)| !member.is_null());
            hash(present.map(|(name, member)| hash((name, unordered_hash(member)))).fold(1, u64::wrapping_add))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => hash(value),
    }
}

fn without_equal_members(pair: [&RawValue; 2]) -> Result<[Value; 2]> {
    if !pair.iter().all(|value| value.get().starts_with('{')) {
        return Ok([parse_value(pair[0].get())?, parse_value(pair[1].get())?]);
    }
    let [sent, mut changed] = pair.map(|value| parts::<Members<'_>>(Some(value)));
    let mut sent_rest = Map::new();
    let mut changed_rest = Map::new();
    for (name, old) in sent {
        match changed.remove(&name) {
            Some(new) if new.get() == old.get() => {}
            Some(new) => {
                let [old, new] = without_equal_members([old, new])?;
                sent_rest.insert(name.clone(), old);
                changed_rest.insert(name, new);
            }
            None => _ = sent_rest.insert(name, parse_value(old.get())?),
        }
    }
    for (name, added) in changed {
        changed_rest.insert(name, parse_value(added.get())?);
    }
    Ok([sent_rest.into(), changed_rest.into()])
}

#[cfg(test)]
mod tests;
