//! Carries a mutator's changes over to the request's JSON, and turns them into a patch.
//!
//! A typed object lacks the fields that its type does not know, and has zero values that the request lacks. So only its
//! difference from before the mutator counts. Members whose text is equal are not parsed.

use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Map, Result, Value};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

type Members<'a> = BTreeMap<String, &'a RawValue>;

/// Returns `sent` with the changes from `before` to `after`. `None` stands for a missing member.
pub(crate) fn merge(sent: Option<&RawValue>, before: Option<&RawValue>, after: &RawValue) -> Result<Box<RawValue>> {
    match after.get().as_bytes().first() {
        Some(b'{') => merge_objects(parts(sent), &parts(before), &parts(Some(after))),
        Some(b'[') => merge_lists(&parts::<Vec<_>>(sent), &parts::<Vec<_>>(before), &parts::<Vec<_>>(Some(after))),
        _ => Ok(after.to_owned()),
    }
}

/// The JSON Patch from `sent` to `changed`.
pub(crate) fn patch(sent: &RawValue, changed: &RawValue) -> Result<json_patch::Patch> {
    let [sent, changed] = without_equal_members([sent, changed])?;
    Ok(json_patch::diff(&sent, &changed))
}

/// The members or elements of a value, or none if it has another type.
fn parts<'a, P: Default + Deserialize<'a>>(value: Option<&'a RawValue>) -> P {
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

fn merge_objects(sent: Members<'_>, before: &Members<'_>, after: &Members<'_>) -> Result<Box<RawValue>> {
    let mut merged = BTreeMap::from_iter(sent.iter().map(|(name, value)| (name, Cow::Borrowed(*value))));
    for name in changed_names(before, after) {
        match member(after, name) {
            Some(value) => merged.insert(name, Cow::Owned(merge(member(&sent, name), member(before, name), value)?)),
            None => merged.remove(name),
        };
    }
    to_raw_value(&merged)
}

fn merge_lists(sent: &[&RawValue], before: &[&RawValue], after: &[&RawValue]) -> Result<Box<RawValue>> {
    let sources = pair(before, sent);
    let is_reordered = sources.iter().enumerate().any(|(at, source)| source.is_some_and(|source| source != at));
    let mut merged = Vec::new();
    for (element, origin) in after.iter().zip(pair(after, before)) {
        // A type such as a set can reorder or drop elements while it is decoded.
        let source =
            origin.and_then(|at| if is_reordered || sent.len() != before.len() { sources[at] } else { Some(at) });
        merged.push(match origin.zip(source) {
            Some((origin, source)) if before[origin].get() == element.get() => sent[source].to_owned(),
            Some((origin, source)) => merge(Some(sent[source]), Some(before[origin]), element)?,
            None => merge(None, None, element)?,
        });
    }
    to_raw_value(&merged)
}

/// Finds the position in `earlier` of each of `elements`: by equality, then by `name`, and then, without a name, by being in
/// the same place and differing in one member.
fn pair(elements: &[&RawValue], earlier: &[&RawValue]) -> Vec<Option<usize>> {
    let identities: [fn(&RawValue) -> Option<&str>; 2] = [|element| Some(element.get()), name];
    let mut origins = vec![None; elements.len()];
    let mut is_taken = vec![false; earlier.len()];
    for identity in identities {
        let mut free = BTreeMap::<_, VecDeque<usize>>::new();
        for at in (0..earlier.len()).filter(|at| !is_taken[*at]) {
            if let Some(identity) = identity(earlier[at]) {
                free.entry(identity).or_default().push_back(at);
            }
        }
        for (origin, element) in origins.iter_mut().zip(elements).filter(|(origin, _)| origin.is_none()) {
            *origin = identity(element).and_then(|identity| free.get_mut(identity)?.pop_front());
            if let Some(at) = *origin {
                is_taken[at] = true;
            }
        }
    }
    for (at, (element, old)) in elements.iter().zip(earlier).enumerate() {
        let is_unpaired = origins[at].is_none() && !is_taken[at] && name(old).is_none();
        if is_unpaired && changed_names(&parts(Some(old)), &parts(Some(element))).count() == 1 {
            origins[at] = Some(at);
        }
    }
    origins
}

fn name(element: &RawValue) -> Option<&str> {
    member(&parts(Some(element)), "name").map(RawValue::get)
}

fn without_equal_members(pair: [&RawValue; 2]) -> Result<[Value; 2]> {
    if !pair.iter().all(|value| value.get().starts_with('{')) {
        return Ok([serde_json::from_str(pair[0].get())?, serde_json::from_str(pair[1].get())?]);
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
            None => _ = sent_rest.insert(name, serde_json::from_str(old.get())?),
        }
    }
    for (name, added) in changed {
        changed_rest.insert(name, serde_json::from_str(added.get())?);
    }
    Ok([sent_rest.into(), changed_rest.into()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_changes_reach_the_object_and_its_patch() {
        let cases = json!({
            "zero values and unknown fields": [{"x": 1}, {"n": 0, "o": null}, {"n": 0, "o": "set"}, {"x": 1, "o": "set"}],
            "a missing parent": [{}, {"p": {"n": 0}}, {"p": {"n": 0, "a/b": 1}}, {"p": {"a/b": 1}}],
            "a removal": [{"x": null, "o": 1}, {"o": 1}, {"o": null}, {"x": null}],
            "a new value with a None": [{}, {}, {"l": [{"a": 1, "b": null}]}, {"l": [{"a": 1}]}],
            "an insertion before a changed element": [
                [{"name": "a", "x": 1}, {"name": "b", "x": 2}], [{"name": "a"}, {"name": "b"}],
                [{"name": "new"}, {"name": "b", "v": 1}, {"name": "a"}],
                [{"name": "new"}, {"name": "b", "x": 2, "v": 1}, {"name": "a", "x": 1}],
            ],
            "a replaced element": [[{"name": "a", "x": 1}], [{"name": "a"}], [{"name": "b"}], [{"name": "b"}]],
            "an edit without a name": [[{"k": 1, "x": 1}], [{"k": 1, "n": 0}], [{"k": 2, "n": 0}], [{"k": 2, "x": 1}]],
            "a set": [["c", "a"], ["a", "c"], ["b", "c"], ["b", "c"]],
        });
        for (case, values) in cases.as_object().unwrap() {
            let [sent, before, after] = [0, 1, 2].map(|at| to_raw_value(&values[at]).unwrap());
            let merged = merge(Some(&sent), Some(&before), &after).unwrap();
            let mut patched = values[0].clone();
            json_patch::patch(&mut patched, &patch(&sent, &merged).unwrap()).unwrap();
            assert_eq!(patched, values[3], "{case}");
        }
    }
}
