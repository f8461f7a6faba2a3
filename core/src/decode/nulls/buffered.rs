//! [`Search`]: finds the rejected `null` members of a struct with `flatten`, or of a tagged or untagged enum.
//!
//! serde buffers such a container, and does not say which member it has rejected. So the search removes all nulls, and puts
//! back those of one member at a time. A path is a JSON pointer from the container, in which index 0 stands for all elements.

use crate::decode::parent::{Misfit, Probe, segment};
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// How often one object is deserialized to put nulls back. The nulls that were not tried stay removed.
const MAX_TRIALS: usize = 100;

/// Up to this many trials, each element of a list or map has its own search, because it may be another variant.
const SEPARATE_TRIALS: usize = 40;

/// The searches in one object.
pub(super) struct Search {
    probe: Probe,
    trials: usize,
    /// The last search has tried each null that it removed.
    was_complete: bool,
}

impl Search {
    pub(super) fn new(probe: Probe) -> Self {
        Search { probe, trials: 0, was_complete: false }
    }

    /// True if the last result is to be used for the other elements too. A search in each would take quadratic time.
    pub(super) fn applies_to_other_elements(&self) -> bool {
        self.was_complete && self.trials > SEPARATE_TRIALS
    }

    /// Removes the rejected nulls from the container at `pointer`, and returns their paths.
    pub(super) fn remove_rejected(&mut self, object: &mut Value, pointer: &str) -> BTreeSet<String> {
        let original = object.pointer_mut(pointer).map(Value::take).unwrap_or_default();
        let mut removed = BTreeSet::new();
        let emptied = copy_without(&original, "", &mut |path| {
            removed.insert(path.into());
            true
        });
        let mut container = Container { object, pointer, original };
        container.set(emptied);
        self.was_complete = self.trials < MAX_TRIALS;
        if self.was_complete && self.restore_required(&mut container, &mut removed) {
            self.restore_accepted(&mut container, &mut removed);
        }
        removed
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

    /// Puts back the nulls that the type accepts. It splits each rejected group by its next segment, the outermost first.
    fn restore_accepted(&mut self, container: &mut Container<'_>, removed: &mut BTreeSet<String>) {
        if removed.len() < 2 {
            return;
        }
        let paths = Vec::from_iter(removed.iter().cloned());
        let mut rejected = VecDeque::from([(&paths[..], 1)]);
        while let Some((group, depth)) = rejected.pop_front() {
            let parts = Vec::from_iter(group.chunk_by(|a, b| a.split('/').nth(depth) == b.split('/').nth(depth)));
            if self.trials + parts.len() > MAX_TRIALS {
                self.was_complete = false;
                continue;
            }
            for part in parts {
                let is_restored = part.len() < group.len() && self.restore(container, removed, part);
                if !is_restored && part.len() > 1 {
                    rejected.push_back((part, depth + 1));
                }
            }
        }
        container.remove(removed);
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
        }
        fits
    }

    fn trial(&mut self, container: &Container<'_>) -> Option<Misfit> {
        self.trials += 1;
        (self.probe)(container.object).err().filter(|misfit| misfit.is_within(container.pointer))
    }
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

    fn set(&mut self, value: Value) {
        if let Some(place) = self.object.pointer_mut(self.pointer) {
            *place = value;
        }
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
                let path = format!("{path}{}", segment(name));
                let is_kept = !(member.is_null() && is_removed(&path));
                is_kept.then(|| (name.clone(), copy_without(member, &path, is_removed)))
            });
            Value::Object(kept.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}
