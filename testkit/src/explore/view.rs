//! [`View`]: a state whose conditions are named by their type, for comparing objects that have different conditions.

use super::difference::{Place, values};
use crate::state::{Fields, State};
use std::collections::BTreeSet;

const CONDITIONS: &str = "status.conditions[";

pub(super) struct View {
    /// Its paths are as in `status.conditions[Ready].reason`.
    pub(super) objects: State,
    /// The fields that are not to be compared.
    excluded: BTreeSet<Place>,
}

impl View {
    /// `is_excluded` receives the paths of `state`.
    pub(super) fn new(state: &State, is_excluded: impl Fn(&Place) -> bool) -> Self {
        let mut view = View { objects: State::new(), excluded: BTreeSet::new() };
        for (label, fields) in state.iter().flat_map(|(label, group)| group.iter().map(move |it| (label, it))) {
            let mut renamed = Fields::new();
            for (path, value) in fields {
                let typed = with_condition_type(fields, path).unwrap_or_else(|| path.clone());
                if is_excluded(&(label.clone(), path.clone())) {
                    view.excluded.insert((label.clone(), typed.clone()));
                }
                renamed.insert(typed, value.clone());
            }
            view.objects.entry(label.clone()).or_default().push(renamed);
        }
        view
    }

    /// Removes the conditions that the same object lacks in `other`.
    pub(super) fn keep_conditions_of(&mut self, other: &View) {
        for (label, group) in &mut self.objects {
            let ([fields], [theirs]) = (&mut group[..], other.group(label)) else { continue };
            fields.retain(|path, _| {
                condition_type(path).is_none_or(|name| theirs.contains_key(&format!("{CONDITIONS}{name}].type")))
            });
        }
    }

    fn group(&self, label: &str) -> &[Fields] {
        self.objects.get(label).map_or(&[], Vec::as_slice)
    }

    /// One entry for each object of the label.
    pub(super) fn values(&self, (label, path): &Place) -> Vec<Option<&String>> {
        values(self.group(label), path)
    }

    /// The fields of the label's objects whose paths start with `prefix`.
    pub(super) fn part(&self, label: &str, prefix: &str) -> Vec<(&String, &String)> {
        self.group(label).iter().flatten().filter(|(path, _)| path.starts_with(prefix)).collect()
    }

    /// The objects whose number differs, and the differing fields of the others.
    pub(super) fn differences(&self, other: &View) -> Vec<Place> {
        let mut places = BTreeSet::new();
        for label in self.objects.keys().chain(other.objects.keys()) {
            let [ours, theirs] = [self, other].map(|view| view.group(label));
            if ours.len() != theirs.len() {
                places.insert((label.clone(), String::new()));
            } else if ours != theirs {
                let paths = ours.iter().chain(theirs).flat_map(Fields::keys);
                let differing = paths.filter(|path| values(ours, path) != values(theirs, path));
                places.extend(differing.map(|path| (label.clone(), path.clone())));
            }
        }
        places.into_iter().filter(|it| !self.excluded.contains(it) && !other.excluded.contains(it)).collect()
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
