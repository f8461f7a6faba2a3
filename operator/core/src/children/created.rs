//! [`CreatedChildren`]: remembers the [`Note::Created`] of a parent, which an edit such as `kubectl replace` removes.

use super::note::{Note, Notes, noted_child};
use super::parent::{Parent, annotations_patch};
use alloc::collections::BTreeMap;
use alloc::string::String;
use informer_core::object::{Key, Resource};
use serde_json::{Map, Value};

/// The children of one parent that have existed, and whose data cannot be created again. It is lost in a restart.
#[derive(Clone, Default)]
pub(crate) struct CreatedChildren {
    parent_uid: String,
    /// By the name of each child's note.
    notes: BTreeMap<String, Created>,
}

#[derive(Clone)]
struct Created {
    /// The text of the note.
    text: String,
    /// This process has sent a delete for the child, so its absence is no loss.
    is_pruned: bool,
}

impl CreatedChildren {
    /// Adds the notes that `parent` has. Returns true if it lacks one that was added earlier.
    pub(crate) fn observe(&mut self, parent: &Parent) -> bool {
        if self.parent_uid != parent.reference.uid {
            self.notes.clear();
        }
        for (name, text) in parent.notes.creations() {
            if !self.notes.contains_key(name) {
                self.insert(parent, name.into(), text.into());
            }
        }
        self.notes.keys().any(|name| !parent.notes.has(name))
    }

    /// Adds a note of `parent`, and forgets those of an earlier parent of its name.
    pub(crate) fn insert(&mut self, parent: &Parent, name: String, text: String) {
        if self.parent_uid != parent.reference.uid {
            *self = CreatedChildren { parent_uid: parent.reference.uid.clone(), notes: BTreeMap::new() };
        }
        self.notes.insert(name, Created { text, is_pruned: false });
    }

    /// Records that pruning has sent a delete for this child.
    pub(crate) fn pruned(&mut self, parent: &Parent, resource: &Resource, child: &Key) {
        if let Some(created) = self.notes.get_mut(&Note::name(parent, resource, child)) {
            created.is_pruned = true;
        }
    }

    /// True if the note of this name is about a child that has existed, and that pruning has not deleted.
    pub(crate) fn is_unpruned(&self, name: &str) -> bool {
        self.notes.get(name).is_some_and(|created| !created.is_pruned)
    }

    /// The merge patch that writes the notes which `stored`, the parent on the server, lacks.
    pub(crate) fn restoration(&self, parent: &Parent, stored: &Value) -> Option<Value> {
        let present = Notes::of_json(stored, &parent.manager);
        let missing = self.notes.iter().filter(|(name, _)| !present.has(name));
        let annotations: Map<_, _> =
            missing.map(|(name, created)| (name.clone(), created.text.as_str().into())).collect();
        (!annotations.is_empty()).then(|| annotations_patch(parent, annotations.into()))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.notes.keys().map(String::as_str)
    }

    /// The names of the Secrets.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.notes.values().filter_map(|created| noted_child(&created.text)?.strip_prefix("Secret/"))
    }

    /// Forgets the children that are no longer wanted, so that they may be created again later.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        self.notes.retain(|name, _| is_wanted(name));
    }

    /// What is remembered about one child.
    pub(crate) fn past(&self, parent: &Parent, resource: &Resource, child: &Key) -> Past {
        let has_notes = self.parent_uid == parent.reference.uid && !self.notes.is_empty();
        let is_noted = has_notes && self.notes.contains_key(&Note::name(parent, resource, child));
        if is_noted { Past::Existed } else { Past::Unknown }
    }
}

/// Whether a parent is known to have had a child.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Past {
    Unknown,
    Existed,
}
