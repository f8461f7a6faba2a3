//! [`Database`]: a custom resource of another operator, which the program declares with `holds_data` or `may_prune`.

use super::app::{HOME, index};
use super::server::{Change, Id, Kind};
use super::world::World;
use crate::json::text;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

/// One of the Databases of a parent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Database {
    Cache,
    Files,
    Sql,
}

impl Database {
    pub(super) const ALL: [Database; 3] = [Database::Cache, Database::Files, Database::Sql];

    /// The end of its name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Database::Cache => "cache",
            Database::Files => "files",
            Database::Sql => "sql",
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

    /// True for a Database, unless the program allows pruning it.
    pub(super) fn protects_data_of(&self, id: &Id) -> bool {
        id.kind == Kind::Database && !self.setup.may_prune_databases
    }

    /// Deletes the Database that `ready` names as a leftover, and fails if that is a false alarm.
    pub(super) fn delete_leftover_database(&mut self, parent: usize, ready: &Value) {
        let is_current = ready["observedGeneration"] == self.parent(parent)["metadata"]["generation"];
        let rest = text(&ready["message"]).strip_prefix("Database ");
        let Some(rest) = rest.filter(|_| is_current && ready["reason"] == "LeftoverChild") else { return };
        let id = Id::new(Kind::Database, HOME, rest.split(' ').next().unwrap());
        let is_wanted = self.setup.app(parent).wanted(self.tenants[parent].spec).contains(&id);
        assert!(index(&id.key) == parent && !is_wanted && self.protects_data_of(&id), "false alarm: {rest}");
        self.server.delete(&id);
    }
}
