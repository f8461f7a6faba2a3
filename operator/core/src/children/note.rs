//! [`Note`]: an annotation of the parent that records what must be known about a child when that does not exist.
//!
//! It is a stored format. Its words are the format, the fact, its value, whether it outlasts
//! pruning, the child and the field manager:
//!
//! ```text
//! 1 succeeded 00000000000000ab keep Job/migrate db-operator
//! 1 released [{"spec":{"replicas":5}}] prune StatefulSet/db db-operator
//! 1 created - prune Secret/db-password db-operator
//! ```
//!
//! The annotation's name is `informer-note-HASH`. `HASH` is 16 hex digits: the hash in `INTERNALS.md` of the list of
//! the field manager and the child's group, kind and name, or its key if the parent is cluster-scoped. Notes of an
//! unknown format are ignored.
//!
//! - `1`: The format.
//! - `succeeded` and a hash: A Job with `run_once` has succeeded. The hash is that of its `spec.template`.
//! - `released` and JSON: The child is being recreated, and gets these values: one partial object for each released
//!   field, with spaces written as `\u0020`. The note is removed afterwards.
//! - `created` and `-`: The child has existed, and is not created again. If the whole annotation is `renew`, it is.
//! - `prune` or `keep`: What happens to the note when the child is no longer wanted.
//! - The child's kind and name: For people to read.
//! - The field manager: The rest of the text.
//!
//! Copies of these annotations, and of a deployer's tracking labels and annotations, are left out of a new child,
//! except in selectors and Pod labels. The labels of Helm and Flux are not left out. An existing child keeps its
//! copies, and a claim template keeps those labels after the parent has lost them.

use crate::json::{members, text};
use crate::view::metadata;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Meta, Resource};
use serde_json::Value;

pub(crate) const NOTE_PREFIX: &str = "informer-note-";

/// An administrator allows a new child by setting its note to this. A removal does not, because `kubectl replace` removes notes.
pub(crate) const PERMISSION: &str = "renew";

/// Spaces separate the fields of a note. Compact JSON has them only in strings, where this means the same.
const ESCAPED_SPACE: &str = r"\u0020";

/// How many notes of kept Jobs that are no longer applied stay. They take about a tenth of the space for annotations.
const MAX_KEPT: usize = 256;

/// The server's limit for the names and values of an object's annotations.
const MAX_ANNOTATION_BYTES: usize = 256 * 1_024;

/// What is recorded about one child.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// A Job that runs once has succeeded.
    Succeeded {
        /// The hash of its Pod template.
        template: u64,
        /// The note stays when the Job is no longer applied.
        keep: bool,
    },
    /// The child is being recreated, and had these values.
    Released(Carried),
    /// The child has existed, and its data cannot be created again.
    Created,
}

/// The stored values of released fields, as the JSON of a list of partial objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Carried(pub(super) String);

impl Note {
    /// The value of the annotation.
    pub(super) fn text(&self, manager: &str, resource: &Resource, child: &Key) -> String {
        let fact = match self {
            Note::Succeeded { template, keep } => {
                format!("succeeded {template:016x} {}", if *keep { "keep" } else { "prune" })
            }
            Note::Released(Carried(json)) => format!("released {} prune", json.replace(' ', ESCAPED_SPACE)),
            Note::Created => "created - prune".into(),
        };
        format!("1 {fact} {}/{} {manager}", resource.kind, child.name())
    }

    /// `None` for another field manager's note, and for an unknown format.
    fn parse(text: &str, manager: &str) -> Option<Self> {
        let mut parts = text.strip_prefix("1 ")?.splitn(5, ' ');
        let fact = parts.next()?;
        let value = parts.next()?;
        let keep = parts.next()? != "prune";
        let _child = parts.next()?;
        if parts.next()? != manager {
            return None;
        }
        match fact {
            "succeeded" => Some(Note::Succeeded { template: u64::from_str_radix(value, 16).ok()?, keep }),
            "released" => Some(Note::Released(Carried(value.replace(ESCAPED_SPACE, " ")))),
            "created" => Some(Note::Created),
            _ => None,
        }
    }
}

/// True if the server lets `parent` have the annotation `name` with this `note`, beside its others.
pub(super) fn has_room(parent: &Value, name: &str, note: &str) -> bool {
    let others = members(metadata(parent).annotations()).filter(|(other, _)| *other != name);
    let used: usize = others.map(|(name, value)| name.len() + text(value).len()).sum();
    used + name.len() + note.len() <= MAX_ANNOTATION_BYTES
}

/// The `Kind/name` of the child in the text of a note.
pub(super) fn noted_child(text: &str) -> Option<&str> {
    text.split(' ').nth(4)
}

/// The notes of one field manager on a parent, by the names of their annotations.
#[derive(Debug, Default)]
pub struct Notes {
    /// Each note and its text.
    notes: BTreeMap<String, (Note, String)>,
    /// The annotations that are set to [`PERMISSION`].
    permissions: BTreeSet<String>,
}

impl Notes {
    /// Ignores notes of an unknown format.
    pub fn of(parent: &impl Meta, manager: &str) -> Self {
        Notes::parse(&mut parent.annotations(), manager)
    }

    /// The notes of a parent that is given as JSON.
    pub(super) fn of_json(parent: &Value, manager: &str) -> Self {
        let annotations = members(metadata(parent).annotations());
        Notes::parse(&mut annotations.map(|(name, value)| (name.as_str(), text(value))), manager)
    }

    fn parse(annotations: &mut dyn Iterator<Item = (&str, &str)>, manager: &str) -> Self {
        let mut parsed = Notes::default();
        for (name, text) in annotations.filter(|(name, _)| name.starts_with(NOTE_PREFIX)) {
            if let Some(note) = Note::parse(text, manager) {
                parsed.notes.insert(name.into(), (note, text.into()));
            } else if text == PERMISSION {
                parsed.permissions.insert(name.into());
            }
        }
        parsed
    }

    /// Ignores the notes about other kinds than the managed ones. They may be those of a second controller with the
    /// same field manager.
    pub fn retain_kinds(&mut self, is_managed: &dyn Fn(&str) -> bool) {
        let is_ours = |text: &str| noted_child(text).and_then(|it| it.split('/').next()).is_some_and(is_managed);
        self.notes.retain(|_, (_, text)| is_ours(text));
    }

    /// The note in the annotation of this name.
    pub(super) fn named(&self, name: &str) -> Option<&Note> {
        self.notes.get(name).map(|(note, _)| note)
    }

    /// True if the annotation of this name is a note or a permission.
    pub(super) fn has(&self, name: &str) -> bool {
        self.notes.contains_key(name) || self.permits_creation(name)
    }

    /// True if the annotation of this name allows a new child in place of a lost one.
    pub(super) fn permits_creation(&self, name: &str) -> bool {
        self.permissions.contains(name)
    }

    /// The name and text of each [`Note::Created`].
    pub(super) fn creations(&self) -> impl Iterator<Item = (&str, &str)> {
        let creations = self.notes.iter().filter(|(_, (note, _))| *note == Note::Created);
        creations.map(|(name, (_, text))| (name.as_str(), text.as_str()))
    }

    /// The name of the claim whose creation the annotation `name` records.
    pub(crate) fn created_claim(&self, name: &str) -> Option<&str> {
        let (_, text) = self.notes.get(name).filter(|(note, _)| *note == Note::Created)?;
        noted_child(text)?.strip_prefix("PersistentVolumeClaim/")
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.notes.is_empty()
    }

    /// True if a child is being recreated.
    pub fn has_recreation(&self) -> bool {
        self.notes.values().any(|(note, _)| matches!(note, Note::Released(_)))
    }

    /// The names of the kept notes beyond [`MAX_KEPT`] that are not `wanted`.
    ///
    /// A note has no time, so those are the lowest names in the longest series. Of `migrate-1` and `backup-1` to
    /// `backup-257`, they are `backup-1` and `backup-2`. That leaves the note of a rare Job.
    pub(crate) fn surplus(&self, wanted: &BTreeSet<String>) -> Vec<&str> {
        let mut series = BTreeMap::<_, BTreeSet<_>>::new();
        for (name, (note, text)) in self.notes.iter().filter(|(name, _)| !wanted.contains(*name)) {
            if let (Note::Succeeded { keep: true, .. }, Some(job)) = (note, noted_child(text)) {
                let stem = job.rsplit_once('-').map(|(stem, _)| stem);
                // The length comes first, so that `backup-9` precedes `backup-10`.
                series.entry(stem).or_default().insert((job.len(), job, name.as_str()));
            }
        }
        let count = series.values().map(BTreeSet::len).sum();
        let mut surplus = Vec::new();
        for _ in MAX_KEPT..count {
            let longest = series.values_mut().max_by_key(|jobs| jobs.len());
            surplus.extend(longest.and_then(BTreeSet::pop_first).map(|(_, _, name)| name));
        }
        surplus
    }

    /// The names of the notes that are removed when their child is no longer applied.
    pub fn prunable(&self) -> impl Iterator<Item = &str> {
        let is_kept = |note: &Note| matches!(note, Note::Succeeded { keep: true, .. });
        self.notes.iter().filter(move |(_, (note, _))| !is_kept(note)).map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surplus_notes_are_the_first_unwanted_ones_of_the_longest_series() {
        let jobs = (0..MAX_KEPT + 2).map(|run| format!("backup-{run}")).chain(["a-1".into()]);
        let notes: Vec<_> =
            jobs.map(|job| (format!("{NOTE_PREFIX}{job}"), format!("1 succeeded 0 keep Job/{job} m"))).collect();
        let notes = Notes::parse(&mut notes.iter().map(|(name, text)| (&**name, &**text)), "m");
        let wanted = BTreeSet::from(["informer-note-backup-0".into()]);
        assert_eq!(notes.surplus(&wanted), ["informer-note-backup-1", "informer-note-backup-2"]);
    }
}
