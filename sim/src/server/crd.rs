//! Custom resource definitions: creating one serves its resource, deleting one takes it and its objects away.
//!
//! ```text
//! DELETE ─► marked, with a finalizer of the server: no object may be created
//!           └► its objects are deleted (DELETED); those with finalizers hold it
//!              └► the last one is gone: the finalizer is taken away; others of the definition hold it
//!                 └► the definition is gone: its watches end once they have told so, its path answers 404
//! ```

use super::Server;
use super::delete::{DeleteOptions, Deleted};
use super::prepare::parse;
use crate::definition::Definition;
use crate::object::{Draft, StoredObject};
use crate::status::Status;
use crate::table::Table;
use informer_core::object::Key;
use serde_json::json;
use std::sync::Arc;

/// Holds a definition as long as there are objects of it.
const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

impl Server {
    /// The table of the definitions.
    pub(super) fn crds(&self) -> usize {
        0
    }

    /// Serves the resource of a new definition and says so in its status.
    pub(super) fn establish(&mut self, key: &Key, mut definition: Definition) {
        let storage = definition.versions[0].resource.version.clone();
        // What `register` serves already stays as it is.
        if self.table_of(&definition.versions[0].resource).is_none() {
            definition.versions.retain(|version| self.table_of(&version.resource).is_none());
            self.serve_versions(definition, None);
        }
        let since = self.now_text();
        let condition = |kind: &str, reason: &str, message: &str| json!({"type": kind, "status": "True", "lastTransitionTime": since, "reason": reason, "message": message});
        let conditions = [
            condition("NamesAccepted", "NoConflicts", "no conflicts found"),
            condition("Established", "InitialNamesAccepted", "the initial names have been accepted"),
        ];
        let old = self.tables[self.crds()].get(key.as_str()).cloned().expect("the definition is stored");
        let mut draft = Draft::read(old.json()).expect("what is stored is JSON");
        let spec = parse(draft.get("spec").unwrap_or_default().as_bytes()).expect("the spec was parsed before");
        let status = json!({"conditions": conditions, "acceptedNames": spec["names"], "storedVersions": [storage]});
        let status = status.to_string();
        draft.set("status", Some(&status));
        self.store(self.crds(), &draft);
    }

    /// Applies the versions, schemas and subresources of an updated definition to later requests.
    pub(super) fn redefine(&mut self, new: &Draft<'_>, before: &Draft<'_>, old: &StoredObject) -> Result<(), Status> {
        let (definition, previous) = (Definition::read(new)?, Definition::read(before)?);
        self.warnings.extend(definition.warnings.iter().filter(|it| !previous.warnings.contains(it)).cloned());
        let Some(at) = self.defined_by(old) else { return Ok(()) };
        let (from, to) = (&self.tables[at].resource, &definition.versions[0].resource);
        if (&from.kind, from.namespaced) != (&to.kind, to.namespaced) {
            return Err(Status::bad_request(format!("the kind and scope of {from} cannot change")));
        }
        if definition.has_webhook && from != to && !self.tables[at].objects().is_empty() {
            return Err(Status::not_simulated(format_args!("webhook conversion of {from} to a new storage version")));
        }
        if !self.dry_run {
            self.serve_versions(definition, Some(at));
        }
        Ok(())
    }

    /// Begins to delete a definition. Answers it as it is marked, also if it is gone by then.
    pub(super) fn delete_definition(&mut self, old: &Arc<StoredObject>) -> Deleted {
        let mut draft = Draft::read(old.json()).expect("what is stored is JSON");
        draft.deleted = self.now_text();
        draft.finalizers.retain(|name| name != CLEANUP);
        draft.finalizers.push(CLEANUP.to_owned());
        let status =
            self.terminating(&draft, "True", "InstanceDeletionPending", "CustomResourceDefinition marked for deletion");
        draft.set("status", Some(&status));
        let marked = self.store(self.crds(), &draft);
        match self.defined_by(&marked) {
            None => self.cleaned_up(&marked),
            Some(at) => {
                let objects: Vec<Arc<StoredObject>> = self.tables[at].objects().values().cloned().collect();
                for object in objects {
                    self.delete_object(at, &object, &DeleteOptions::default());
                }
                self.clean_up(at);
            }
        }
        Deleted::Waits(marked)
    }

    /// The table that a definition serves, by the names that no update changes; none if the resource was there without it.
    fn defined_by(&self, definition: &StoredObject) -> Option<usize> {
        let (plural, group) = definition.key().name().split_once('.')?;
        let is_it = |table: &Table| {
            !table.gone && table.shape.custom && table.resource.group == group && table.resource.plural == plural
        };
        self.tables.iter().position(|table| is_it(table) && table.view_of.is_none())
    }

    /// The definition of a table, if it waits until this is empty.
    fn waiting_definition(&self, at: usize) -> Option<&Arc<StoredObject>> {
        let Table { resource, shape, .. } = &self.tables[at];
        let name = || format!("{}.{}", resource.plural, resource.group);
        let definition = if shape.custom { self.tables[self.crds()].get(&name()) } else { None }?;
        let draft = Draft::read(definition.json()).ok()?;
        (draft.is_dying() && draft.finalizers.iter().any(|name| name == CLEANUP)).then_some(definition)
    }

    /// True if no object may be made in a table, because its definition is about to go.
    pub(super) fn is_terminating(&self, at: usize) -> bool {
        self.waiting_definition(at).is_some()
    }

    /// Goes on with the deletion of the definition of a table, if it waited for that.
    pub(super) fn clean_up(&mut self, at: usize) {
        if self.tables[at].objects().is_empty() {
            if let Some(definition) = self.waiting_definition(at).cloned() {
                self.cleaned_up(&definition);
            }
        }
    }

    fn cleaned_up(&mut self, definition: &Arc<StoredObject>) {
        let mut draft = Draft::read(definition.json()).expect("what is stored is JSON");
        draft.finalizers.retain(|name| name != CLEANUP);
        if draft.finalizers.is_empty() {
            self.remove(self.crds(), definition);
            return;
        }
        let status = self.terminating(&draft, "False", "InstanceDeletionCompleted", "removed all instances");
        draft.set("status", Some(&status));
        self.store(self.crds(), &draft);
    }

    /// Takes away what a definition that is gone has served.
    pub(super) fn retire(&mut self, definition: &StoredObject) {
        let Some(at) = self.defined_by(definition) else { return };
        // There are some if finalizers of the definition held it longer than the server's own did.
        let keys: Vec<Key> = self.tables[at].objects().keys().cloned().collect();
        for key in keys {
            self.commit(at, &key, None);
        }
        self.versions_of(at).into_iter().for_each(|table| self.drop_table(table));
    }

    /// The status of a definition with another condition `Terminating`.
    fn terminating(&self, definition: &Draft<'_>, status: &str, reason: &str, message: &str) -> String {
        let mut all: serde_json::Value =
            definition.get("status").and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let condition = serde_json::json!({
            "type": "Terminating", "status": status, "lastTransitionTime": self.now_text(), "reason": reason,
            "message": message,
        });
        if let Some(fields) = all.as_object_mut() {
            let conditions = fields.entry("conditions").or_insert_with(|| serde_json::json!([]));
            if !conditions.is_array() {
                *conditions = serde_json::json!([]);
            }
            if let Some(list) = conditions.as_array_mut() {
                list.retain(|condition| condition["type"] != "Terminating");
                list.push(condition);
            }
        }
        all.to_string()
    }
}
