//! [`Note`]: an annotation of the parent that records what must be known about a child when that does not exist.
//!
//! It is a stored format; see `docs/stored-formats.md`.

use super::carry::Carried;
use super::parent::Parent;
use crate::object::{Key, Meta, Resource};
use crate::operator::json::{hash, members, text};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use serde_json::{Value, json};

pub(crate) const NOTE_PREFIX: &str = "informer-note-";

/// Spaces separate the fields of a note. Compact JSON has them only in strings, where this means the same.
const ESCAPED_SPACE: &str = r"\u0020";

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

impl Note {
    /// The name of the annotation for a child.
    pub fn name(parent: &Parent, resource: &Resource, child: &Key) -> String {
        // A parent may be restored into another namespace.
        let child = if parent.key.namespace().is_empty() { child.as_str() } else { child.name() };
        let identity = json!([*parent.manager, resource.group, resource.kind, child]);
        format!("{NOTE_PREFIX}{:016x}", hash(&identity))
    }

    /// The merge patch of the parent that records this note.
    pub fn patch(&self, parent: &Parent, resource: &Resource, child: &Key) -> Value {
        let fact = match self {
            Note::Succeeded { template, keep } => {
                format!("succeeded {template:016x} {}", if *keep { "keep" } else { "prune" })
            }
            Note::Released(Carried(json)) => format!("released {} prune", json.replace(' ', ESCAPED_SPACE)),
            Note::Created => "created - prune".into(),
        };
        let text = format!("1 {fact} {}/{} {}", resource.kind, child.name(), parent.manager);
        annotations_patch(parent, json!({Note::name(parent, resource, child): text}))
    }

    /// The merge patch of the parent that removes the notes with these names.
    pub fn removal<'a>(parent: &Parent, names: impl IntoIterator<Item = &'a str>) -> Value {
        annotations_patch(parent, names.into_iter().map(|name| (name, Value::Null)).collect())
    }

    fn parse(text: &str, manager: &str) -> Option<Self> {
        let mut parts = text.strip_prefix("1 ")?.splitn(5, ' ');
        let fact = parts.next()?;
        let value = parts.next()?;
        let keep = parts.next()? != "prune";
        let _child = parts.next()?;
        match fact {
            _ if parts.next()? != manager => None,
            "succeeded" => Some(Note::Succeeded { template: u64::from_str_radix(value, 16).ok()?, keep }),
            "released" => Some(Note::Released(Carried(value.replace(ESCAPED_SPACE, " ")))),
            "created" => Some(Note::Created),
            _ => None,
        }
    }
}

fn annotations_patch(parent: &Parent, annotations: Value) -> Value {
    json!({"metadata": {"uid": parent.reference.uid, "annotations": annotations}})
}

/// The notes of one field manager on a parent, by the names of their annotations.
#[derive(Debug, Default)]
pub struct Notes(BTreeMap<String, Note>);

impl Notes {
    /// Ignores notes of an unknown format.
    pub fn of(parent: &impl Meta, manager: &str) -> Self {
        Notes::parse(&mut parent.annotations(), manager)
    }

    /// The notes of a parent that is given as JSON.
    pub(super) fn of_json(parent: &Value, manager: &str) -> Self {
        let annotations = members(&parent["metadata"]["annotations"]);
        Notes::parse(&mut annotations.map(|(name, value)| (name.as_str(), text(value))), manager)
    }

    fn parse(annotations: &mut dyn Iterator<Item = (&str, &str)>, manager: &str) -> Self {
        let annotations = annotations.filter(|(name, _)| name.starts_with(NOTE_PREFIX));
        Notes(annotations.filter_map(|(name, text)| Some((name.into(), Note::parse(text, manager)?))).collect())
    }

    /// The note about a child of `parent`.
    pub fn get(&self, parent: &Parent, resource: &Resource, child: &Key) -> Option<Note> {
        if self.0.is_empty() { None } else { self.0.get(&Note::name(parent, resource, child)).cloned() }
    }

    /// True if a child is being recreated.
    pub fn has_recreation(&self) -> bool {
        self.0.values().any(|note| matches!(note, Note::Released(_)))
    }

    /// The names of the notes that are removed when their child is no longer applied.
    pub fn prunable(&self) -> impl Iterator<Item = &str> {
        let is_kept = |note: &Note| matches!(note, Note::Succeeded { keep: true, .. });
        self.0.iter().filter(move |(_, note)| !is_kept(note)).map(|(name, _)| name.as_str())
    }
}
