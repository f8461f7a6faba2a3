//! [`StatusWrite`]: the requests that set one controller's conditions and status fields.
//!
//! ```text
//! cache ─► read ─► claim ─► patch ─► claim        each step only if it is needed
//!           ▲        │        │        │
//!           └────────┴────────┴────────┴─ conflict
//! ```
//!
//! The *patch* is a merge patch of the server's own list of conditions, guarded by its version. An apply would have to know
//! whether the CRD's list is a map or atomic. A cached type may hide conditions, so the cache replaces the read only if a
//! [`StatusDigest`] shows that it has all that the server last returned.
//!
//! A merge patch owns only the fields that it changes. A *claim* is an apply of the values that the server already has. It
//! records the other stated fields in `managedFields`, so that a later process can remove them when they are dropped.

mod conditions;
mod definition;
mod digest;
mod dropped;
mod fields;
mod fight;
mod migration;
mod parent_status;
mod progress;
mod report;
#[cfg(test)]
mod tests;

pub use definition::complete_definition;
pub(crate) use digest::StatusDigest;
pub(crate) use dropped::DroppedFields;
pub(crate) use fight::{StatusFight, StatusTurn};
pub(crate) use migration::{MigrationStep, ParentMigration};
pub use parent_status::ParentStatus;
pub(crate) use progress::ProgressDelay;
pub use report::StatusReport;

use super::json::{difference, hash, items, managed_fields, members, merge, remove, to_json};
use crate::object::{Condition, Resource};
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use conditions::ConditionChanges;
use fields::{Ownership, project, shape};
use serde::Serialize;
use serde_json::{Map, Value, json};

/// The members of a status that are not among a controller's fields.
const RESERVED: [&str; 2] = ["conditions", "observedGeneration"];

/// The status that a controller wants.
#[derive(Default)]
pub struct StatusUpdate {
    /// The wanted status fields; null if only conditions are written.
    fields: Value,
    /// `fields` is a merge patch, and the fields that it omits stay. It needs no claim.
    is_partial: bool,
    conditions: ConditionChanges,
    generation: Option<i64>,
    /// Differs from the controller's own, so that fields which it patches by other means are not removed.
    pub manager: String,
    /// Whether to write `status.observedGeneration`. False if it is another controller's.
    pub writes_generation: bool,
}

impl StatusUpdate {
    /// Creates an update. `generation` is that of the object which the status was computed from.
    pub fn new(
        fields: &impl Serialize,
        conditions: Vec<Condition>,
        generation: Option<i64>,
        manager: &str,
    ) -> Result<Self, String> {
        let mut fields = to_json(fields)?;
        if !fields.is_object() && !fields.is_null() {
            return Err("the fields must be a struct, a JSON object or ()".into());
        }
        if remove(&mut fields, "conditions").is_some_and(|list| !items(&list).is_empty()) {
            return Err("the fields contain conditions; pass this controller's conditions as the last argument".into());
        }
        remove(&mut fields, "observedGeneration");
        Ok(StatusUpdate::from_json(fields, conditions, generation, manager))
    }

    fn from_json(fields: Value, conditions: Vec<Condition>, generation: Option<i64>, manager: &str) -> Self {
        StatusUpdate {
            fields,
            is_partial: false,
            conditions: ConditionChanges::new(conditions, generation),
            generation,
            manager: status_manager(manager),
            writes_generation: true,
        }
    }

    /// Also gives this condition the update's generation, or adds it. If the server has one of its type that says something
    /// else, that is newer, and stays.
    pub fn renew(&mut self, condition: Condition) {
        self.conditions.renew(condition, self.generation);
    }

    /// True if `fields` has all of the controller's fields, so that it removes the others.
    fn states_all_fields(&self) -> bool {
        self.fields.is_object() && !self.is_partial
    }

    /// Equal for equal updates.
    pub fn fingerprint(&self) -> u64 {
        hash(&json!([self.generation, self.writes_generation])).rotate_left(2)
            ^ hash(&self.fields).rotate_left(1)
            ^ self.conditions.fingerprint()
    }

    /// True if `status.observedGeneration` has to be written.
    fn changes_generation(&self, object: &Value) -> bool {
        // Another controller may have seen a newer generation. One beyond the object's comes from a restored backup.
        let valid = self.generation..=metadata(object).generation();
        let observed = object["status"]["observedGeneration"].as_i64();
        self.writes_generation && self.generation.is_some() && !valid.contains(&observed)
    }
}

/// The fields of the last successful update of an object in this process. It stands in where `managedFields` lack them.
#[derive(Clone)]
pub struct StatedFields {
    /// The fields' [`shape`], as text because one is kept for every object.
    shape: Box<str>,
    /// The cached object had `managedFields`.
    was_tracked: bool,
}

/// The request that an object is the response to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusSource {
    /// A read.
    Read,
    /// A [`StatusStep::Claim`]. If the server has rejected that, the object is the one from before it.
    Claim,
    /// A [`StatusStep::Patch`].
    Patch,
}

/// What to do next. Requests go to the status subresource.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusStep {
    /// Nothing.
    Done,
    /// Send this forced apply.
    Claim(Value),
    /// Send this merge patch.
    Patch(Value),
}

/// One call of `set_status`.
pub struct StatusWrite {
    update: StatusUpdate,
    now: String,
    /// The shape of the fields that this process stated last.
    earlier: Option<Value>,
    is_cache_tracked: bool,
    /// Something has changed. Otherwise no claim is sent, so that a restart or an upgrade costs no request.
    has_changed: bool,
}

impl StatusWrite {
    /// Prepares the write of `update` to the object `cached`. `now` is in RFC 3339 format.
    pub fn new(update: StatusUpdate, last: Option<&StatedFields>, cached: &Value, now: String) -> Self {
        let earlier: Option<Value> = last.and_then(|last| serde_json::from_str(&last.shape).ok());
        let is_cache_tracked = !managed_fields(cached).is_empty();
        let has_lost_tracking = last.is_some_and(|last| last.was_tracked) && !is_cache_tracked;
        let has_other_fields = earlier.as_ref().is_some_and(|earlier| *earlier != shape(&update.fields));
        let has_changed = update.states_all_fields() && (has_lost_tracking || has_other_fields);
        StatusWrite { update, now, earlier, is_cache_tracked, has_changed }
    }

    /// True if the cached object, which is not older than this controller's last write, shows that nothing has to be sent.
    pub fn is_settled(&self, cached: &Value) -> bool {
        let ownership = Ownership::of(cached, &self.update.manager);
        // Without `managedFields`, any other field could be one that this controller no longer wants.
        let earlier = if ownership.is_tracked { &Value::Null } else { &cached["status"] };
        let may_write = self.has_changed
            || !self.changes(cached, &ownership, earlier).is_empty()
            || self.has_dropped_fields(&ownership)
            || self.update.conditions.may_hide_removal(cached, &ownership)
            || (is_first_statement(&ownership) && self.has_unowned_fields(cached, &ownership));
        !may_write
    }

    /// Decides from the object as the server has it.
    pub fn next(&mut self, live: &Value, source: StatusSource) -> StatusStep {
        let ownership = Ownership::of(live, &self.update.manager);
        let changes = match source {
            StatusSource::Read | StatusSource::Claim => {
                let earlier = self.earlier.take().unwrap_or_else(|| self.presumed_fields(live, &ownership));
                let changes = self.changes(live, &ownership, &earlier);
                self.earlier = Some(earlier);
                changes
            }
            // What still differs is what the server defaults or prunes.
            StatusSource::Patch => Map::new(),
        };
        self.has_changed |= !changes.is_empty();
        let version = metadata(live).resource_version();
        let may_claim = source != StatusSource::Claim && (self.has_changed || is_first_statement(&ownership));
        if may_claim && self.has_unowned_fields(live, &ownership) {
            // It includes the fields that the patch will remove, so that it neither removes nor releases them.
            let mut status = project(&live["status"], &shape(&self.update.fields), &changes.into());
            for name in RESERVED {
                remove(&mut status, name);
            }
            let metadata = json!({"name": metadata(live).stated_name(), "resourceVersion": version});

            StatusStep::Claim(json!({
                "apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": metadata, "status": status,
            }))
        } else if changes.is_empty() {
            StatusStep::Done
        } else {
            StatusStep::Patch(json!({"metadata": {"resourceVersion": version}, "status": changes}))
        }
    }

    /// The wanted condition of this type.
    pub(crate) fn condition(&self, type_: &str) -> Option<&Value> {
        self.update.conditions.stated().find(|(name, _)| *name == type_).map(|(_, wanted)| wanted)
    }

    /// Leaves the condition of this type and `observedGeneration` as they are.
    pub(crate) fn leave(&mut self, type_: &str) {
        self.update.conditions.leave(type_);
        self.update.writes_generation = false;
    }

    /// What to pass to the next call if this one succeeds. `None` if it writes only conditions.
    pub fn stated_fields(&self) -> Option<StatedFields> {
        let fields = self.update.states_all_fields().then_some(&self.update.fields)?;
        Some(StatedFields { shape: shape(fields).to_string().into(), was_tracked: self.is_cache_tracked })
    }

    /// The stated fields that `stored` lacks, which is the object of `resource` after the last request.
    pub fn dropped_fields(&self, stored: &Value, resource: &Resource) -> DroppedFields {
        DroppedFields::find(&self.update.fields, &stored["status"], resource)
    }

    /// The merge patch of the status.
    fn changes(&self, object: &Value, ownership: &Ownership, earlier: &Value) -> Map<String, Value> {
        let status = &object["status"];
        let mut changes = Map::new();
        if self.update.states_all_fields() {
            changes = ownership.owners().changes(&self.update.fields, status, earlier);
            changes.retain(|name, _| !RESERVED.contains(&name.as_str()));
        } else if members(&self.update.fields).next().is_some() {
            let mut wanted = status.clone();
            merge(&mut wanted, &self.update.fields);
            changes = difference(status, &wanted);
        }
        if self.update.fields.is_object() && self.update.changes_generation(object) {
            changes.insert("observedGeneration".into(), self.update.generation.into());
        }
        if let Some(conditions) = self.update.conditions.apply(&status["conditions"], &self.now) {
            changes.insert("conditions".into(), conditions);
        }
        changes
    }

    /// What an earlier process is taken to have stated. If the spec has changed since then and there are no `managedFields`,
    /// nothing else can tell which keys of the stated maps were dropped, so all their keys count as this controller's.
    fn presumed_fields(&self, live: &Value, ownership: &Ownership) -> Value {
        let status = &live["status"];
        if ownership.is_tracked || status["observedGeneration"].is_null() || !self.update.changes_generation(live) {
            return Value::Null;
        }
        members(&self.update.fields).map(|(name, _)| (name.clone(), shape(&status[name]))).collect()
    }

    fn has_unowned_fields(&self, object: &Value, ownership: &Ownership) -> bool {
        let owners = ownership.owners();
        let is_unowned = |(name, wanted): (&String, &Value)| !owners.below(name).owns(wanted, &object["status"][name]);
        self.update.states_all_fields() && members(&self.update.fields).any(is_unowned)
    }

    /// True if this controller owns a field that it does not state, whether or not the cached type shows it.
    fn has_dropped_fields(&self, ownership: &Ownership) -> bool {
        let owners = ownership.owners();
        let mut names = owners.owned_names().filter(|name| !RESERVED.contains(name));
        self.update.states_all_fields() && names.any(|name| owners.below(name).has_dropped(&self.update.fields[name]))
    }
}

/// The field manager of the status writes of the controller `manager`.
pub fn status_manager(manager: &str) -> String {
    format!("{manager}-status")
}

/// True if `managedFields` show no field of this controller, as after a restore or an upgrade from hand-written code.
fn is_first_statement(ownership: &Ownership) -> bool {
    ownership.is_tracked && ownership.owners().owned_names().all(|name| name == "conditions")
}
