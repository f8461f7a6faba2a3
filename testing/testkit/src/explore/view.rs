//! [`View`]: a snapshot of the cluster with conditions keyed by type, as in `conditions[Ready]`, instead of by index.
//!
//! That lets two objects be compared although one has a condition that the other lacks.

use super::difference::{FieldRef, values};
use crate::state::{Fields, State};
use std::collections::BTreeSet;

const CONDITIONS: &str = "status.conditions[";

pub(super) struct View {
    /// Its paths are as in `status.conditions[Ready].reason`.
    pub(super) objects: State,
    /// The fields that are not to be compared.
    excluded: BTreeSet<FieldRef>,
}

impl View {
    /// Rewrites the paths of `state`. `is_excluded` is called with the original paths, which have indexes.
    pub(super) fn new(state: &State, is_excluded: impl Fn(&FieldRef) -> bool) -> Self {
        let mut view = View { objects: State::new(), excluded: BTreeSet::new() };
        for (object_id, fields) in
            state.iter().flat_map(|(object_id, group)| group.iter().map(move |it| (object_id, it)))
        {
            let mut renamed = Fields::new();
            for (path, value) in fields {
                let typed = with_condition_type(fields, path).unwrap_or_else(|| path.clone());
                if is_excluded(&(object_id.clone(), path.clone())) {
                    view.excluded.insert((object_id.clone(), typed.clone()));
                }
                renamed.insert(typed, value.clone());
            }
            view.objects.entry(object_id.clone()).or_default().push(renamed);
        }
        view
    }

    /// Removes the conditions that the same object lacks in `other`. Skips objects that share a `generateName`.
    pub(super) fn keep_conditions_of(&mut self, other: &View) {
        for (object_id, group) in &mut self.objects {
            let ([fields], [theirs]) = (&mut group[..], other.group(object_id)) else { continue };
            fields.retain(|path, _| {
                condition_type(path).is_none_or(|name| theirs.contains_key(&format!("{CONDITIONS}{name}].type")))
            });
        }
    }

    fn group(&self, object_id: &str) -> &[Fields] {
        self.objects.get(object_id).map_or(&[], Vec::as_slice)
    }

    /// The value at the path in each object with this id.
    pub(super) fn values(&self, (object_id, path): &FieldRef) -> Vec<Option<&String>> {
        values(self.group(object_id), path)
    }

    /// The fields of the objects with this id whose paths start with `prefix`.
    pub(super) fn fields_with_prefix(&self, object_id: &str, prefix: &str) -> Vec<(&String, &String)> {
        self.group(object_id).iter().flatten().filter(|(path, _)| path.starts_with(prefix)).collect()
    }

    /// Returns the differing fields. If the number of objects with an id differs, returns that id with an empty path.
    pub(super) fn differences(&self, other: &View) -> Vec<FieldRef> {
        let mut field_refs = BTreeSet::new();
        for object_id in self.objects.keys().chain(other.objects.keys()) {
            let [ours, theirs] = [self, other].map(|view| view.group(object_id));
            if ours.len() != theirs.len() {
                field_refs.insert((object_id.clone(), String::new()));
            } else if ours != theirs {
                let paths = ours.iter().chain(theirs).flat_map(Fields::keys);
                let differing = paths.filter(|path| values(ours, path) != values(theirs, path));
                field_refs.extend(differing.map(|path| (object_id.clone(), path.clone())));
            }
        }
        field_refs.into_iter().filter(|it| !self.excluded.contains(it) && !other.excluded.contains(it)).collect()
    }
}

/// The `Ready` of `status.conditions[Ready].reason`.
pub(super) fn condition_type(path: &str) -> Option<&str> {
    Some(path.strip_prefix(CONDITIONS)?.split_once(']')?.0)
}

fn with_condition_type(fields: &Fields, path: &str) -> Option<String> {
    let (index, rest) = path.strip_prefix(CONDITIONS)?.split_once(']')?;
    let name = fields.get(&format!("{CONDITIONS}{index}].type"))?.trim_matches('"');
    Some(format!("{CONDITIONS}{name}]{rest}"))
}
