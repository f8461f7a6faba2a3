//! [`ParentMigration`]: moves a controller's `managedFields` entries on a parent to the API version that it uses now.
//!
//! Each entry names the API version in which it was written. Once the CRD no longer has that version, every apply
//! fails, and any other write erases all entries. That includes the patch here, unless it moves every such entry.
//!
//! So each other version that other managers name is first *probed*, with a dry run that moves all entries except
//! theirs of that version. Suppose that we use v3, and the CRD still has v2:
//!
//! | Request | Our entry (v1) | kubectl's (v1) | Helm's (v2) | Result |
//! |---|---|---|---|---|
//! | Probe of v1 | v3 | v1 | v3 | The entries are erased, so v1 is gone |
//! | Probe of v2 | v3 | v3 | v2 | The entries are accepted, so v2 exists |
//! | Patch | v3 | v3 | v2 | |

use super::status_manager;
use crate::api_versions::migration_patch;
use crate::json::managed_fields;
use crate::view::{FieldsEntry, metadata, type_of};
use alloc::collections::BTreeSet;
use alloc::string::String;
use serde_json::Value;

/// What to do next. The merge patches go to the main resource, because a subresource ignores `managedFields`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MigrationStep {
    /// Send this as a dry run, and pass the response to [`ParentMigration::probed`].
    Probe(Value),
    /// Send this, which ends the migration.
    Patch(Value),
    /// No entry has to move.
    Done,
}

/// The migration of one version of a parent, or of a shared object.
#[derive(Clone)]
pub(crate) struct ParentMigration {
    live: Value,
    manager: String,
    /// The API versions of other managers' entries that are not known to exist.
    untested: BTreeSet<String>,
    /// The API versions that the CRD no longer has.
    gone: BTreeSet<String>,
}

impl ParentMigration {
    /// True if `object` has an entry of the controller `manager` with another version than `api_version`.
    pub(crate) fn is_due(object: &Value, api_version: &str, manager: &str) -> bool {
        metadata(object)
            .managed_fields()
            .any(|entry| entry.api_version() != Some(api_version) && is_ours(entry, manager))
    }

    /// Starts a migration that [is due](Self::is_due), or after an apply of shared fields has failed for a version that
    /// is gone. `live` is from the server.
    pub(crate) fn new(live: &Value, manager: &str) -> Self {
        let others = metadata(live).managed_fields().filter(|entry| !is_ours(*entry, manager));
        let versions = others.map(|entry| entry.api_version().unwrap_or_default());
        let untested =
            versions.filter(|version| type_of(live).api_version() != Some(version)).map(String::from).collect();
        ParentMigration { live: live.clone(), manager: manager.into(), untested, gone: BTreeSet::new() }
    }

    pub(crate) fn step(&mut self) -> MigrationStep {
        while let Some(version) = self.untested.first() {
            let moves = |entry: FieldsEntry<'_>| is_ours(entry, &self.manager) || entry.api_version() != Some(version);
            match migration_patch(&self.live, moves) {
                Some(patch) => return MigrationStep::Probe(patch),
                // No other entry is outdated, so this version is what has made the apply fail.
                None => self.gone.extend(self.untested.pop_first()),
            }
        }
        let moves = |entry: FieldsEntry<'_>| {
            is_ours(entry, &self.manager) || self.gone.contains(entry.api_version().unwrap_or_default())
        };
        migration_patch(&self.live, moves).map_or(MigrationStep::Done, MigrationStep::Patch)
    }

    /// Takes the response to a [`MigrationStep::Probe`].
    pub(crate) fn probed(&mut self, response: &Value) {
        let version = self.untested.pop_first();
        let were_erased = managed_fields(response).is_empty();
        // Newer servers, such as 1.38, restore the stored entries instead of erasing them. A probe always moves one.
        let were_restored = managed_fields(response) == managed_fields(&self.live);
        if were_erased || were_restored {
            self.gone.extend(version);
        }
    }
}

fn is_ours(entry: FieldsEntry<'_>, manager: &str) -> bool {
    entry.is_of(manager) || entry.is_of(&status_manager(manager))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use serde_json::json;

    /// Migrates on a server that has dropped v1. Returns the number of probes, and the versions afterwards.
    fn migrate(entries: &[(&str, &str)]) -> (usize, String) {
        let after_erasing = migrate_on(entries, |_| Value::Null);
        assert_eq!(migrate_on(entries, Value::clone), after_erasing);
        after_erasing
    }

    fn migrate_on(entries: &[(&str, &str)], failed_write: fn(&Value) -> Value) -> (usize, String) {
        let entries: Vec<_> =
            entries.iter().map(|(name, version)| json!({"manager": name, "apiVersion": version})).collect();
        let live = json!({"apiVersion": "v3", "metadata": {"managedFields": entries}});
        let versions = |object: &Value| {
            Vec::from_iter(metadata(object).managed_fields().filter_map(FieldsEntry::api_version)).join(" ")
        };
        let mut migration = ParentMigration::new(&live, "c");
        let mut probes = 0;
        loop {
            match migration.step() {
                MigrationStep::Probe(patch) if versions(&patch).contains("v1") => {
                    migration.probed(&failed_write(&live))
                }
                MigrationStep::Probe(patch) => migration.probed(&patch),
                MigrationStep::Patch(patch) => return (probes, versions(&patch)),
                MigrationStep::Done => return (probes, versions(&live)),
            }
            probes += 1;
        }
    }

    #[test]
    fn parent_migration_moves_our_entries_and_those_of_dropped_versions() {
        assert_eq!(migrate(&[("c", "v1"), ("c-status", "v2"), ("user", "v3")]), (0, "v3 v3 v3".into()));
        assert_eq!(migrate(&[("c-status", "v2"), ("user", "v2")]), (1, "v3 v2".into()));
        assert_eq!(migrate(&[("c-status", "v1"), ("user", "v1"), ("other", "v2")]), (2, "v3 v3 v2".into()));
        assert_eq!(migrate(&[("c-status", "v3"), ("user", "v1")]), (0, "v3 v3".into()));
    }
}
