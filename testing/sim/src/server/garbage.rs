//! The optional garbage collector: background, foreground and orphan deletion by owner reference.

use super::Server;
use super::delete::{DeleteOptions, Dependents};
use crate::object::{Draft, StoredObject};
use crate::schema::text;
use crate::validate::{FOREGROUND, ORPHAN};
use informer_core::Key;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A table and a key in it.
type Place = (usize, Key);

/// The garbage collector's index of owner references, and its work queue.
#[derive(Debug, Default)]
pub(super) struct Collector {
    /// The dependents of each owner's uid.
    dependents: BTreeMap<String, BTreeSet<Place>>,
    /// The objects to examine.
    queue: BTreeSet<Place>,
}

impl Server {
    /// Turns on garbage collection by owner reference, which kube-controller-manager does in a cluster.
    ///
    /// Objects whose owners are all gone are deleted, and foreground and orphan deletions are completed. Collection
    /// runs right after the write that causes it, so create owners before their dependents.
    pub fn enable_garbage_collection(&mut self) {
        self.index_owners();
        self.settle();
    }

    /// Starts a new collector that knows every object.
    pub(super) fn index_owners(&mut self) {
        self.collector = Some(Collector::default());
        for at in 0..self.tables.len() {
            if self.tables[at].view_of.is_some() {
                continue;
            }
            for object in Arc::clone(self.tables[at].objects()).values() {
                self.track_owners(at, object.key(), Some(object));
            }
        }
    }

    /// Notes a write that is about to be committed, and queues the objects that it may affect.
    pub(super) fn track_owners(&mut self, at: usize, key: &Key, new: Option<&StoredObject>) {
        let Some(mut collector) = self.collector.take() else { return };
        let place = (at, key.clone());
        if let Some(old) = self.tables[at].get(key.as_str()) {
            for owner in references(old) {
                collector.queue.extend(self.place_of(&owner, key));
                let siblings = collector.dependents.entry(text(&owner["uid"]).into()).or_default();
                siblings.remove(&place);
                if siblings.is_empty() {
                    collector.dependents.remove(text(&owner["uid"]));
                }
            }
            if new.is_none() {
                collector.queue.extend(collector.dependents.get(old.uid()).into_iter().flatten().cloned());
            }
        }
        for owner in new.map(references).unwrap_or_default() {
            collector.dependents.entry(text(&owner["uid"]).into()).or_default().insert(place.clone());
        }
        collector.queue.insert(place);
        self.collector = Some(collector);
    }

    pub(super) fn collect_garbage(&mut self) {
        while let Some(place) = self.collector.as_mut().and_then(|collector| collector.queue.pop_first()) {
            self.collect(&place);
            self.finish_deletion(&place);
        }
    }

    /// Deletes an object that has no owner left, or drops its references to owners that are gone or are deleting their
    /// dependents.
    fn collect(&mut self, place: &Place) {
        let Some(object) = self.object_at(place).filter(|object| !draft(object).is_terminating()) else { return };
        let all = references(&object);
        let mut kept = Vec::new();
        let mut foreground = false;
        for reference in &all {
            // An owner that cannot be looked up is not known to be gone.
            let Some(owner) = self.place_of(reference, object.key()) else { return };
            match self.object_at(&owner).filter(|owner| reference["uid"] == owner.uid()) {
                Some(owner) if waits_for(&owner, FOREGROUND) => foreground = true,
                Some(_) => kept.push(reference.clone()),
                None => {}
            }
        }
        if kept.len() == all.len() {
            return;
        }
        if !kept.is_empty() {
            return self.set_references(place.0, &object, kept);
        }
        let has = |name: &str| draft(&object).finalizers.iter().any(|have| have == name);
        let policy = if has(FOREGROUND) || (foreground && !self.dependents_of(&object).is_empty()) {
            Dependents::Foreground
        } else if has(ORPHAN) {
            Dependents::Orphan
        } else {
            Dependents::Background
        };
        self.delete_object(place.0, &object, &DeleteOptions::propagating(policy));
    }

    /// Orphans or deletes the dependents of an owner that waits for that, and then removes its finalizer.
    fn finish_deletion(&mut self, place: &Place) {
        let Some(owner) = self.object_at(place) else { return };
        let Some(finalizer) = [ORPHAN, FOREGROUND].into_iter().find(|name| waits_for(&owner, name)) else { return };
        let mut blocked = false;
        for dependent in self.dependents_of(&owner) {
            if finalizer == FOREGROUND {
                self.collect(&dependent);
            }
            let Some(object) = self.object_at(&dependent) else { continue };
            let (ours, others): (Vec<_>, _) = references(&object).into_iter().partition(|it| it["uid"] == owner.uid());
            if finalizer == ORPHAN {
                self.set_references(dependent.0, &object, others);
            } else {
                blocked |= ours.iter().any(|reference| reference["blockOwnerDeletion"] == true);
            }
        }
        let Some(owner) = self.object_at(place).filter(|_| !blocked) else { return };
        let mut draft = draft(&owner);
        draft.finalizers.retain(|name| name != finalizer);
        if draft.finalizers.is_empty() && draft.grace.unwrap_or(0) == 0 && !self.must_be_emptied(place.0) {
            self.remove(place.0, &owner);
        } else {
            self.store(place.0, &draft);
        }
    }

    fn set_references(&mut self, at: usize, object: &StoredObject, references: Vec<Value>) {
        let text = (!references.is_empty()).then(|| Value::Array(references).to_string());
        let mut draft = draft(object);
        draft.set_meta("ownerReferences", text.as_deref());
        self.store(at, &draft);
    }

    fn dependents_of(&self, owner: &StoredObject) -> BTreeSet<Place> {
        self.collector.as_ref().and_then(|collector| collector.dependents.get(owner.uid())).cloned().unwrap_or_default()
    }

    fn object_at(&self, (at, key): &Place) -> Option<Arc<StoredObject>> {
        self.tables[*at].get(key.as_str()).cloned()
    }

    /// Where an owner would be stored. `None` if its kind is unknown, or is namespaced while the dependent is not.
    fn place_of(&self, reference: &Value, dependent: &Key) -> Option<Place> {
        let (group, _) = text(&reference["apiVersion"]).split_once('/').unwrap_or_default();
        let at = self.tables.iter().rposition(|it| it.resource.group == group && reference["kind"] == it.shape.kind)?;
        let namespace = match (self.tables[at].resource.namespaced, dependent.namespace()) {
            (true, "") => return None,
            (true, namespace) => namespace,
            (false, _) => "",
        };
        Some((self.storage_of(at), Key::new(namespace, text(&reference["name"]))))
    }
}

pub(super) fn draft(object: &StoredObject) -> Draft<'_> {
    Draft::read(object.json()).expect("stored objects are JSON")
}

fn references(object: &StoredObject) -> Vec<Value> {
    draft(object).meta("ownerReferences").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

fn waits_for(object: &StoredObject, finalizer: &str) -> bool {
    let draft = draft(object);
    draft.is_terminating() && draft.finalizers.iter().any(|name| name == finalizer)
}
