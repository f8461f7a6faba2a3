//! Recognizes a condition `Ready` that is another operator's.
//!
//! `managedFields` name its last writer, which may be a backup tool that has only written ours back.

use crate::operator::json::{hash, managed_fields, members, text};
use crate::operator::ready_notes::condition;
use crate::operator::status::status_manager;
use crate::wire::rfc3339_seconds;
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

/// The Unix time at which the `Ready` of `parent` got its status.
pub(super) fn ready_since(parent: &Value) -> Option<u64> {
    rfc3339_seconds(text(&condition(parent, "Ready")["lastTransitionTime"]))
}

/// True if the `Ready` of `parent` is a copy of ours, which its [`ready_owner`] has restored. `own_since` is the
/// [`ready_since`] of our last one.
pub(super) fn is_restored(parent: &Value, owner: &str, ours: [u64; 2], own_since: Option<u64>) -> bool {
    let stored = condition(parent, "Ready");
    // The library writes it in each condition.
    if stored["observedGeneration"].is_null() {
        return false;
    }
    let success = statement(&json!({"status": "True", "reason": "Ready"}));
    let says_the_same = statement(stored) == success || ours.contains(&statement(stored));
    let created = rfc3339_seconds(text(&parent["metadata"]["creationTimestamp"]));
    let is_from_the_past = ready_since(parent).is_some_and(|since| Some(since) < created.max(own_since));
    if is_from_the_past {
        // Unless it is true, ours can have any reason.
        says_the_same || stored["status"] != "True"
    } else {
        // Another operator that uses this library says the same too.
        says_the_same && !owner.ends_with(&status_manager(""))
    }
}

/// True if another operator than the controller `manager` has written the `Ready` of `parent`.
pub fn has_foreign_ready(parent: &Value, manager: &str) -> bool {
    let unknown = [0; 2];
    ready_owner(parent, manager, unknown).is_some_and(|owner| !is_restored(parent, owner, unknown, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_ready_says_what_ours_does_or_is_an_old_failure() {
        let created = 100;
        for (status, reason, since, owner, own_since, expected) in [
            ("True", "Ready", 50, "backup", None, true),
            ("True", "Ready", 150, "backup", None, true),
            ("True", "Ready", 150, "other-status", None, false),
            ("True", "Issued", 50, "other", None, false),
            ("False", "NoBucket", 50, "backup", None, true),
            ("False", "NoBucket", 150, "backup", Some(200), true),
            ("False", "Issuing", 150, "other", Some(150), false),
        ] {
            let [since, created] = [since, created].map(crate::wire::rfc3339);
            let ready = json!({
                "type": "Ready", "status": status, "reason": reason, "lastTransitionTime": since, "observedGeneration": 1,
            });
            let parent = json!({"metadata": {"creationTimestamp": created}, "status": {"conditions": [ready]}});
            assert_eq!(is_restored(&parent, owner, [0; 2], own_since), expected, "{owner}: {parent}");
        }
    }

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
