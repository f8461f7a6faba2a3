//! [`Search`]: finds the rejected `null` members of a struct with `flatten`, or of a tagged or untagged enum.
//!
//! serde buffers such a container, and does not say which member it has rejected. So the search removes all nulls, and
//! then puts back the nulls that are data. It learns about the type from *trials*, each of which deserializes the whole
//! object.
//!
//! ```text
//! struct Spec { #[serde(flatten)] note: Note, extra: Value, values: Value }
//! struct Note { #[serde(default)] text: String }
//!
//! step                             container                                           result of the trial
//!                                  {"text":null, "extra":null, "values":{"a":null}}
//! 1. remove all nulls              {                           "values":{}        }    /extra is missing
//! 2. put back the required nulls   {             "extra":null, "values":{}        }    it fits
//! 3. is `values` a Value?          {             "extra":null, "values":{<marker>}}    the marker is rejected, so yes
//! 4. put back the nulls inside it  {             "extra":null, "values":{"a":null}}    it fits
//! ```
//!
//! Step 3 is needed because a type can fit with a null, and still lose data. A flattened `Option` or an untagged enum
//! swallows the error, and becomes `None` or another variant. Such a type swallows the error of the [`MARKER`] too, so
//! it gets no null back.
//!
//! A *path* is a JSON pointer from the container, in which index 0 stands for all elements of a list. The path of a
//! null looks like `/values/a`. The path of a member that contains nulls ends with a slash, like `/values/`.

use crate::decode::parent::{MARKER, Misfit, Probe, segment};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Map, Value, json};

/// After this many trials in steps 3 and 4, a search tests no further member. The remaining nulls stay removed.
///
/// Each member that is an object with nulls costs a trial, so without a limit a large flattened map of objects would
/// take quadratic time. A `Value` costs two trials, so a search finds at most 16. The documentation of `projection!`
/// has a number that follows from this one.
const MAX_TRIALS: usize = 32;

/// After this many trials in one object, each further container gets step 1 alone, and so loses all its null members.
///
/// Each container of a long list needs its own trials. An earlier result cannot be reused, because the type may differ.
/// A container with one `Value` costs three trials, which gives the 50 in the documentation of `projection!`.
const MAX_TRIALS_PER_OBJECT: usize = 150;

/// The searches in one object.
pub(super) struct Search {
    probe: Probe,
    /// The trials so far, in all containers.
    trials: usize,
}

impl Search {
    pub(super) fn new(probe: Probe) -> Self {
        Search { probe, trials: 0 }
    }

    /// Removes the rejected nulls from the container at `pointer`. Returns true if it has removed a null.
    pub(super) fn remove_rejected(&mut self, object: &mut Value, pointer: &str) -> bool {
        // Step 1: remove all nulls, and note their paths.
        let original = object.pointer_mut(pointer).map(Value::take).unwrap_or_default();
        let mut removed = BTreeSet::new();
        let without_nulls = copy_without(&original, "", &mut |path| {
            removed.insert(String::from(path));
            true
        });
        let mut container = Container { object, pointer, original };
        container.set(without_nulls);

        // Putting back the only path would give the original, which does not fit.
        let has_choice = removed.len() > 1;
        let has_budget = self.trials < MAX_TRIALS_PER_OBJECT;
        if has_choice && has_budget {
            let fits = self.restore_required(&mut container, &mut removed);
            if fits {
                self.restore_values(&mut container, &mut removed);
            }
        }
        !removed.is_empty()
    }

    /// Step 2: puts back each null whose field is reported as missing. A field of type `Value` accepts a null, but must
    /// be present. Returns true if the container then fits.
    ///
    /// The loop ends because each round takes a path out of `removed`.
    fn restore_required(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>) -> bool {
        while let Some(misfit) = self.trial(container) {
            let missing = &misfit.pointer[container.pointer.len()..];
            let was_removed = take_paths_of_field(removed, missing);
            if !was_removed {
                return false;
            }
            container.reset_without(removed);
        }
        true
    }

    /// Steps 3 and 4: puts back the nulls inside each member that is a `Value`.
    ///
    /// The outermost members come first, because one success there puts back all the nulls below.
    fn restore_values(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>) {
        let sorted_paths = Vec::from_iter(removed.iter().cloned());
        let last_trial = self.trials + MAX_TRIALS;
        let mut queue = VecDeque::from([Subtree { path: "/", nulls: &sorted_paths }]);
        while let Some(parent) = queue.pop_front() {
            // The paths are sorted, so the nulls inside one member are next to each other.
            for nulls in parent.nulls.chunk_by(|a, b| parent.member_with(a) == parent.member_with(b)) {
                // A null directly in the parent stays removed.
                let Some(member) = parent.member_with(&nulls[0]) else { continue };
                if self.trials >= last_trial {
                    return;
                }
                let is_restored = self.is_value(container, member) && self.restore(container, removed, nulls);
                if !is_restored {
                    // There may be a `Value` further down.
                    queue.push_back(Subtree { path: member, nulls });
                }
            }
        }
    }

    /// Step 3: true if the type reads the object at `path` as a `Value`, and does not swallow an error from there.
    ///
    /// The object gets an unknown member, with a [`MARKER`] three levels down. A struct ignores that member or rejects
    /// its name, and a map of strings rejects its outer list. A `Value` reads all the way down, and rejects the marker.
    fn is_value(&mut self, container: &mut Container<'_>, path: &str) -> bool {
        let mut is_object = false;
        container.edit(path, &mut |members| {
            is_object = true;
            members.insert(MARKER.into(), json!([{MARKER: [MARKER]}]));
        });
        let rejects_marker = is_object && self.trial(container).is_some_and(|misfit| misfit.is_marker);
        container.edit(path, &mut |members| {
            members.remove(MARKER);
        });
        rejects_marker
    }

    /// Step 4: puts back the nulls at `paths`, if the container fits with them. Returns true if it does.
    fn restore(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>, paths: &[String]) -> bool {
        for path in paths {
            removed.remove(path);
        }
        container.reset_without(removed);
        let fits = self.trial(container).is_none();
        if !fits {
            removed.extend(paths.iter().cloned());
            container.reset_without(removed);
        }
        fits
    }

    /// Deserializes the object, and returns its first misfit if that is in the container. A misfit elsewhere is left to
    /// a later edit.
    fn trial(&mut self, container: &Container<'_>) -> Option<Misfit> {
        self.trials += 1;
        match (self.probe)(container.object) {
            Err(misfit) if misfit.is_within(container.pointer) => Some(misfit),
            Err(_) | Ok(()) => None,
        }
    }
}

/// Takes the paths that can mean the field `missing` out of `removed`. Returns true if there was one.
fn take_paths_of_field(removed: &mut BTreeSet<String>, missing: &str) -> bool {
    if removed.remove(missing) {
        return true;
    }

    // Within the buffered part, serde reports only the field's own name: `/extra` can mean `/inner/extra`.
    let Some(last_slash) = missing.rfind('/') else { return false };
    let last_segment = &missing[last_slash..];
    let count_before = removed.len();
    removed.retain(|path| !path.ends_with(last_segment));
    removed.len() < count_before
}

/// A part of the container whose members have yet to be tested.
struct Subtree<'a> {
    /// The path of the part, with a trailing slash.
    path: &'a str,
    /// The sorted paths of the nulls that were removed from the part.
    nulls: &'a [String],
}

impl Subtree<'_> {
    /// The path of the direct member that contains `null`. In `/a/`, that is `/a/b/` for the null `/a/b/c/d`, and
    /// `None` for the null `/a/b`.
    fn member_with<'n>(&self, null: &'n str) -> Option<&'n str> {
        let name_start = self.path.len();
        let name_length = null[name_start..].find('/')?;
        Some(&null[..=name_start + name_length])
    }
}

/// A buffered value in its object.
struct Container<'a> {
    /// The whole object, which a trial deserializes.
    object: &'a mut Value,
    /// Where the container is in `object`.
    pointer: &'a str,
    /// The value with all of its nulls.
    original: Value,
}

impl Container<'_> {
    /// Sets the container to the original without the nulls at `paths`.
    fn reset_without(&mut self, paths: &BTreeSet<String>) {
        self.set(copy_without(&self.original, "", &mut |path| paths.contains(path)));
    }

    /// Edits each object at `path`, which has a trailing slash.
    fn edit(&mut self, path: &str, edit: &mut dyn FnMut(&mut Map<String, Value>)) {
        if let Some(place) = self.object.pointer_mut(self.pointer) {
            edit_objects(place, path, edit);
        }
    }

    fn set(&mut self, value: Value) {
        if let Some(place) = self.object.pointer_mut(self.pointer) {
            *place = value;
        }
    }
}

/// Edits each object at `path`, which has a trailing slash. The path `/` is `value` itself.
fn edit_objects(value: &mut Value, path: &str, edit: &mut dyn FnMut(&mut Map<String, Value>)) {
    let Some(length) = path[1..].find('/') else {
        if let Value::Object(members) = value {
            edit(members);
        }
        return;
    };
    let (first, rest) = path.split_at(length + 1);
    if let Value::Array(elements) = value {
        for element in elements {
            edit_objects(element, rest, edit);
        }
    } else if let Some(member) = value.pointer_mut(first) {
        edit_objects(member, rest, edit);
    }
}

/// Copies `value`, which is at `path`, without the `null` members for whose path `is_removed` is true.
fn copy_without(value: &Value, path: &str, is_removed: &mut dyn FnMut(&str) -> bool) -> Value {
    match value {
        Value::Array(elements) => {
            let path = format!("{path}/0");
            elements.iter().map(|element| copy_without(element, &path, is_removed)).collect()
        }
        Value::Object(members) => {
            let kept = members.iter().filter_map(|(name, member)| {
                // A scalar has no null inside, so its path need not be built.
                if matches!(member, Value::Bool(_) | Value::Number(_) | Value::String(_)) {
                    return Some((name.clone(), member.clone()));
                }
                let path = format!("{path}{}", segment(name));
                if member.is_null() && is_removed(&path) {
                    return None;
                }
                Some((name.clone(), copy_without(member, &path, is_removed)))
            });
            Value::Object(kept.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
