//! [`DataReport`]: what the end of a reconcile says about a parent's data. It reads only the caches.
//!
//! `DataIntact` exists only while it is false. The *volume record* is the message of the condition `DataIntactNotes`.
//! It remembers which volume each claim had, so that a claim which was created again with another one is noticed.

use super::caches::Cached;
use super::machine::Machine;
use super::passwords::find_new_secret;
use super::volumes::{RECHECK_INTERVAL, Volumes, watches_claims};
use crate::Readiness;
use crate::view::{condition, conditions, metadata};
use crate::volumes::{ACCEPTED, NewSecret, RECORD_FIELDS, VolumeRecord};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Condition;
use serde_json::{Value, json};

/// The findings, in the forms in which they are written. Each one also becomes an Event.
#[derive(Default)]
pub(super) struct DataReport {
    /// Replaces `Ready`: `ClaimDeleted`, or else `NewPassword`.
    pub(super) lost_data: Option<Condition>,
    /// Makes `DataIntact` false: `VolumeReplaced`, or else `NewPassword` or `NewSecret`.
    pub(super) warning: Option<Condition>,
    /// The writes and removals of `DataIntact` and the volume record.
    pub(super) conditions: Vec<Condition>,
    pub(super) events: Vec<Readiness>,
}

impl DataReport {
    /// Also schedules the next check, if a condition shows a finding.
    pub(super) fn of(machine: &mut Machine<'_>, cached: &dyn Cached, has_failed: bool) -> Self {
        if !watches_claims(machine) || machine.is_parent_leaving() {
            return DataReport::default();
        }
        let volumes = Volumes::of(machine);
        // `None` if the cached type hides the conditions, or the parent has none, and no read has shown them.
        let known_parent = with_conditions(machine, cached);
        let parent = known_parent.as_ref().unwrap_or(&Value::Null);
        let intact_type = machine.rules.data_intact_type();
        let record_type = format!("{intact_type}Notes");

        let mut record = updated_record(machine, &volumes, condition(parent, &record_type).message());
        let replaced = find_replaced_volume(machine, &volumes, parent, &mut record);
        let mut report = DataReport::from_findings(machine, &volumes, replaced, has_failed);
        if volumes.is_loading {
            report.keep_stored_findings(machine, parent);
        }
        if report.lost_data.is_some() || report.warning.is_some() {
            machine.run_after(RECHECK_INTERVAL);
        }

        // A record that was not read must not be overwritten. The claims may have arrived too late for that read, and
        // their events run the parent again.
        if known_parent.is_some() {
            let record = record.message().map(|message| Condition::new(&record_type, true, "Recorded", message));
            report.conditions.extend(write_or_remove(parent, intact_type, report.warning.clone()));
            report.conditions.extend(write_or_remove(parent, record_type, record));
        }
        report
    }

    /// `replaced` is the finding about a claim that has another volume than the recorded one.
    fn from_findings(machine: &Machine<'_>, volumes: &Volumes, replaced: Option<Readiness>, has_failed: bool) -> Self {
        let deleted = volumes.deleted_claim(machine);
        let (why_new, new_secret) = find_new_secret(machine, volumes).unzip();
        let is_password = matches!(why_new, Some(NewSecret::Replaces(_) | NewSecret::InheritsClaim));
        // `NewPassword` yields to the error of a failed reconcile in `Ready`, but can still show in `DataIntact`.
        let new_password = new_secret.as_ref().filter(|_| is_password && !has_failed);
        DataReport {
            lost_data: deleted.as_ref().or(new_password).cloned().map(Condition::from),
            warning: replaced.as_ref().or(new_secret.as_ref()).cloned().map(Condition::from),
            conditions: Vec::new(),
            events: [replaced, new_secret, deleted].into_iter().flatten().collect(),
        }
    }

    /// After a restart the cache lacks claims for a while, which must not clear the findings that `parent` shows.
    fn keep_stored_findings(&mut self, machine: &Machine<'_>, parent: &Value) {
        if self.lost_data.is_none() {
            let ready = stored_condition(parent, machine.rules.ready_type());
            self.lost_data = ready.filter(|ready| matches!(&*ready.reason, "ClaimDeleted" | "NewPassword"));
        }
        if self.warning.is_none() {
            self.warning = stored_condition(parent, &machine.rules.data_intact_type());
        }
    }
}

/// The volume record with the text `stored`, brought up to date with the claims that have come and gone.
fn updated_record(machine: &Machine<'_>, volumes: &Volumes, stored: &str) -> VolumeRecord {
    let mut record = VolumeRecord::parse(stored, &machine.parent.reference.uid);
    for set in &volumes.sets {
        record.observe(&set.key, &set.object, &set.claims);
    }
    // Unless the reconcile is complete, a StatefulSet that is missing may be about to be created again.
    if machine.run.has_pruned() {
        let skipped = machine.run.children.skipped().iter().map(|id| &id.key);
        record.retain(volumes.sets.iter().map(|set| &set.key).chain(skipped));
    }
    record
}

/// The finding about a claim that has another volume than in `record`, unless an annotation of `parent` accepts that.
fn find_replaced_volume(
    machine: &Machine<'_>,
    volumes: &Volumes,
    parent: &Value,
    record: &mut VolumeRecord,
) -> Option<Readiness> {
    let accepted = metadata(parent).annotation(ACCEPTED).unwrap_or_default();
    let replaced = record.compare(volumes.claims(), accepted)?;
    Some(Readiness::failed("VolumeReplaced", replaced.describe(&machine.kubectl_name())))
}

/// True if only the server can show the volume record, because the parent's cached type has no conditions.
pub(super) fn needs_stored_record(machine: &Machine<'_>, cached: &dyn Cached) -> bool {
    let has_record = watches_claims(machine) && machine.rules.writes_ready();
    has_record && with_conditions(machine, cached).is_none() && Volumes::of(machine).claims().next().is_some()
}

/// The parent, with its conditions from the cache or else from memory. `None` if neither has them.
fn with_conditions(machine: &Machine<'_>, cached: &dyn Cached) -> Option<Value> {
    let mut parent = cached.masked(RECORD_FIELDS).ok()?;
    if conditions(&parent).iter().next().is_none() {
        parent["status"] = json!({"conditions": machine.memory.status.hidden_conditions()?});
    }
    Some(parent)
}

/// Writes `wanted` as the condition of this type. Without it, this removes the stored one, if there is one.
fn write_or_remove(parent: &Value, type_: String, wanted: Option<Condition>) -> Option<Condition> {
    match wanted {
        Some(mut wanted) => {
            wanted.type_ = type_;
            Some(wanted)
        }
        None => condition(parent, &type_).exists().then(|| Condition::absent(&type_)),
    }
}

fn stored_condition(parent: &Value, type_: &str) -> Option<Condition> {
    serde_json::from_value(condition(parent, type_).0.clone()).ok()
}
