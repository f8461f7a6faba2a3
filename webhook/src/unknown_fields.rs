//! Finds the fields of a list item that decoding has dropped, so that a warning can name them.

use crate::merge::{Members, parts};
use crate::pairing::{hash, sources};
use informer_core::__private::number::canonical;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};

/// The hashes of the values at each path within an item, such as `.subPath` or `.ports[].protocol`.
#[derive(Default)]
pub(crate) struct UnknownFields(BTreeMap<String, Vec<u64>>);

impl UnknownFields {
    /// The members of `sent`, at any depth, that `typed` lacks.
    pub(crate) fn of(sent: &RawValue, typed: &RawValue) -> Self {
        let mut fields = UnknownFields::default();
        fields.collect(sent, typed, "");
        fields
    }

    /// The paths at which two items have different values, or only one has a value.
    pub(crate) fn differences(&self, other: &Self) -> BTreeSet<String> {
        if self.0 == other.0 {
            return BTreeSet::new();
        }
        let paths = self.0.keys().chain(other.0.keys());
        paths.filter(|path| self.0.get(*path) != other.0.get(*path)).cloned().collect()
    }

    fn collect(&mut self, sent: &RawValue, typed: &RawValue, path: &str) {
        if typed.get().starts_with('{') {
            let known: Members<'_> = parts(Some(typed));
            for (name, member) in parts::<Members<'_>>(Some(sent)) {
                let path = format!("{path}.{name}");
                match known.get(&name) {
                    Some(typed) => self.collect(member, typed, &path),
                    // These hold no data, and a type that has the field often leaves them out.
                    None if matches!(member.get(), "null" | "[]") => {}
                    None => self.0.entry(path).or_default().push(hash(canonical(parts(Some(member))))),
                }
            }
        } else if typed.get().starts_with('[') {
            let sent: Vec<_> = parts(Some(sent));
            let typed: Vec<_> = parts(Some(typed));
            for (item, source) in typed.iter().zip(sources(&typed, &sent).partners) {
                if let Some(source) = source {
                    self.collect(sent[source.at], item, &format!("{path}[]"));
                }
            }
        }
    }
}
