//! Recognizes a condition `Ready` that is another operator's.

use crate::operator::json::{hash, managed_fields, members, text};
use crate::operator::ready_notes::condition;
use crate::operator::status::status_manager;
use serde_json::{Value, json};

/// Identifies what a condition says.
pub(super) fn statement(condition: &Value) -> u64 {
    hash(&json!([condition["status"], condition["reason"], text(&condition["message"])]))
}

/// The other field manager that owns the `Ready` of `parent`. `ours` are the [`statement`]s of the controller `manager`: its last
/// one, and the next.
pub(super) fn ready_owner<'a>(parent: &'a Value, manager: &str, ours: [u64; 2]) -> Option<&'a str> {
    let stored = Some(condition(parent, "Ready")).filter(|stored| !stored.is_null())?;
    let is_ours = |entry: &Value| entry["manager"] == manager || entry["manager"] == status_manager(manager);
    let status = |entry: &'a Value| &entry["fieldsV1"]["f:status"];
    let ready = |entry| &status(entry)["f:conditions"][r#"k:{"type":"Ready"}"#];
    let entries = managed_fields(parent);
    let mut others = entries.iter().filter(|entry| !is_ours(entry));
    let owner = if entries.iter().any(|entry| !ready(entry).is_null()) {
        others.find(|entry| ["f:status", "f:reason"].iter().any(|member| !ready(entry)[member].is_null()))
    } else if entries.iter().any(|entry| is_ours(entry) && !status(entry)["f:observedGeneration"].is_null()) {
        // An atomic list belongs to its last writer, which may only have added a condition beside ours.
        others.find(|entry| !status(entry)["f:conditions"].is_null()).filter(|_| !ours.contains(&statement(stored)))
    } else {
        // The generation is written with `Ready`, so owning the list alone shows no more than a reported condition.
        others.find(|entry| members(status(entry)).next().is_some())
    };
    owner.map(|entry| text(&entry["manager"]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_is_foreign_only_if_another_manager_has_written_it() {
        let item = |name: &str| json!({"f:conditions": {alloc::format!(r#"k:{{"type":"{name}"}}"#): {"f:status": {}}}});
        let list = || json!({"f:conditions": {}});
        let generation = || json!({"f:observedGeneration": {}});
        let ready = json!({"type": "Ready", "status": "True"});
        for (ours, theirs, last_stated, expected) in [
            (item("Ready"), item("Backup"), 0, None),
            (generation(), item("Ready"), statement(&ready), Some("other")),
            (generation(), list(), statement(&ready), None),
            (generation(), list(), 0, Some("other")),
            (list(), json!({"f:phase": {}}), 0, Some("other")),
            (list(), Value::Null, 0, None),
        ] {
            let entries = [("c-status", ours), ("other", theirs)];
            let entries = entries.map(|(name, set)| json!({"manager": name, "fieldsV1": {"f:status": set}}));
            let parent = json!({"metadata": {"managedFields": entries}, "status": {"conditions": [ready]}});
            assert_eq!(ready_owner(&parent, "c", [last_stated, 0]), expected, "{parent}");
        }
    }
}
