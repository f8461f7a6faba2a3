//! [`Search`]: finds the rejected `null` members of a struct with `flatten`, or of a tagged or untagged enum.
//!
//! serde buffers such a container, and does not say which member it has rejected. So the search removes all nulls, and puts
//! back those inside each `Value`. That the type fits with a null is not enough: a flattened `Option` or an untagged enum
//! swallows the error, and becomes `None` or another variant.
//!
//! A path is a JSON pointer from the container, in which index 0 stands for all elements.

use crate::decode::parent::{MARKER, Misfit, Probe, segment};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Map, Value, json};

/// How often one search deserializes the object. The nulls that it has not tried stay removed.
const MAX_TRIALS: usize = 32;

/// No search begins after this many trials in one object. An earlier result cannot be reused, because the type may differ.
const MAX_TRIALS_PER_OBJECT: usize = 150;

/// The searches in one object.
pub(super) struct Search {
    probe: Probe,
    trials: usize,
}

impl Search {
    pub(super) fn new(probe: Probe) -> Self {
        Search { probe, trials: 0 }
    }

    /// Removes the rejected nulls from the container at `pointer`. Returns true if there was one.
    pub(super) fn remove_rejected(&mut self, object: &mut Value, pointer: &str) -> bool {
        let original = object.pointer_mut(pointer).map(Value::take).unwrap_or_default();
        let mut removed = BTreeSet::new();
        let emptied = copy_without(&original, "", &mut |path| {
            removed.insert(String::from(path));
            true
        });
        let mut container = Container { object, pointer, original };
        container.set(emptied);
        let may_search = removed.len() > 1 && self.trials < MAX_TRIALS_PER_OBJECT;
        if may_search && self.restore_required(&mut container, &mut removed) {
            self.restore_values(&mut container, &mut removed);
        }
        !removed.is_empty()
    }

    /// Puts back each null whose field is reported as missing, as a `Value` is. Returns true if the container then fits.
    fn restore_required(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>) -> bool {
        while let Some(misfit) = self.trial(container) {
            // Within the buffered part, serde reports only the field's own name.
            let missing = &misfit.pointer[container.pointer.len()..];
            let name = missing.rfind('/').map(|at| &missing[at..]);
            let count = removed.len();
            if !removed.remove(missing) {
                removed.retain(|path| !name.is_some_and(|name| path.ends_with(name)));
            }
            if removed.len() == count {
                return false;
            }
            container.remove(removed);
        }
        true
    }

    /// Puts back the nulls inside each member that is a `Value`. It tries the outermost members first.
    fn restore_values(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>) {
        let paths = Vec::from_iter(removed.iter().cloned());
        let last_trial = self.trials + MAX_TRIALS;
        let mut groups = VecDeque::from([(&paths[..], "/")]);
        while let Some((group, parent)) = groups.pop_front() {
            for part in group.chunk_by(|a, b| member_of(parent, a) == member_of(parent, b)) {
                let Some(member) = member_of(parent, &part[0]) else { continue };
                if self.trials >= last_trial {
                    return;
                }
                let is_restored = self.is_value(container, member) && self.restore(container, removed, part);
                if !is_restored {
                    groups.push_back((part, member));
                }
            }
        }
    }

    /// True if the type reads an unknown member of the object at `path` in depth, and does not swallow an error from there.
    fn is_value(&mut self, container: &mut Container<'_>, path: &str) -> bool {
        let mut is_object = false;
        container.edit(path, &mut |members| {
            is_object = true;
            members.insert(MARKER.into(), json!([{MARKER: [MARKER]}]));
        });
        let is_value = is_object && self.trial(container).is_some_and(|misfit| misfit.is_marker);
        container.edit(path, &mut |members| {
            members.remove(MARKER);
        });
        is_value
    }

    /// Takes `paths` out of `removed`, if the container fits with those nulls. Returns true if it does.
    fn restore(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>, paths: &[String]) -> bool {
        for path in paths {
            removed.remove(path);
        }
        container.remove(removed);
        let fits = self.trial(container).is_none();
        if !fits {
            removed.extend(paths.iter().cloned());
            container.remove(removed);
        }
        fits
    }

    fn trial(&mut self, container: &Container<'_>) -> Option<Misfit> {
        self.trials += 1;
        (self.probe)(container.object).err().filter(|misfit| misfit.is_within(container.pointer))
    }
}

/// The member of `parent` that contains the null at `path`, both with a trailing slash. `None` if the null is that member.
fn member_of<'a>(parent: &str, path: &'a str) -> Option<&'a str> {
    path[parent.len()..].find('/').map(|at| &path[..=parent.len() + at])
}

/// A buffered value in its object.
struct Container<'a> {
    object: &'a mut Value,
    pointer: &'a str,
    /// The value with all of its nulls.
    original: Value,
}

impl Container<'_> {
    /// Makes it the original without the nulls at `paths`.
    fn remove(&mut self, paths: &BTreeSet<String>) {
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
                if matches!(member, Value::Bool(_) | Value::Number(_) | Value::String(_)) {
                    return Some((name.clone(), member.clone()));
                }
                let path = format!("{path}{}", segment(name));
                let is_kept = !(member.is_null() && is_removed(&path));
                is_kept.then(|| (name.clone(), copy_without(member, &path, is_removed)))
            });
            Value::Object(kept.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
