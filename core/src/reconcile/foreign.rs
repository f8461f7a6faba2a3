//! Recognizes a condition `Ready` that is another operator's.
//!
//! `managedFields` name its last writer, which may be a backup tool that has only written ours back.

use super::io::{Limitation, Notice};
use super::machine::Machine;
use super::memory::ReadyOwner;
use crate::operator::json::{hash, managed_fields, members, text};
use crate::operator::ready_notes::condition;
use crate::operator::status::status_manager;
use crate::time::Duration;
use crate::wire::rfc3339_seconds;
use alloc::format;
use serde_json::{Value, json};

/// The condition's step in a field set.
const READY_ITEM: &str = r#"k:{"type":"Ready"}"#;

/// The usual reasons of a false `Ready` that the library chooses itself.
const LIBRARY_REASONS: [&str; 3] = ["InProgress", "PodProblem", "ReconcileFailed"];

/// How long the writer of an unclear `Ready` has to follow an edit.
const OWNER_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies what a condition says.
pub(super) fn statement(condition: &Value) -> u64 {
    hash(&json!([condition["status"], condition["reason"], text(&condition["message"])]))
}

/// The other field manager that owns the `Ready` of `parent`. `ours` are the [`statement`]s of the controller `manager`: its last
/// one, and the next.
fn ready_owner<'a>(parent: &'a Value, manager: &str, ours: [u64; 2]) -> Option<&'a str> {
    let stored = Some(condition(parent, "Ready")).filter(|stored| !stored.is_null())?;
    let is_ours = |entry: &Value| entry["manager"] == manager || entry["manager"] == status_manager(manager);
    let status = |entry: &'a Value| &entry["fieldsV1"]["f:status"];
    let ready = |entry| &status(entry)["f:conditions"][READY_ITEM];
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
fn ready_since(parent: &Value) -> Option<u64> {
    rfc3339_seconds(text(&condition(parent, "Ready")["lastTransitionTime"]))
}

/// When the controller `manager` last wrote the status of `parent`, if it has written `Ready` there and `owner` came later.
fn last_own_write(parent: &Value, manager: &str, owner: &str) -> Option<u64> {
    let time_of = |name: &str, member: &str| {
        let entries = managed_fields(parent).iter().filter(|entry| entry["manager"] == name);
        let owning = entries.filter(|entry| !entry["fieldsV1"]["f:status"][member].is_null());
        owning.filter_map(|entry| rfc3339_seconds(text(&entry["time"]))).max()
    };
    time_of(&status_manager(manager), "f:observedGeneration")
        .filter(|ours| Some(*ours) <= time_of(owner, "f:conditions"))
}

/// Where a `Ready` that another field manager owns has come from.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    /// It is a copy of ours.
    Restored,
    /// It may be a copy of ours, or another operator's.
    Unclear,
    Foreign,
}

impl Origin {
    /// Judges the `Ready` of `parent`, which has this [`ready_owner`]. At `own_since`, it was still ours.
    fn of(parent: &Value, owner: &str, ours: [u64; 2], own_since: Option<u64>) -> Self {
        let stored = condition(parent, "Ready");
        let success = statement(&json!({"status": "True", "reason": "Ready"}));
        let says_the_same = statement(stored) == success || ours.contains(&statement(stored));
        let created = rfc3339_seconds(text(&parent["metadata"]["creationTimestamp"]));
        let is_copy = ready_since(parent).is_some_and(|since| Some(since) < created.max(own_since));
        let is_outdated = stored["observedGeneration"] != parent["metadata"]["generation"];
        let is_unready = stored["status"] != "True";
        match is_copy {
            // The library writes it in each condition.
            _ if stored["observedGeneration"].is_null() => Origin::Foreign,
            true if says_the_same || LIBRARY_REASONS.contains(&text(&stored["reason"])) => Origin::Restored,
            // `End::waiting` can give ours any reason.
            true if is_unready => Origin::Unclear,
            // The name shows another operator that uses this library.
            false if owner.ends_with(&status_manager("")) => Origin::Foreign,
            false if says_the_same || (is_unready && is_outdated) => Origin::Unclear,
            true | false => Origin::Foreign,
        }
    }
}

/// True if another operator than the controller `manager` may have written the `Ready` of `parent`.
pub fn has_foreign_ready(parent: &Value, manager: &str) -> bool {
    let unknown = [0; 2];
    ready_owner(parent, manager, unknown)
        .is_some_and(|owner| Origin::of(parent, owner, unknown, None) != Origin::Restored)
}

/// True if the controller `manager` owns a part of the status of `parent`.
pub fn has_own_status(parent: &Value, manager: &str) -> bool {
    managed_fields(parent).iter().any(|entry| entry["manager"] == status_manager(manager))
}

/// Decides whether a write leaves the `Ready` of `live` as it is. `next` is the [`statement`] that it would write.
pub(super) fn leaves_ready(machine: &mut Machine<'_>, live: &Value, next: u64) -> bool {
    let manager = &*machine.parent.manager;
    let last = if let ReadyOwner::Ours(last) = machine.memory.ready { last } else { next };
    // Unlike an operator, a backup tool does not write it back again and again.
    let is_defended = machine.memory.ready == ReadyOwner::Foreign
        || machine.memory.status_fight.flagged(machine.clocks.now).is_some();
    // The operator of the other parents may not have seen this one yet.
    let is_reserved = machine.caches.has_foreign_parents() && condition(live, "Ready").is_null();
    let (owner, origin) = match ready_owner(live, manager, [last, next]) {
        Some(owner) if is_defended => (owner, Origin::Foreign),
        Some(owner) => (owner, Origin::of(live, owner, [last, next], last_own_write(live, manager, owner))),
        None if is_reserved => ("another operator", Origin::Foreign),
        None => return false,
    };
    let origin = if origin == Origin::Unclear { clarify(machine, live) } else { origin };
    let (limitation, finding) = match origin {
        Origin::Restored => return false,
        Origin::Unclear => {
            (Limitation::UnclearReady, format!("was written by {owner:?}, so it stays while it is current"))
        }
        Origin::Foreign => {
            machine.memory.ready = ReadyOwner::Foreign;
            (Limitation::ForeignReady, format!("belongs to {owner:?}, so it stays, new objects get none"))
        }
    };
    let message = format!(
        "{} {}: its condition Ready {finding}, and failures are Events. If the kind is yours, pass it to Operator::crd; \
         otherwise call condition_type or without_status. This is reported once",
        machine.rules.parents, machine.parent.key
    );
    machine.notify(Notice::Limited(limitation, message));
    true
}

/// True if the controller `manager` has given the `Ready` of `parent` its generation or its reason.
fn is_maintained(parent: &Value, manager: &str) -> bool {
    let ours = managed_fields(parent).iter().filter(|entry| entry["manager"] == status_manager(manager));
    let mut owned = ours.map(|entry| &entry["fieldsV1"]["f:status"]["f:conditions"][READY_ITEM]);
    owned.any(|set| !set["f:observedGeneration"].is_null() || !set["f:reason"].is_null())
}

/// An operator follows the edits of a parent, and a backup tool does not.
fn clarify(machine: &mut Machine<'_>, live: &Value) -> Origin {
    let now = machine.clocks.now;
    let observed = condition(live, "Ready")["observedGeneration"].as_i64();
    let earlier = match machine.memory.ready {
        _ if machine.caches.has_foreign_parents() => return Origin::Foreign,
        // The tool still owns the members that our writes have not changed.
        _ if is_maintained(live, &machine.parent.manager) => return Origin::Restored,
        ReadyOwner::Unclear { observed: before, .. } if before < observed => return Origin::Foreign,
        ReadyOwner::Unclear { outdated_since, .. } => outdated_since,
        ReadyOwner::Unknown | ReadyOwner::Ours(_) | ReadyOwner::Foreign => None,
    };
    let outdated_since = (observed != live["metadata"]["generation"].as_i64()).then(|| earlier.unwrap_or(now));
    machine.memory.ready = ReadyOwner::Unclear { observed, outdated_since };
    match outdated_since.map(|since| OWNER_TIMEOUT.saturating_sub(now.since(since))) {
        Some(Duration::ZERO) => return Origin::Restored,
        Some(left) => machine.notify(Notice::RunAfter(left)),
        None => {}
    }
    Origin::Unclear
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_ready_is_from_the_past_and_says_what_ours_does() {
        let created = 100;
        for (status, reason, since, owner, own_since, expected) in [
            ("True", "Ready", 50, "backup", None, Origin::Restored),
            ("True", "Ready", 150, "either", None, Origin::Unclear),
            ("True", "Ready", 150, "other-status", None, Origin::Foreign),
            ("True", "Issued", 50, "other", None, Origin::Foreign),
            ("False", "NoBucket", 50, "either", None, Origin::Unclear),
            ("False", "InProgress", 150, "backup", Some(200), Origin::Restored),
            ("False", "InProgress", 150, "other", Some(150), Origin::Foreign),
        ] {
            let [since, created] = [since, created].map(crate::wire::rfc3339);
            let ready = json!({
                "type": "Ready", "status": status, "reason": reason, "lastTransitionTime": since, "observedGeneration": 1,
            });
            let parent =
                json!({"metadata": {"creationTimestamp": created, "generation": 1}, "status": {"conditions": [ready]}});
            assert_eq!(Origin::of(&parent, owner, [0; 2], own_since), expected, "{owner}: {parent}");
        }
        let waiting = json!({"type": "Ready", "status": "False", "reason": "NoBucket", "observedGeneration": 1});
        let edited = json!({"metadata": {"generation": 2}, "status": {"conditions": [waiting]}});
        assert_eq!(Origin::of(&edited, "either", [0; 2], None), Origin::Unclear);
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
