//! The life cycle of namespaces in the test kit: the admission plugin `NamespaceLifecycle`, and the namespace controller.

use super::Server;
use super::delete::DeleteOptions;
use super::garbage::draft;
use super::route::Target;
use crate::object::StoredObject;
use crate::status::{Cause, Named, Status};
use informer_core::Resource;
use std::sync::Arc;

impl Server {
    pub(super) fn enable_namespace_lifecycle(&mut self) {
        self.namespaces = self.table_of(&Resource::cluster("", "v1", "namespaces", "Namespace"));
    }

    /// True if only [`empty_namespaces`](Self::empty_namespaces) may remove the objects of this table.
    pub(super) fn must_be_emptied(&self, table: usize) -> bool {
        self.namespaces == Some(table)
    }

    /// Rejects a new object in a namespace that is missing or terminating.
    pub(super) fn check_namespace(&self, target: &Target) -> Result<(), Status> {
        let name = &target.namespace;
        let Some(at) = self.namespaces.filter(|_| !name.is_empty()) else { return Ok(()) };
        let Some(namespace) = self.tables[at].get(name) else {
            return Err(Status::missing(&Named {
                group: String::new(),
                kind: "namespaces".into(),
                name: name.clone(),
            }));
        };
        if draft(namespace).is_terminating() {
            let why = format!("unable to create new content in namespace {name} because it is being terminated");
            let message = format!("namespace {name} is being terminated");
            let cause = Cause::new("NamespaceTerminating", "metadata.namespace", message);
            return Err(Status::forbidden(&self.by_plural(target), &why).with_causes(vec![cause]));
        }
        Ok(())
    }

    /// Deletes the contents of each terminating Namespace, and removes it once it is empty and has no finalizer.
    pub(super) fn empty_namespaces(&mut self) {
        let Some(at) = self.namespaces else { return };
        // This runs after each request, and the search is much faster than parsing each Namespace.
        let is_terminating = |it: &StoredObject| it.json().contains("deletionTimestamp") && draft(it).is_terminating();
        for namespace in Arc::clone(self.tables[at].objects()).values().filter(|it| is_terminating(it)) {
            let name = namespace.key().name();
            self.delete_contents(name);
            self.collect_garbage();
            let mut objects = self.tables.iter().filter(|table| !table.gone).flat_map(|table| table.objects().values());
            if objects.all(|object| object.key().namespace() != name) && draft(namespace).finalizers.is_empty() {
                self.remove(at, namespace);
                self.collect_garbage();
            }
        }
    }

    fn delete_contents(&mut self, namespace: &str) {
        for at in 0..self.tables.len() {
            if self.tables[at].view_of.is_some() || self.tables[at].gone {
                continue;
            }
            for object in Arc::clone(self.tables[at].objects()).values() {
                if object.key().namespace() == namespace && !draft(object).is_terminating() {
                    self.delete_object(at, object, &DeleteOptions::immediate());
                }
            }
        }
    }
}
