//! [`StatusWrite`]: the requests that set one controller's conditions and status fields.
//!
//! ```text
//! cache ─► read ─► ownership apply ─► patch ─► ownership apply        each step only if it is needed
//!           ▲             │             │             │
//!           └─────────────┴─────────────┴─────────────┴─ conflict
//! ```
//!
//! The *patch* is a merge patch with the object's version as a precondition. It sends the server's own list of
//! conditions, edited. An apply would have to know whether the CRD's list is a map or atomic.
//!
//! A merge patch owns only the fields that it changes. An *ownership apply* sends the values that the server already
//! has. That records the other stated fields in `managedFields`, so that a later process can remove them once they are
//! no longer stated.

use super::fields::{StatusOwnership, project, shape};
use super::update::{StatusFields, StatusUpdate};
use super::{DroppedFields, RESERVED};
use crate::object::Resource;
use crate::operator::json::{difference, managed_fields, members, merge, remove};
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use serde_json::{Map, Value, json};

/// One write of a [`StatusUpdate`].
pub struct StatusWrite {
    pub(super) update: StatusUpdate,
    now: String,
    previous: PreviousFields,
    /// The cached object has `managedFields`.
    cache_has_entries: bool,
    /// The server's object has to show that we own all stated fields. Since this process last wrote, the stated names
    /// have changed or `managedFields` were erased; or [`next`](Self::next) has found something to patch.
    is_ownership_check_due: bool,
}

/// The fields that the controller has stated before, as far as `managedFields` may not show them. Those that it no
/// longer states are removed.
enum PreviousFields {
    /// This is the first write of a process, and [`StatusWrite::next`] has yet to guess.
    NotGuessed,
    /// Only `managedFields` count.
    None,
    /// Their [`shape`], remembered or guessed.
    Shape(Value),
}

/// The fields of the last successful update of an object in this process, in case `managedFields` lack them.
#[derive(Clone)]
pub struct StatedFields {
    /// The fields' [`shape`], as text because one is kept for every object.
    shape: Box<str>,
    /// The cached object had `managedFields`.
    had_entries: bool,
}

/// The request that an object is the response to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusSource {
    Read,
    /// A [`StatusStep::Apply`]. If the server has rejected that, the object is the one from before it.
    Apply,
    Patch,
}

/// What to do next. Requests go to the status subresource.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusStep {
    Done,
    /// Send this ownership apply, with force.
    Apply(Value),
    /// Send this merge patch.
    Patch(Value),
}

impl StatusWrite {
    /// Prepares the write of `update` to the object `cached`. `now` is in RFC 3339 format.
    pub fn new(update: StatusUpdate, last: Option<&StatedFields>, cached: &Value, now: String) -> Self {
        let previous: Option<Value> = last.and_then(|last| serde_json::from_str(&last.shape).ok());
        let cache_has_entries = !managed_fields(cached).is_empty();
        let is_ownership_check_due = update.fields.replacement().is_some_and(|fields| {
            let were_entries_erased = last.is_some_and(|last| last.had_entries) && !cache_has_entries;
            let states_other_names = previous.as_ref().is_some_and(|previous| *previous != shape(fields));
            were_entries_erased || states_other_names
        });
        let previous = previous.map_or(PreviousFields::NotGuessed, PreviousFields::Shape);
        StatusWrite { update, now, previous, cache_has_entries, is_ownership_check_due }
    }

    /// True if `cached` shows that nothing has to be sent. It must not be older than this controller's last write.
    pub fn is_settled(&self, cached: &Value) -> bool {
        let ownership = StatusOwnership::of(cached, &self.update.manager);
        // Without `managedFields`, any field in the status could be one that this controller no longer wants.
        let possibly_ours = if ownership.is_tracked { &Value::Null } else { &cached["status"] };
        let may_write = self.is_ownership_check_due
            || !self.patch_with(cached, &ownership, possibly_ours).is_empty()
            || self.update.fields.replacement().is_some_and(|fields| ownership.owns_more_than(fields))
            || self.update.conditions.may_hide_removal(cached, &ownership)
            || self.needs_ownership(&ownership);
        !may_write
    }

    /// Decides from the object as the server has it.
    pub fn next(&mut self, live: &Value, source: StatusSource) -> StatusStep {
        let ownership = StatusOwnership::of(live, &self.update.manager);
        let patch = match source {
            StatusSource::Read | StatusSource::Apply => {
                if matches!(self.previous, PreviousFields::NotGuessed) {
                    self.previous = self.guess_previous_fields(live, &ownership);
                }
                self.patch(live, &ownership)
            }
            // What still differs is what the server defaults or prunes.
            StatusSource::Patch => Map::new(),
        };
        self.is_ownership_check_due |= !patch.is_empty();

        // An apply never follows an apply, so one that the server rejects is not repeated forever.
        if source != StatusSource::Apply && self.needs_ownership(&ownership) {
            StatusStep::Apply(self.ownership_apply(live, patch))
        } else if patch.is_empty() {
            StatusStep::Done
        } else {
            let version = metadata(live).resource_version();
            StatusStep::Patch(json!({"metadata": {"resourceVersion": version}, "status": patch}))
        }
    }

    pub(crate) fn condition(&self, type_: &str) -> Option<&Value> {
        self.update.conditions.stated().find(|(name, _)| *name == type_).map(|(_, wanted)| wanted)
    }

    /// Leaves the condition of this type and `observedGeneration` as they are.
    pub(crate) fn leave(&mut self, type_: &str) {
        self.update.conditions.leave(type_);
        self.update.writes_generation = false;
    }

    /// What to pass to the next write if this one succeeds. `None` unless it replaces the controller's fields.
    pub fn stated_fields(&self) -> Option<StatedFields> {
        let fields = self.update.fields.replacement()?;
        Some(StatedFields { shape: shape(fields).to_string().into(), had_entries: self.cache_has_entries })
    }

    /// The stated fields that `stored` lacks, which is the object of `resource` after the last request.
    pub fn dropped_fields(&self, stored: &Value, resource: &Resource) -> DroppedFields {
        DroppedFields::find(self.update.fields.json(), &stored["status"], resource)
    }

    pub(super) fn patch(&self, live: &Value, ownership: &StatusOwnership<'_>) -> Map<String, Value> {
        let removable = match &self.previous {
            PreviousFields::Shape(shape) => shape,
            PreviousFields::NotGuessed | PreviousFields::None => &Value::Null,
        };
        self.patch_with(live, ownership, removable)
    }

    /// The merge patch of the status of `object`. The fields in `removable` count as ours, even if others own them.
    fn patch_with(&self, object: &Value, ownership: &StatusOwnership<'_>, removable: &Value) -> Map<String, Value> {
        let status = &object["status"];
        let mut patch = match &self.update.fields {
            StatusFields::Replace(fields) => {
                let mut patch = ownership.patch(fields, removable);
                patch.retain(|name, _| !RESERVED.contains(&name.as_str()));
                patch
            }
            StatusFields::Patch(fields) if members(fields).next().is_some() => {
                let mut wanted = status.clone();
                merge(&mut wanted, fields);
                difference(status, &wanted)
            }
            StatusFields::Patch(_) | StatusFields::Untouched => Map::new(),
        };
        if self.update.changes_generation(object) {
            patch.insert("observedGeneration".into(), self.update.generation.into());
        }
        if let Some(conditions) = self.update.conditions.apply(&status["conditions"], &self.now) {
            patch.insert("conditions".into(), conditions);
        }
        patch
    }

    /// What an earlier process may have stated: all keys of the maps that we state now. If we state
    /// `{"zones": {"a": 1}}`, a stored `zones.b` is thus removed, and a stored `url` stays.
    ///
    /// None if there are `managedFields`, which need no guess, or if the spec has not changed since that process wrote.
    fn guess_previous_fields(&self, live: &Value, ownership: &StatusOwnership<'_>) -> PreviousFields {
        let status = &live["status"];
        let has_spec_changed = !status["observedGeneration"].is_null() && self.update.changes_generation(live);
        if ownership.is_tracked || !has_spec_changed {
            return PreviousFields::None;
        }
        let stored_shapes = members(self.update.fields.json()).map(|(name, _)| (name.clone(), shape(&status[name])));
        PreviousFields::Shape(stored_shapes.collect())
    }

    /// True if an ownership apply is due. Once we own some field, it waits for a change, so that a restart or an
    /// upgrade costs no request.
    fn needs_ownership(&self, ownership: &StatusOwnership<'_>) -> bool {
        let Some(fields) = self.update.fields.replacement() else { return false };
        let is_due = self.is_ownership_check_due || ownership.shows_no_field_of_ours();
        is_due && !ownership.owns_all_of(fields)
    }

    /// The apply that takes ownership of the stated fields of `live`, and changes no value.
    fn ownership_apply(&self, live: &Value, patch: Map<String, Value>) -> Value {
        // It includes the fields that `patch` will remove, so that it neither removes nor disowns them.
        let mut status = project(&live["status"], &shape(self.update.fields.json()), &patch.into());
        for name in RESERVED {
            remove(&mut status, name);
        }
        let metadata = metadata(live);
        let metadata = json!({"name": metadata.stated_name(), "resourceVersion": metadata.resource_version()});
        json!({"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": metadata, "status": status})
    }
}
