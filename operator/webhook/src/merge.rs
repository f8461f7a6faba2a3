//! Carries a mutator's changes over to the request's JSON, and turns them into a patch.
//!
//! A typed object lacks the fields that its type does not know, and has zero values that the request lacks. So only its
//! difference from before the mutator counts. Members and items whose text is equal are not parsed.

use crate::pairing::{Source, origins, sources};
use crate::path::Path;
use crate::probe::{ListTypes, Probe};
use crate::raw_json::{Members, RawJson, list_text, object_text};
use crate::traces::Traces;
use crate::unknown_fields::{Decoded, EditedList};
use informer_core::__private::number::parse_value;
use serde_json::value::RawValue;
use serde_json::{Map, Result, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashSet};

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
struct Merger<'a> {
    caution: Caution,
    list_types: &'a ListTypes<'a>,
    /// The new `null` members that are written. The others are taken for a `None` without `skip_serializing_if`.
    data_nulls: BTreeSet<Path>,
    findings: Findings<'a>,
}

/// What an attempt has met that its result must be checked for.
#[derive(Default)]
struct Findings<'a> {
    has_guessed: bool,
    omitted_nulls: BTreeSet<Path>,
    /// Fields that the typed object lacks, in list items whose partner is not confirmed.
    fields_at_risk: BTreeSet<Path>,
    /// The parts of the request that the mutator has removed or replaced.
    discarded: Vec<Decoded<'a>>,
    /// The texts of the typed objects that are new or changed.
    written: HashSet<&'a str>,
    has_added: bool,
}

/// The result of a merge.
pub(crate) struct Merged {
    pub(crate) object: Box<RawValue>,
    pub(crate) risk: Option<Risk>,
}

/// Data of the request that the mutator has not seen, and that a merge may have lost.
pub(crate) enum Risk {
    /// The type lacks this field.
    UnknownField(Path),
    /// A projection has dropped this `null`, although its type can hold it.
    HiddenNull(Path),
}

/// Returns `sent` with the changes from `before` to `after`.
///
/// A result that rests on a guess is checked with `read`, which returns what the mutator's type makes of an object.
pub(crate) fn merge(
    sent: RawJson<'_>,
    before: RawJson<'_>,
    after: RawJson<'_>,
    read: &dyn Fn(RawJson<'_>) -> Option<Value>,
) -> Result<Merged> {
    let probe = Probe(read);
    let list_types = ListTypes::new(&probe, before);
    let is_faithful = |object: &RawValue| probe.meaning(RawJson::of(object)) == probe.meaning(after);
    let run = |caution, data_nulls| -> Result<_> {
        let mut merger = Merger { caution, list_types: &list_types, data_nulls, findings: Findings::default() };
        let object = merger.values(&Path::default(), Some(sent), Some(before), after)?;
        Ok((RawValue::from_string(object)?, merger.findings))
    };
    let attempt = |caution| {
        let (object, findings) = run(caution, BTreeSet::new())?;
        if findings.omitted_nulls.is_empty() || is_faithful(&object) {
            return Ok((object, findings));
        }
        run(caution, probe.data_nulls(after, findings.omitted_nulls))
    };

    let (mut object, mut findings) = attempt(Caution::OnlyChanges)?;
    if findings.has_guessed && !is_faithful(&object) {
        for caution in [Caution::WholeDefaults, Caution::WholeItems] {
            let larger = attempt(caution)?;
            if is_faithful(&larger.0) {
                (object, findings) = larger;
                break;
            }
        }
    }
    Ok(Merged { object, risk: findings.risk(sent, before, &probe) })
}

/// The JSON Patch from `sent` to `changed`.
pub(crate) fn patch(sent: &RawValue, changed: &RawValue) -> Result<json_patch::Patch> {
    let [sent, changed] = without_equal_parts(RawJson::of(sent), RawJson::of(changed))?;
    Ok(json_patch::diff(&sent, &changed))
}

fn is_null(value: RawJson<'_>) -> bool {
    value.get() == "null"
}

/// A member, unless it is `null`.
fn member<'a>(members: &Members<'a>, name: &str) -> Option<RawJson<'a>> {
    members.get(name).copied().filter(|value| !is_null(*value))
}

fn changed_names<'a>(before: &'a Members<'_>, after: &'a Members<'_>) -> impl Iterator<Item = &'a String> {
    let names = before.keys().chain(after.keys().filter(|name| !before.contains_key(*name)));
    names.filter(|name| before.get(*name).map(|it| it.get()) != after.get(*name).map(|it| it.get()))
}

impl<'a> Merger<'a> {
    /// Returns the text of the merged value. `None` stands for a missing member.
    fn values(
        &mut self,
        path: &Path,
        sent: Option<RawJson<'a>>,
        before: Option<RawJson<'a>>,
        after: RawJson<'a>,
    ) -> Result<String> {
        self.findings.has_added |= before.is_none();
        let is_default = sent.is_none() && before.is_some();
        let before = before.filter(|_| !is_default || self.caution == Caution::OnlyChanges);
        match after.get().as_bytes().first() {
            Some(b'{') => {
                self.findings.has_guessed |= is_default;
                self.findings.written.insert(after.get());
                let [sent, before] = [sent, before].map(|value| value.map(RawJson::members).unwrap_or_default());
                self.objects(path, sent, &before, &after.members())
            }
            Some(b'[') => {
                let [sent, before] = [sent, before].map(|value| value.map(RawJson::items).unwrap_or_default());
                self.lists(path, &sent, &before, &after.items())
            }
            _ => Ok(after.get().into()),
        }
    }

    fn objects(&mut self, path: &Path, sent: Members<'a>, before: &Members<'a>, after: &Members<'a>) -> Result<String> {
        let mut merged = BTreeMap::from_iter(sent.iter().map(|(name, value)| (name, Cow::Borrowed(value.get()))));
        for name in changed_names(before, after) {
            let path = path.member(name);
            let old = member(before, name);
            if let Some(new) = member(after, name) {
                merged.insert(name, Cow::Owned(self.values(&path, member(&sent, name), old, new)?));
                continue;
            }

            // If the mutator has seen no value here, then a value in the request is unknown to its type, and stays.
            if old.is_some() || !after.contains_key(name) && member(&sent, name).is_none() {
                merged.remove(name);
            }
            if let Some((sent, typed)) = member(&sent, name).zip(old) {
                self.findings.discarded.push(Decoded { path: path.clone(), sent, typed });
            }
            if let Some(&null) = after.get(name) {
                if self.data_nulls.contains(&path) {
                    merged.insert(name, Cow::Borrowed(null.get()));
                } else {
                    self.findings.omitted_nulls.insert(path);
                }
            }
        }
        object_text(&merged)
    }

    fn lists(
        &mut self,
        path: &Path,
        sent: &[RawJson<'a>],
        before: &[RawJson<'a>],
        after: &[RawJson<'a>],
    ) -> Result<String> {
        let is_ordered = || self.list_types.is_ordered(path);
        let path = &path.items();
        // Appending, the most common change, needs no pairing.
        let unchanged = before.iter().zip(after).take_while(|(old, new)| old.get() == new.get()).count();
        if unchanged == before.len() && unchanged == sent.len() {
            let mut merged = Vec::from_iter(sent.iter().map(|item| Cow::Borrowed(item.get())));
            for &added in &after[unchanged..] {
                merged.push(self.values(path, None, None, added)?.into());
            }
            return Ok(list_text(&merged));
        }
        let sources = sources(before, sent);
        let traces = Traces::new(after, before);
        let origins = origins(after, before, &traces, is_ordered);
        let list = EditedList { path, sent, before, after, sources: &sources, origins: &origins, traces: &traces };
        self.findings.fields_at_risk.extend(list.fields_at_risk());

        let sources = sources.partners;
        self.findings.has_guessed |= sources.iter().flatten().any(|source| !source.is_certain);
        let decoded =
            |old: usize, source: Source| Decoded { path: path.clone(), sent: sent[source.at], typed: before[old] };
        let mut unused = sources.clone();
        let mut merged = Vec::new();
        for (&item, origin) in after.iter().zip(origins.partners) {
            merged.push(match origin.and_then(|old| Some((old, unused[old].take()?))) {
                Some((old, source)) if !source.is_certain && self.caution == Caution::WholeItems => {
                    self.findings.fields_at_risk.extend(decoded(old, source).unknown_fields().paths());
                    self.values(path, None, None, item)?.into()
                }
                Some((old, source)) if before[old].get() == item.get() => Cow::Borrowed(sent[source.at].get()),
                Some((old, source)) => self.values(path, Some(sent[source.at]), Some(before[old]), item)?.into(),
                None => self.values(path, None, None, item)?.into(),
            });
        }
        let removed = unused.into_iter().enumerate().filter_map(|(old, source)| Some(decoded(old, source?)));
        self.findings.discarded.extend(removed);
        Ok(list_text(&merged))
    }
}

impl Findings<'_> {
    fn risk(mut self, sent: RawJson<'_>, before: RawJson<'_>, probe: &Probe<'_>) -> Option<Risk> {
        // What the mutator has removed in one place, it may have written in another.
        let mut nulls = BTreeSet::new();
        for part in &self.discarded {
            self.fields_at_risk.extend(part.moved_fields(&self.written));
            if self.has_added {
                nulls.extend(part.unknown_fields().nulls);
            }
        }
        let unknown = probe.first_unknown(sent, self.fields_at_risk).map(Risk::UnknownField);
        unknown.or_else(|| probe.first_hidden_null(before, nulls).map(Risk::HiddenNull))
    }
}

/// Parses two values, but not the parts that have the same text in both. The patch between them stays the same.
fn without_equal_parts(sent: RawJson<'_>, changed: RawJson<'_>) -> Result<[Value; 2]> {
    match [sent, changed].map(|value| value.get().as_bytes().first()) {
        [Some(b'{'), Some(b'{')] => without_equal_members(sent.members(), changed.members()),
        [Some(b'['), Some(b'[')] => without_equal_items(&sent.items(), &changed.items()),
        _ => Ok([parse_value(sent.get())?, parse_value(changed.get())?]),
    }
}

/// The patch compares items by their positions, so a `null` keeps the place of each equal item.
fn without_equal_items(sent: &[RawJson<'_>], changed: &[RawJson<'_>]) -> Result<[Value; 2]> {
    let mut sent_rest = Vec::new();
    let mut changed_rest = Vec::new();
    for (&old, &new) in sent.iter().zip(changed) {
        let [old, new] =
            if old.get() == new.get() { [Value::Null, Value::Null] } else { without_equal_parts(old, new)? };
        sent_rest.push(old);
        changed_rest.push(new);
    }
    for removed in sent.iter().skip(changed.len()) {
        sent_rest.push(parse_value(removed.get())?);
    }
    for added in changed.iter().skip(sent.len()) {
        changed_rest.push(parse_value(added.get())?);
    }
    Ok([sent_rest.into(), changed_rest.into()])
}

fn without_equal_members(sent: Members<'_>, mut changed: Members<'_>) -> Result<[Value; 2]> {
    let mut sent_rest = Map::new();
    let mut changed_rest = Map::new();
    for (name, old) in sent {
        match changed.remove(&name) {
            Some(new) if new.get() == old.get() => {}
            Some(new) => {
                let [old, new] = without_equal_parts(old, new)?;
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
