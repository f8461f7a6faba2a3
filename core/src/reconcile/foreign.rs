//! Recognizes a condition `Ready` that is another operator's.
//!
//! A controller whose parents may be of another operator's kind, such as cert-manager's Certificates, must not
//! overwrite that operator's `Ready`. But `managedFields` name only the last writer. If Velero restores a parent with
//! our `Ready`, they name Velero, and the controller must go on writing it. Three questions tell these cases apart:
//!
//! 1. [`ready_owner`]: does another field manager own `Ready`? If none does, it is ours.
//! 2. [`Origin::of`]: does the condition look like a copy of ours?
//! 3. [`clarify`]: if that is unclear, does its writer behave like an operator?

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

/// Where a `Ready` that another field manager owns has come from.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    /// It is a copy of ours.
    Restored,
    /// It may be a copy of ours, or another operator's.
    Unclear,
    Foreign,
}

/// Returns true if a write has to leave the `Ready` of `live` as it is, and then remembers and reports that. `next` is
/// the [`condition_hash`] of the `Ready` that would be written.
pub(super) fn yield_if_foreign(machine: &mut Machine<'_>, live: &Value, next: u64) -> bool {
    let Some((owner, origin)) = other_writer(machine, live, next) else { return false };
    let (limitation, finding) = match origin {
        Origin::Restored => return false,
        Origin::Unclear => {
            (Limitation::UnclearReady, format!("was written by {owner:?}, which may be another operator, so it stays"))
        }
        Origin::Foreign => {
            machine.memory.status.owner_found(ReadyOwner::Foreign);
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

/// True if another operator than the controller `manager` may have written the `Ready` of `parent`.
pub fn has_foreign_ready(parent: &Value, manager: &str) -> bool {
    ready_owner(parent, manager, &[]).is_some_and(|owner| Origin::of(parent, owner, &[], None) != Origin::Restored)
}

/// True if the controller `manager` owns a part of the status of `parent`.
pub fn has_own_status(parent: &Value, manager: &str) -> bool {
    metadata(parent).managed_fields().any(|entry| entry.is_of(&status_manager(manager)))
}

/// A hash of what a condition says: its status, reason and message.
pub(super) fn condition_hash(condition: ConditionView<'_>) -> u64 {
    hash(&json!([condition.status(), condition.reason(), condition.message()]))
}

/// Asks the three questions. Returns the owner of `Ready` and its origin, or `None` if no other manager has it.
fn other_writer<'a>(machine: &mut Machine<'_>, live: &'a Value, next: u64) -> Option<(&'a str, Origin)> {
    let manager = &*machine.parent.manager;
    let memory = &machine.memory.status;
    let last = if let ReadyOwner::Ours(last) = memory.ready_owner() { last } else { next };
    let own_hashes = [last, next];
    let Some(owner) = ready_owner(live, manager, &own_hashes) else {
        // The operator of the other parents may not have seen this one yet.
        let is_reserved = machine.caches.has_foreign_parents() && !condition(live, "Ready").exists();
        return is_reserved.then_some(("another operator", Origin::Foreign));
    };
    // Unlike an operator, a backup tool does not write it back again and again.
    if memory.ready_owner() == ReadyOwner::Foreign || memory.fight.flagged(machine.clocks.now).is_some() {
        return Some((owner, Origin::Foreign));
    }
    let origin = Origin::of(live, owner, &own_hashes, last_own_write(live, manager, owner));
    Some((owner, if origin == Origin::Unclear { clarify(machine, live) } else { origin }))
}

/// The field manager, other than those of the controller `manager`, that owns the `Ready` of `parent`. `own_hashes` are
/// the [`condition_hash`]es of the controller's last and next `Ready`, if they are known.
///
/// The CRD decides whether each condition has its own owners, or only the whole list has. The first row that applies:
///
/// | The parent | The owner is the first other manager that owns |
/// |---|---|
/// | has owners for `Ready` itself | its status or its reason |
/// | shows no write of `Ready` by this controller | any part of the status |
/// | has a `Ready` that says what ours does | (there is no other owner) |
/// | is any other | the list of conditions |
fn ready_owner<'a>(parent: &'a Value, manager: &str, own_hashes: &[u64]) -> Option<&'a str> {
    let stored = Some(condition(parent, "Ready")).filter(|stored| stored.exists())?;
    let status_manager = status_manager(manager);
    let is_ours = |entry: FieldsEntry<'_>| entry.is_of(manager) || entry.is_of(&status_manager);
    let entries = || metadata(parent).managed_fields();
    let mut others = entries().filter(|entry| !is_ours(*entry));

    let is_owned_by_item = entries().any(|entry| !ready_fields(entry).is_null());
    // The library writes the generation only with `Ready`. Owning the list may come from any reported condition.
    let has_written_ready =
        || entries().any(|entry| is_ours(entry) && has_any(entry.status_fields(), &["f:observedGeneration"]));
    let owner = if is_owned_by_item {
        others.find(|entry| has_any(ready_fields(*entry), &["f:status", "f:reason"]))
    } else if !has_written_ready() {
        others.find(|entry| members(entry.status_fields()).next().is_some())
    } else if own_hashes.contains(&condition_hash(stored)) {
        // The list belongs to its last writer, which may only have added a condition beside ours.
        None
    } else {
        others.find(|entry| has_any(entry.status_fields(), &["f:conditions"]))
    };
    owner.map(|entry| entry.manager().unwrap_or_default())
}

impl Origin {
    /// Judges the `Ready` of `parent`, which has this [`ready_owner`]. At `last_own_write`, it was still ours.
    ///
    /// A copy from a backup is *old*: its last transition is from before the parent's creation, or before our last
    /// write. It *says the same* if it is the library's plain success, or has one of the `own_hashes`. The first row
    /// that applies:
    ///
    /// | The condition | Origin |
    /// |---|---|
    /// | has no `observedGeneration` | `Foreign` |
    /// | is old, and says the same or has one of the [`LIBRARY_REASONS`] | `Restored` |
    /// | is old and true | `Foreign` |
    /// | is old | `Unclear` |
    /// | belongs to another operator that uses this library | `Foreign` |
    /// | says the same, or is not true and is about another generation | `Unclear` |
    /// | is any other | `Foreign` |
    fn of(parent: &Value, owner: &str, own_hashes: &[u64], last_own_write: Option<u64>) -> Self {
        let stored = condition(parent, "Ready");
        // The library writes the generation into each condition.
        if stored.observed_generation().is_none() {
            return Origin::Foreign;
        }
        let success = condition_hash(ConditionView(&json!({"status": "True", "reason": "Ready"})));
        let says_the_same = condition_hash(stored) == success || own_hashes.contains(&condition_hash(stored));
        let old_before = metadata(parent).created().seconds().max(last_own_write);
        let is_old = stored.last_transition().seconds().zip(old_before).is_some_and(|(since, limit)| since < limit);

        if is_old {
            if says_the_same || LIBRARY_REASONS.contains(&stored.reason()) {
                return Origin::Restored;
            }
            // `End::waiting` can give a false `Ready` of ours any reason.
            return if stored.is_true() { Origin::Foreign } else { Origin::Unclear };
        }
        let uses_this_library = owner.ends_with(&status_manager(""));
        let is_outdated_wait = !stored.is_true() && !stored.observes(parent);
        if !uses_this_library && (says_the_same || is_outdated_wait) { Origin::Unclear } else { Origin::Foreign }
    }
}

/// Judges an `Unclear` condition by its writer's behaviour. If it stays unclear, its generation is remembered.
///
/// An operator follows the edits of a parent, and a backup tool does not. Silence proves nothing: an operator may be
/// paused.
fn clarify(machine: &mut Machine<'_>, live: &Value) -> Origin {
    if machine.caches.has_foreign_parents() {
        return Origin::Foreign;
    }
    // The tool still owns the members that our writes have not changed.
    if is_maintained(live, &machine.parent.manager) {
        return Origin::Restored;
    }
    let observed = condition(live, "Ready").observed_generation();
    let earlier = machine.memory.status.ready_owner();
    let has_followed_edit = matches!(earlier, ReadyOwner::Unclear { observed: before } if before < observed);
    if has_followed_edit {
        return Origin::Foreign;
    }
    machine.memory.status.owner_found(ReadyOwner::Unclear { observed });
    Origin::Unclear
}

/// When the controller `manager` last wrote the status of `parent`, if it has written `Ready` there and `owner` came
/// later.
fn last_own_write(parent: &Value, manager: &str, owner: &str) -> Option<u64> {
    let time_of = |name: &str, member: &str| {
        let entries = metadata(parent).managed_fields();
        let owning = entries.filter(|entry| entry.is_of(name) && has_any(entry.status_fields(), &[member]));
        owning.filter_map(|entry| entry.time().seconds()).max()
    };
    let ours = time_of(&status_manager(manager), "f:observedGeneration")?;
    let theirs = time_of(owner, "f:conditions")?;
    (ours <= theirs).then_some(ours)
}

/// True if the controller `manager` has given the `Ready` of `parent` its generation or its reason.
fn is_maintained(parent: &Value, manager: &str) -> bool {
    let mut ours = metadata(parent).managed_fields().filter(|entry| entry.is_of(&status_manager(manager)));
    ours.any(|entry| has_any(ready_fields(entry), &["f:observedGeneration", "f:reason"]))
}

/// The members of `Ready` that `entry` owns.
fn ready_fields(entry: FieldsEntry<'_>) -> &Value {
    &entry.status_fields()["f:conditions"][READY_ITEM]
}

/// True if the field set has one of these members.
fn has_any(set: &Value, members: &[&str]) -> bool {
    members.iter().any(|member| !set[member].is_null())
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
            assert_eq!(Origin::of(&parent, owner, &[], own_since), expected, "{owner}: {parent}");
        }
        let waiting = json!({"type": "Ready", "status": "False", "reason": "NoBucket", "observedGeneration": 1});
        let edited = json!({"metadata": {"generation": 2}, "status": {"conditions": [waiting]}});
        assert_eq!(Origin::of(&edited, "either", &[], None), Origin::Unclear);
    }

    #[test]
    fn ready_is_foreign_only_if_another_manager_has_written_it() {
        let item = |name: &str| json!({"f:conditions": {alloc::format!(r#"k:{{"type":"{name}"}}"#): {"f:status": {}}}});
        let list = || json!({"f:conditions": {}});
        let generation = || json!({"f:observedGeneration": {}});
        let ready = json!({"type": "Ready", "status": "True"});
        for (ours, theirs, last_stated, expected) in [
            (item("Ready"), item("Backup"), 0, None),
            (generation(), item("Ready"), condition_hash(ConditionView(&ready)), Some("other")),
            (generation(), list(), condition_hash(ConditionView(&ready)), None),
            (generation(), list(), 0, Some("other")),
            (list(), json!({"f:phase": {}}), 0, Some("other")),
            (list(), Value::Null, 0, None),
        ] {
            let entries = [("c-status", ours), ("other", theirs)];
            let entries = entries.map(|(name, set)| json!({"manager": name, "fieldsV1": {"f:status": set}}));
            let parent = json!({"metadata": {"managedFields": entries}, "status": {"conditions": [ready]}});
            assert_eq!(ready_owner(&parent, "c", &[last_stated, 0]), expected, "{parent}");
        }
    }
}
