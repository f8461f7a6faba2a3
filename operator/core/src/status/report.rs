//! [`StatusReport`]: the changes that a reconciler wants in its parent's status.
//!
//! A reconciler edits the stored fields, and only its edits are written. So a reconcile that ends early cannot remove a
//! field, such as the id of a resource outside the cluster.
//!
//! 1. `cx.report` gets the [`fields`](StatusReport::fields), lets the reconciler change them, and adds that as an
//!    [`edit`](StatusReport::edit).
//! 2. The library writes the [`update`](StatusReport::update), and marks the fields as [`saved`](StatusReport::saved).
//! 3. If some are left unsaved, the next reconcile starts with a [`rebase`](StatusReport::rebase).
//!
//! A field is *unsaved* while its reported value differs from the stored one: before the write, after a failed write,
//! or if the server has dropped the field because the CRD lacks it.

use super::dropped::is_zero;
use super::update::StatusUpdate;
use super::{DroppedFields, RESERVED};
use crate::children::Parent;
use crate::json::{difference, items, members, merge, normalize, remove};
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::conditions::is_absent;
use informer_core::object::Condition;
use serde_json::{Map, Value};

/// What a reconcile has reported so far.
#[derive(Clone, Default)]
pub struct StatusReport {
    /// `None` until the reconciler reports on fields.
    edits: Option<Edits>,
    conditions: Vec<Condition>,
    /// What the server has dropped from the last write. Those fields count as unsaved.
    dropped: DroppedFields,
}

/// The status fields before and after the reconciler's edits. Both are JSON objects.
#[derive(Clone)]
struct Edits {
    stored: Value,
    wanted: Value,
}

impl Edits {
    fn new(status: &Value) -> Self {
        let stored = stored_fields(status);
        Edits { wanted: stored.clone(), stored }
    }

    fn add_patch(&mut self, patch: Map<String, Value>) {
        merge(&mut self.wanted, &patch.into());
        normalize(&mut self.wanted);
    }
}

impl StatusReport {
    /// The fields as they will be written, with `defaults` for those that are missing. `status` is that of the parent.
    pub fn fields(&mut self, status: &Value, defaults: Value) -> Value {
        with_defaults(defaults, members(&self.start(status).wanted))
    }

    /// Adds an edit. `before` is the result of [`fields`](Self::fields), as the reconciler's type shows it.
    pub fn edit(&mut self, before: &Value, after: &Value) -> Result<(), String> {
        if !after.is_object() {
            return Err("the fields must be a struct".into());
        }
        let mut patch = difference(before, after);
        if RESERVED.iter().any(|name| patch.contains_key(*name)) {
            return Err("the library writes observedGeneration, and conditions go to report_condition".into());
        }

        // `fields` has started the edits, so no status is needed here.
        let edits = self.start(&Value::Null);
        for (name, value) in &mut patch {
            keep_stored_items(value, &before[name], &edits.wanted[name]);
        }
        // A field that has no value yet is written whole, even if the reconciler has left its default as it is.
        for (name, value) in members(after) {
            if edits.wanted[name].is_null() && !RESERVED.contains(&name.as_str()) {
                patch.insert(name.clone(), value.clone());
            }
        }
        edits.add_patch(patch);
        Ok(())
    }

    /// Adds a condition. It replaces an earlier one of its type.
    pub fn add_condition(&mut self, condition: Condition) {
        self.conditions.retain(|earlier| earlier.type_ != condition.type_);
        self.conditions.push(condition);
    }

    /// True if a field differs from the stored one.
    pub fn has_unsaved_fields(&self) -> bool {
        self.stored() != self.wanted()
    }

    /// True if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        !self.has_unsaved_fields() && self.conditions.is_empty()
    }

    /// Records that the fields of `written` are stored, except for `dropped`. `written` is a copy of this report from
    /// when the write began, so the edits since then stay unsaved.
    pub fn saved(&mut self, written: &StatusReport, dropped: DroppedFields) {
        if let (Some(edits), Some(written)) = (&mut self.edits, &written.edits) {
            edits.stored = written.wanted.clone();
            // A field of which the server has dropped a part counts as not written at all.
            for name in dropped.members() {
                remove(&mut edits.stored, name);
                if let Some(before) = written.stored.get(name) {
                    edits.stored[name] = before.clone();
                }
            }
        }
        self.dropped = dropped;
    }

    /// The fields that the server has dropped, and that are still wanted.
    pub fn dropped(&self) -> DroppedFields {
        self.dropped.present_in(self.wanted())
    }

    /// Adds the unsaved fields to a parent's `status`, so that its reconciler does not repeat what they record.
    pub fn restore_unsaved(&self, status: &mut Value) {
        for name in self.unsaved_names() {
            let value = self.wanted()[&name].clone();
            merge(status, &Map::from_iter([(name, value)]).into());
        }
    }

    /// The names of the fields that differ from the stored ones.
    pub fn unsaved_names(&self) -> Vec<String> {
        self.unsaved_patch().into_iter().map(|(name, _)| name).collect()
    }

    /// The report of one field alone.
    pub fn only(&self, name: &str) -> Self {
        let mut wanted = self.stored().clone();
        wanted[name] = self.wanted()[name].clone();
        normalize(&mut wanted);
        StatusReport { edits: Some(Edits { stored: self.stored().clone(), wanted }), ..Self::default() }
    }

    /// An unsaved field that the parent's type would lose. `decoded` is a status with those fields, after a round trip.
    pub fn unreadable_field(&self, decoded: &Value) -> Option<String> {
        // A type may omit its zero values.
        self.unsaved_names().into_iter().find(|name| decoded[name].is_null() && !is_zero(&self.wanted()[name]))
    }

    /// Moves the unsaved fields of an earlier reconcile onto the parent's current `status`, and forgets the rest.
    ///
    /// We failed to change `id` from `a` to `b`. If `status` still has `a`, then `b` is still wanted. If it has `c`,
    /// another replica has written that since, and `c` stays.
    pub fn rebase(&mut self, status: &Value) {
        let mut edits = Edits::new(status);
        let dropped = self.dropped.unset_in(status);
        let mut patch = self.unsaved_patch();
        patch.retain(|name, _| {
            let is_unchanged = edits.stored[name] == self.stored()[name];
            // Then the change is from our own write, of which the server has stored only a part.
            let is_partly_dropped = dropped.members().any(|member| member == name);
            is_unchanged || is_partly_dropped
        });
        edits.add_patch(patch);
        *self = StatusReport { edits: Some(edits), conditions: Vec::new(), dropped };
    }

    /// The reconciler can report the condition `ready_type` too, but only to say that the parent is not ready.
    pub fn objection(&self, ready_type: &str) -> Option<&Condition> {
        self.conditions.iter().find(|own| own.type_ == ready_type && !own.is_true() && !is_absent(own))
    }

    /// True if the reconciler has set or removed the condition of this type.
    pub(crate) fn has_condition(&self, type_: &str) -> bool {
        self.conditions.iter().any(|condition| condition.type_ == type_)
    }

    /// The write of this report, with the library's conditions in place of the reported one of `ready_type`.
    pub fn update(&self, parent: &Parent, ready_type: &str, library: Vec<Condition>) -> StatusUpdate {
        let reported = self.conditions.iter().filter(|condition| condition.type_ != ready_type).cloned();
        let fields = self.unsaved_patch().into();
        StatusUpdate::new(fields, reported.chain(library).collect(), parent.generation, &parent.manager)
    }

    /// Returns the edits so far. The first call starts them from `status`.
    fn start(&mut self, status: &Value) -> &mut Edits {
        self.edits.get_or_insert_with(|| Edits::new(status))
    }

    fn stored(&self) -> &Value {
        self.edits.as_ref().map_or(&Value::Null, |edits| &edits.stored)
    }

    fn wanted(&self) -> &Value {
        self.edits.as_ref().map_or(&Value::Null, |edits| &edits.wanted)
    }

    fn unsaved_patch(&self) -> Map<String, Value> {
        difference(self.stored(), self.wanted())
    }
}

/// The reconciler's fields in `status`, as the server has them. A cached type may write `2.0`, or null for no value.
fn stored_fields(status: &Value) -> Value {
    let mut fields = status.as_object().cloned().unwrap_or_default().into();
    for name in RESERVED {
        remove(&mut fields, name);
    }
    normalize(&mut fields);
    fields
}

/// Gives the unchanged items of each list in `patch` their `stored` values, because a patch replaces a whole list.
///
/// A newer version of the operator may have stored `[{"phase": "Migrating"}]`, which the reconciler's type has `seen`
/// as `[{"phase": "Pending"}]`. If the reconciler appends an item, the first one must still say `Migrating`.
fn keep_stored_items(patch: &mut Value, seen: &Value, stored: &Value) {
    for (name, member) in patch.as_object_mut().into_iter().flatten() {
        keep_stored_items(member, &seen[name], &stored[name]);
    }
    let Some(list) = patch.as_array_mut() else { return };
    if seen == stored || items(seen).len() != items(stored).len() {
        return;
    }
    // Each item as the reconciler saw it, with its stored form. Equal items are matched in their order.
    let mut unused: Vec<_> = items(seen).iter().zip(items(stored)).collect();
    for item in list {
        if let Some(index) = unused.iter().position(|(seen, _)| *seen == item) {
            let (_, stored) = unused.remove(index);
            item.clone_from(stored);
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
