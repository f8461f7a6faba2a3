//! CustomResourceDefinitions: creating one serves its resource, and deleting one removes the resource and its objects.
//!
//! ```text
//! DELETE ─► the CRD is marked and gets the cleanup finalizer; creates are rejected
//!           └► its objects are deleted; those with finalizers block the cleanup
//!              └► no objects remain: the cleanup finalizer is removed; other finalizers still block
//!                 └► the CRD is removed: watches end after their pending events, and requests get 404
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

/// The finalizer that keeps a CRD until all its objects are deleted.
const CLEANUP: &str = "customresourcecleanup.apiextensions.k8s.io";

impl Server {
    /// Returns the index of the table of CRDs.
    pub(super) fn crds(&self) -> usize {
        0
    }

    /// Serves the resource of a new CRD, and marks the CRD as established.
    pub(super) fn establish(&mut self, key: &Key, mut definition: Definition) {
        let storage = definition.versions[0].resource.version.clone();
        // Do not replace a resource that `register` already serves.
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
        let mut draft = Draft::read(old.json()).expect("stored objects are JSON");
        let spec = parse(draft.get("spec").unwrap_or_default().as_bytes()).expect("the spec was parsed before");
        let status = json!({"conditions": conditions, "acceptedNames": spec["names"], "storedVersions": [storage]});
        let status = status.to_string();
        draft.set("status", Some(&status));
        self.store(self.crds(), &draft);
    }

    /// Applies the versions, schemas and subresources of an updated definition to later requests.
    pub(super) fn redefine(&mut self, new: &Draft<'_>, before: &Draft<'_>, old: &StoredObject) -> Result<(), Status> {
        let definition = Definition::read(new)?;
        let previous = Definition::read(before)?;
        self.warnings.extend(definition.warnings.iter().filter(|it| !previous.warnings.contains(it)).cloned());
        let Some(at) = self.defined_by(old) else { return Ok(()) };
        let from = &self.tables[at].resource;
        let to = &definition.versions[0].resource;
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

    /// Starts deleting a CRD. Returns it as marked for deletion, even if it has already been removed.
    pub(super) fn delete_definition(&mut self, old: &Arc<StoredObject>) -> Deleted {
        let mut draft = Draft::read(old.json()).expect("stored objects are JSON");
        draft.deleted = self.now_text();
        draft.finalizers.retain(|name| name != CLEANUP);
        draft.finalizers.push(CLEANUP.to_owned());
        let status = self.terminating_status(
            &draft,
            "True",
            "InstanceDeletionPending",
            "CustomResourceDefinition marked for deletion",
        );
        draft.set("status", Some(&status));
        let marked = self.store(self.crds(), &draft);
        match self.defined_by(&marked) {
            None => self.finish_cleanup(&marked),
            Some(at) => {
                let objects: Vec<Arc<StoredObject>> = self.tables[at].objects().values().cloned().collect();
                for object in objects {
                    self.delete_object(at, &object, &DeleteOptions::default());
                }
                self.clean_up(at);
            }
        }
        Deleted::Marked(marked)
    }

    /// Returns the storage table of a CRD, found by its immutable group and plural. Returns `None` for a built-in
    /// resource.
    fn defined_by(&self, definition: &StoredObject) -> Option<usize> {
        let (plural, group) = definition.key().name().split_once('.')?;
        let matches_crd = |table: &Table| {
            !table.gone && table.shape.custom && table.resource.group == group && table.resource.plural == plural
        };
        self.tables.iter().position(|table| matches_crd(table) && table.view_of.is_none())
    }

    /// Returns the CRD of table `at`, if its deletion is waiting for the table to become empty.
    fn waiting_definition(&self, at: usize) -> Option<&Arc<StoredObject>> {
        let Table { resource, shape, .. } = &self.tables[at];
        let name = || format!("{}.{}", resource.plural, resource.group);
        let definition = if shape.custom { self.tables[self.crds()].get(&name()) } else { None }?;
        let draft = Draft::read(definition.json()).ok()?;
        (draft.is_terminating() && draft.finalizers.iter().any(|name| name == CLEANUP)).then_some(definition)
    }

    /// Returns true if creates in table `at` are rejected because its CRD is being deleted.
    pub(super) fn is_terminating(&self, at: usize) -> bool {
        self.waiting_definition(at).is_some()
    }

    /// Continues the deletion of the CRD of table `at`, if it was waiting and the table is now empty.
    pub(super) fn clean_up(&mut self, at: usize) {
        if self.tables[at].objects().is_empty()
            && let Some(definition) = self.waiting_definition(at).cloned()
        {
            self.finish_cleanup(&definition);
        }
    }

    fn finish_cleanup(&mut self, definition: &Arc<StoredObject>) {
        let mut draft = Draft::read(definition.json()).expect("stored objects are JSON");
        draft.finalizers.retain(|name| name != CLEANUP);
        if draft.finalizers.is_empty() {
            self.remove(self.crds(), definition);
            return;
        }
        let status = self.terminating_status(&draft, "False", "InstanceDeletionCompleted", "removed all instances");
        draft.set("status", Some(&status));
        self.store(self.crds(), &draft);
    }

    /// Stops serving the resource of a removed CRD, and deletes its remaining objects.
    pub(super) fn retire(&mut self, definition: &StoredObject) {
        let Some(at) = self.defined_by(definition) else { return };
        // Objects can be created while other finalizers keep the CRD after the cleanup.
        let keys: Vec<Key> = self.tables[at].objects().keys().cloned().collect();
        for key in keys {
            self.commit(at, &key, None);
        }
        for table in self.versions_of(at) {
            self.drop_table(table);
        }
    }

    /// Returns the CRD's status with its `Terminating` condition set.
    fn terminating_status(&self, definition: &Draft<'_>, status: &str, reason: &str, message: &str) -> String {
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
