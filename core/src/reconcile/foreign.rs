//! Recognizes a condition `Ready` that is another operator's.
//!
//! `managedFields` name its last writer, which may be a backup tool that has only written ours back.

use super::io::{Limitation, Notice};
use super::machine::Machine;
use super::status_memory::ReadyOwner;
use crate::operator::json::{hash, members};
use crate::operator::status::status_manager;
use crate::operator::view::{ConditionView, FieldsEntry, condition, metadata};
use alloc::format;
use serde_json::{Value, json};

/// The condition's step in a field set.
const READY_ITEM: &str = r#"k:{"type":"Ready"}"#;

/// The usual reasons of a false `Ready` that the library chooses itself.
const LIBRARY_REASONS: [&str; 3] = ["InProgress", "PodProblem", "ReconcileFailed"];

/// Identifies what a condition says.
pub(super) fn statement(condition: ConditionView<'_>) -> u64 {
    hash(&json!([condition.status(), condition.reason(), condition.message()]))
}

/// The members of `Ready` that `entry` owns.
fn ready_fields(entry: FieldsEntry<'_>) -> &Value {
    &entry.status_fields()["f:conditions"][READY_ITEM]
}

/// True if the field set has one of these members.
fn has_any(set: &Value, members: &[&str]) -> bool {
    members.iter().any(|member| !set[member].is_null())
}

/// The other field manager that owns the `Ready` of `parent`. `ours` are the [`statement`]s of the controller `manager`: its last
/// one, and the next.
fn ready_owner<'a>(parent: &'a Value, manager: &str, ours: [u64; 2]) -> Option<&'a str> {
    let stored = Some(condition(parent, "Ready")).filter(|stored| stored.exists())?;
    let status_manager = status_manager(manager);
    let is_ours = |entry: FieldsEntry<'_>| entry.is_of(manager) || entry.is_of(&status_manager);
    let entries = || metadata(parent).managed_fields();
    let mut others = entries().filter(|entry| !is_ours(*entry));
    let owner = if entries().any(|entry| !ready_fields(entry).is_null()) {
        others.find(|entry| has_any(ready_fields(*entry), &["f:status", "f:reason"]))
    } else if entries().any(|entry| is_ours(entry) && has_any(entry.status_fields(), &["f:observedGeneration"])) {
        // An atomic list belongs to its last writer, which may only have added a condition beside ours.
        others
            .find(|entry| has_any(entry.status_fields(), &["f:conditions"]))
            .filter(|_| !ours.contains(&statement(stored)))
    } else {
        // The generation is written with `Ready`, so owning the list alone shows no more than a reported condition.
        others.find(|entry| members(entry.status_fields()).next().is_some())
    };
    owner.map(|entry| entry.manager().unwrap_or_default())
}

/// When the controller `manager` last wrote the status of `parent`, if it has written `Ready` there and `owner` came later.
fn last_own_write(parent: &Value, manager: &str, owner: &str) -> Option<u64> {
    let time_of = |name: &str, member: &str| {
        let entries = metadata(parent).managed_fields();
        let owning = entries.filter(|entry| entry.is_of(name) && has_any(entry.status_fields(), &[member]));
        owning.filter_map(|entry| entry.time().seconds()).max()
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
        let success = statement(ConditionView(&json!({"status": "True", "reason": "Ready"})));
        let says_the_same = statement(stored) == success || ours.contains(&statement(stored));
        let created = metadata(parent).created().seconds();
        let is_copy = stored.last_transition().seconds().is_some_and(|since| Some(since) < created.max(own_since));
        let is_unready = !stored.is_true();
        match is_copy {
            // The library writes it in each condition.
            _ if stored.observed_generation().is_none() => Origin::Foreign,
            true if says_the_same || LIBRARY_REASONS.contains(&stored.reason()) => Origin::Restored,
            // `End::waiting` can give ours any reason.
            true if is_unready => Origin::Unclear,
            // The name shows another operator that uses this library.
            false if owner.ends_with(&status_manager("")) => Origin::Foreign,
            false if says_the_same || (is_unready && !stored.observes(parent)) => Origin::Unclear,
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
    metadata(parent).managed_fields().any(|entry| entry.is_of(&status_manager(manager)))
}

/// Decides whether a write leaves the `Ready` of `live` as it is. `next` is the [`statement`] that it would write.
pub(super) fn leaves_ready(machine: &mut Machine<'_>, live: &Value, next: u64) -> bool {
    let manager = &*machine.parent.manager;
    let memory = machine.memory.status();
    let last = if let ReadyOwner::Ours(last) = memory.ready_owner() { last } else { next };
    // Unlike an operator, a backup tool does not write it back again and again.
    let is_defended =
        memory.ready_owner() == ReadyOwner::Foreign || memory.fight().flagged(machine.clocks.now).is_some();
    // The operator of the other parents may not have seen this one yet.
    let is_reserved = machine.caches.has_foreign_parents() && !condition(live, "Ready").exists();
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
            (Limitation::UnclearReady, format!("was written by {owner:?}, which may be another operator, so it stays"))
        }
        Origin::Foreign => {
            machine.memory.status_mut().owner_found(ReadyOwner::Foreign);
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
    let mut ours = metadata(parent).managed_fields().filter(|entry| entry.is_of(&status_manager(manager)));
    ours.any(|entry| has_any(ready_fields(entry), &["f:observedGeneration", "f:reason"]))
}

/// An operator follows the edits of a parent, and a backup tool does not. Silence proves nothing: an operator may be paused.
fn clarify(machine: &mut Machine<'_>, live: &Value) -> Origin {
    let observed = condition(live, "Ready").observed_generation();
    match machine.memory.status().ready_owner() {
        _ if machine.caches.has_foreign_parents() => Origin::Foreign,
        // The tool still owns the members that our writes have not changed.
        _ if is_maintained(live, &machine.parent.manager) => Origin::Restored,
        ReadyOwner::Unclear { observed: before } if before < observed => Origin::Foreign,
        ReadyOwner::Unclear { .. } | ReadyOwner::Unknown | ReadyOwner::Ours(_) | ReadyOwner::Foreign => {
            machine.memory.status_mut().owner_found(ReadyOwner::Unclear { observed });
            Origin::Unclear
        }
    }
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
            (generation(), item("Ready"), statement(ConditionView(&ready)), Some("other")),
            (generation(), list(), statement(ConditionView(&ready)), None),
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
