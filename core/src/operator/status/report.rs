//! [`StatusReport`]: the changes that a reconciler wants in its parent's status.
//!
//! A reconciler edits the stored fields, and only its edits are written. So a reconcile that ends early cannot remove a field,
//! such as the id of a resource outside the cluster.

use super::dropped::is_zero;
use super::{DroppedFields, RESERVED, StatusUpdate};
use crate::object::Condition;
use crate::operator::children::Parent;
use crate::operator::json::{difference, items, members, merge, normalize, remove};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Map, Value};

/// What a reconcile has reported so far.
#[derive(Clone, Default)]
pub struct StatusReport {
    /// The fields on the server. Null until a field is reported.
    stored: Value,
    /// Those fields with the reported changes.
    wanted: Value,
    conditions: Vec<Condition>,
    /// What the server has dropped from the last write. Those fields count as unsaved.
    dropped: DroppedFields,
}

impl StatusReport {
    /// The fields as they will be written, with `defaults` for those that are missing. `status` is that of the parent.
    pub fn fields(&mut self, status: &Value, defaults: Value) -> Value {
        self.start(status);
        with_defaults(defaults, members(&self.wanted))
    }

    /// Adds an edit of the [`fields`](Self::fields).
    pub fn edit(&mut self, before: &Value, after: &Value) -> Result<(), String> {
        if !after.is_object() {
            return Err("the fields must be a struct".into());
        }
        let mut patch = difference(before, after);
        if RESERVED.iter().any(|name| patch.contains_key(*name)) {
            return Err("the library writes observedGeneration, and conditions go to report_condition".into());
        }
        for (name, value) in &mut patch {
            keep_stored_items(value, &before[name], &self.wanted[name]);
        }
        let is_missing = |name: &str| self.wanted[name].is_null() && !RESERVED.contains(&name);
        patch.extend(
            members(after).filter(|(name, _)| is_missing(name)).map(|(name, value)| (name.clone(), value.clone())),
        );
        self.patch(patch.into());
        Ok(())
    }

    /// Adds the arguments of `set_status`. A null field counts as not set.
    pub fn state(&mut self, status: &Value, update: &StatusUpdate) {
        self.start(status);
        for (name, value) in members(&update.fields).filter(|(_, value)| !value.is_null()) {
            self.wanted[name] = value.clone();
        }
        normalize(&mut self.wanted);
    }

    /// Adds a condition. It replaces an earlier one of its type.
    pub fn add_condition(&mut self, condition: Condition) {
        self.conditions.retain(|earlier| earlier.type_ != condition.type_);
        self.conditions.push(condition);
    }

    /// True if a field differs from the stored one.
    pub fn has_unsaved_fields(&self) -> bool {
        self.stored != self.wanted
    }

    /// True if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        !self.has_unsaved_fields() && self.conditions.is_empty()
    }

    /// Records that the fields of `written`, an earlier state of this report, are stored, except for `dropped`.
    pub fn saved(&mut self, written: &StatusReport, dropped: DroppedFields) {
        if written.wanted.is_object() {
            self.stored = written.wanted.clone();
            for name in dropped.members() {
                remove(&mut self.stored, name);
                if let Some(before) = written.stored.get(name) {
                    self.stored[name] = before.clone();
                }
            }
        }
        self.dropped = dropped;
    }

    /// The fields that the server has dropped, and that are still wanted.
    pub fn dropped(&self) -> DroppedFields {
        self.dropped.present_in(&self.wanted)
    }

    /// Adds the fields that the server has dropped or refused to a parent's `status`, so that its reconciler does not repeat
    /// what they record.
    pub fn restore_unsaved(&self, status: &mut Value) {
        for name in self.unsaved_names() {
            let value = self.wanted[&name].clone();
            merge(status, &Map::from_iter([(name, value)]).into());
        }
    }

    /// The names of the fields that differ from the stored ones.
    pub fn unsaved_names(&self) -> Vec<String> {
        difference(&self.stored, &self.wanted).into_iter().map(|(name, _)| name).collect()
    }

    /// The report of one field alone.
    pub fn only(&self, name: &str) -> Self {
        let mut part = StatusReport { stored: self.stored.clone(), wanted: self.stored.clone(), ..Self::default() };
        part.wanted[name] = self.wanted[name].clone();
        normalize(&mut part.wanted);
        part
    }

    /// An unsaved field that the parent's type would lose. `decoded` is a status with those fields, after a round trip.
    pub fn unreadable_field(&self, decoded: &Value) -> Option<String> {
        // A type may omit its zero values.
        self.unsaved_names().into_iter().find(|name| decoded[name].is_null() && !is_zero(&self.wanted[name]))
    }

    /// Keeps only the fields that could not be written, and that no other replica has changed since. `status` is the current one.
    pub fn rebase(&mut self, status: &Value) {
        let mut patch = difference(&self.stored, &self.wanted);
        let dropped = self.dropped.unset_in(status);
        let current = stored_fields(status);
        // The server may have stored the rest of a member from which it has dropped a field.
        patch.retain(|name, _| current[name] == self.stored[name] || dropped.members().any(|member| member == name));
        *self = StatusReport { dropped, ..StatusReport::default() };
        self.start(status);
        self.patch(patch.into());
    }

    /// The reconciler can report the condition `ready_type` too, but only to say that the parent is not ready.
    pub fn objection(&self, ready_type: &str) -> Option<&Condition> {
        self.conditions.iter().find(|own| own.type_ == ready_type && !own.is_true() && !own.is_absent)
    }

    /// The write of this report, with the library's conditions in place of the reported one of `ready_type`.
    pub fn update(&self, parent: &Parent, ready_type: &str, library: Vec<Condition>) -> StatusUpdate {
        let reported = self.conditions.iter().filter(|condition| condition.type_ != ready_type).cloned();
        let patch = difference(&self.stored, &self.wanted).into();
        let update =
            StatusUpdate::from_json(patch, reported.chain(library).collect(), parent.generation, &parent.manager);
        StatusUpdate { is_partial: true, ..update }
    }

    fn start(&mut self, status: &Value) {
        if self.stored.is_object() {
            return;
        }
        self.stored = stored_fields(status);
        self.wanted = self.stored.clone();
    }

    fn patch(&mut self, patch: Value) {
        merge(&mut self.wanted, &patch);
        normalize(&mut self.wanted);
    }
}

/// The reconciler's fields in `status`, as the server has them. A cached type may write `null` for a missing field, or `2.0`.
fn stored_fields(status: &Value) -> Value {
    let mut fields = status.as_object().cloned().unwrap_or_default().into();
    for name in RESERVED {
        remove(&mut fields, name);
    }
    normalize(&mut fields);
    fields
}

/// A patch replaces a whole list. Its unchanged items keep what a newer release has stored, and the reconciler has not `seen`.
fn keep_stored_items(patch: &mut Value, seen: &Value, stored: &Value) {
    for (name, member) in patch.as_object_mut().into_iter().flatten() {
        keep_stored_items(member, &seen[name], &stored[name]);
    }
    let Some(list) = patch.as_array_mut().filter(|_| seen != stored && items(seen).len() == items(stored).len()) else {
        return;
    };
    let mut unused: Vec<_> = items(seen).iter().zip(items(stored)).collect();
    for item in list {
        if let Some(index) = unused.iter().position(|(seen, _)| *seen == item) {
            *item = unused.remove(index).1.clone();
        }
    }
}

/// Sets `stored` in `defaults`, if that is an object.
pub(super) fn with_defaults<'a>(mut defaults: Value, stored: impl Iterator<Item = (&'a String, &'a Value)>) -> Value {
    if let Some(defaults) = defaults.as_object_mut() {
        Map::extend(defaults, stored.map(|(name, value)| (name.clone(), value.clone())));
    }
    defaults
}
