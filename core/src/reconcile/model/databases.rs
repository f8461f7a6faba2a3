//! [`Database`]: a custom resource of another operator, which gives some of them volumes.

use super::app::{HOME, index};
use super::server::{Change, Id, Kind};
use super::world::World;
use crate::operator::json::text;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

/// What a Database owns. Its deletion deletes that too.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Database {
    /// A StatefulSet without claims.
    Stateless,
    WithClaim,
    /// A StatefulSet with claims.
    WithStatefulSet,
}

impl Database {
    pub(super) const ALL: [Database; 3] = [Database::Stateless, Database::WithClaim, Database::WithStatefulSet];

    /// The end of its name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Database::Stateless => "cache",
            Database::WithClaim => "files",
            Database::WithStatefulSet => "sql",
        }
    }

    fn of(id: &Id) -> Option<Self> {
        Database::ALL.into_iter().find(|it| id.kind == Kind::Database && id.key.name().ends_with(it.name()))
    }

    /// The kind and the spec of the object that it owns.
    fn dependent(self) -> (Kind, Value) {
        match self {
            Database::Stateless => (Kind::StatefulSet, json!({})),
            Database::WithClaim => (Kind::Claim, json!({"volumeName": "files"})),
            Database::WithStatefulSet => {
                (Kind::StatefulSet, json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}))
            }
        }
    }
}

impl World {
    /// A new Database is ready at once. Its status names no generation, so each later change has to settle.
    pub(super) fn database_changed(&mut self, Change { id, old, .. }: &Change) {
        if old.is_null() {
            _ = self.server.patch(id, None, &json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
        }
    }

    /// Lists the claims or the StatefulSets of a namespace, with those that the Databases own.
    pub(super) fn list_volumes(&self, kind: Kind, namespace: &str) -> Vec<Value> {
        let mut list = Vec::new();
        for (id, object) in self.server.objects.iter().filter(|(id, _)| id.key.namespace() == namespace) {
            if id.kind == kind {
                list.push(Value::clone(object));
            } else if let Some((_, spec)) = Database::of(id).map(Database::dependent).filter(|(it, _)| *it == kind) {
                let owner = json!({"kind": "Database", "uid": object["metadata"]["uid"], "controller": true});
                let contents = json!({"metadata": {"ownerReferences": [owner]}, "spec": spec});
                list.push(Id::new(kind, HOME, id.key.name()).with(contents));
            }
        }
        list
    }

    /// True for a Database with volumes, unless the program allows pruning it.
    pub(super) fn protects_volumes_of(&self, id: &Id) -> bool {
        let has_volumes = Database::of(id).is_some_and(|database| database != Database::Stateless);
        has_volumes && !self.setup.may_prune_databases
    }

    /// Deletes the Database that `ready` names as a leftover, and fails if that is a false alarm.
    pub(super) fn delete_leftover_database(&mut self, parent: usize, ready: &Value) {
        let is_current = ready["observedGeneration"] == self.parent(parent)["metadata"]["generation"];
        let rest = text(&ready["message"]).strip_prefix("Database ");
        let Some(rest) = rest.filter(|_| is_current && ready["reason"] == "LeftoverChild") else { return };
        let id = Id::new(Kind::Database, HOME, rest.split(' ').next().unwrap());
        let is_wanted = self.setup.app(parent).wanted(self.tenants[parent].spec).contains(&id);
        assert!(index(&id.key) == parent && !is_wanted && self.protects_volumes_of(&id), "false alarm: {rest}");
        self.server.delete(&id);
    }
}
