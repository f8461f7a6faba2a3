//! [`Ownership`]: edits `managedFields` so that the next apply removes the right fields.
//!
//! An apply removes the fields that are in our entry, are no longer stated, and are in no other entry.

use super::fieldset::{ListKeys, is_apply_of, subtract, unstated};
use super::parent::Parent;
use super::relation::Relation;
use super::release::Released;
use crate::operator::json::{field, is_empty, is_leaf, managed_fields, members, remove, text, union};
use alloc::format;
use alloc::vec::Vec;
use core::cmp::Reverse;
use serde_json::{Value, json};

/// The field managers of the kubectl commands that cannot create an object.
const EDITORS: [&str; 4] = ["kubectl-edit", "kubectl-patch", "kubectl-set", "kubectl-rollout"];

/// The entries of one object.
pub(super) struct Ownership {
    /// The entry of our applies; null if there is none.
    ours: Value,
    others: Vec<Value>,
    is_changed: bool,
}

impl Ownership {
    pub(super) fn of(live: &Value, manager: &str) -> Self {
        let (mut ours, others): (Vec<_>, _) =
            managed_fields(live).iter().cloned().partition(|entry| is_apply_of(entry, manager));
        Ownership { ours: ours.pop().unwrap_or_default(), others, is_changed: false }
    }

    /// Merges the entries of the object's previous authors into ours, and that of an earlier repair.
    pub(super) fn take_over(&mut self, body: &Value, parent: &Parent, relation: &Relation<'_>) {
        let repairer = parent.repair_manager();
        let main_author = if *relation == Relation::Unowned { self.main_author(body) } else { Value::Null };
        let is_ours = |entry: &Value| {
            is_comparable(entry, body)
                && (entry["manager"] == repairer
                    || entry["manager"] == main_author
                    || is_author(entry, parent, relation))
        };
        let (authors, others): (Vec<_>, Vec<_>) = core::mem::take(&mut self.others).into_iter().partition(is_ours);
        self.others = others;
        if authors.is_empty() {
            return;
        }
        let mut set = union(&authors);
        if let Some(metadata) = set.get_mut("f:metadata") {
            // Removing these could delete the object or skip a cleanup.
            remove(metadata, "f:finalizers");
            remove(metadata, "f:ownerReferences");
            if is_leaf(metadata) {
                remove(&mut set, "f:metadata");
            }
        }
        let taken = json!({"fieldsV1": set});
        let mut set = union([&self.ours, &taken].into_iter().filter(|entry| !entry.is_null()));
        remove(&mut set, ".");
        self.ours = json!({
            "manager": *parent.manager, "operation": "Apply", "apiVersion": body["apiVersion"],
            "fieldsType": "FieldsV1", "fieldsV1": set,
        });
        self.is_changed = true;
    }

    /// The field manager that owns most of what `body` states; null if none owns any. Others have only edited the object.
    fn main_author(&self, body: &Value) -> Value {
        let all = union(&self.others);
        let overlap = |entry: &Value| {
            let contents = members(body).filter(|(name, _)| *name != "metadata");
            contents.map(|(name, value)| shared_values(value, field(&entry["fieldsV1"], name), field(&all, name))).sum()
        };
        let may_be_author = |entry: &&Value| is_comparable(entry, body) && !EDITORS.contains(&text(&entry["manager"]));
        let entries = self.others.iter().filter(may_be_author).map(|entry| (overlap(entry), entry));
        // Of two that own as much, the earlier writer.
        let most = entries
            .filter(|(count, _)| *count > 0)
            .max_by_key(|(count, entry): &(usize, _)| (*count, Reverse(text(&entry["time"]))));
        most.map_or(Value::Null, |(_, entry)| entry["manager"].clone())
    }

    pub(super) fn release(&mut self, released: &Released, live: &Value) {
        self.edit(|set| released.disown(set, live));
    }

    /// Takes a set out of our entry.
    pub(super) fn disown(&mut self, part: &Value) {
        self.edit(|set| subtract(set, part));
    }

    fn edit(&mut self, edit: impl FnOnce(&mut Value)) {
        if let Some(set) = self.ours.get_mut("fieldsV1") {
            let before = set.clone();
            edit(set);
            self.is_changed |= *set != before;
        }
    }

    /// The fields that are ours and that `body` does not state; null if there are none.
    pub(super) fn dropped(&self, body: &Value) -> Value {
        unstated(&self.ours["fieldsV1"], body)
    }

    /// Takes `dropped` away from clients that wrote the same values before we did, as a restore does for every field.
    ///
    /// Another controller that applies a field still wants it, so its entry is left alone.
    pub(super) fn claim(&mut self, dropped: &Value) {
        let is_earlier_writer = |entry: &&mut Value| {
            (entry["operation"] == "Update" || entry["manager"] == "kubectl")
                && text(&entry["subresource"]).is_empty()
                && entry["apiVersion"] == self.ours["apiVersion"]
        };
        for entry in self.others.iter_mut().filter(is_earlier_writer) {
            let before = entry["fieldsV1"].clone();
            subtract(&mut entry["fieldsV1"], dropped);
            self.is_changed |= entry["fieldsV1"] != before;
        }
    }

    /// The new `managedFields`, if they differ. The server drops entries that are empty.
    pub(super) fn into_entries(self) -> Option<Value> {
        self.is_changed.then(|| self.others.into_iter().chain([self.ours]).collect())
    }
}

/// True if the paths of `entry` are those of `body`.
fn is_comparable(entry: &Value, body: &Value) -> bool {
    text(&entry["subresource"]).is_empty() && entry["apiVersion"] == body["apiVersion"]
}

/// True if the fields of `entry` should go unless we state them.
fn is_author(entry: &Value, parent: &Parent, relation: &Relation<'_>) -> bool {
    let set = &entry["fieldsV1"];
    let has_our_name = entry["manager"] == *parent.manager;
    match relation {
        // Whichever client restored or replaced the object also owns what administrators and controllers had added.
        Relation::Marked | Relation::Unmarked | Relation::Inherited(_) | Relation::Controlled(_) => false,
        Relation::OtherManager(manager) => entry["manager"] == *manager,
        Relation::Legacy => {
            let reference = format!("k:{}", json!({"uid": parent.reference.uid}));
            has_our_name || !set["f:metadata"]["f:ownerReferences"][&reference].is_null()
        }
        Relation::Unowned => has_our_name,
    }
}

/// Counts the values in `body` that `set` has. `all` is the union of all sets.
///
/// A client that applies anything inside a list item or a map also owns the item's key, or the map. Those do not count.
fn shared_values(body: &Value, set: &Value, all: &Value) -> usize {
    if is_leaf(set) {
        return usize::from(is_leaf(all) && !is_empty(body));
    }
    let Some(list) = body.as_array() else {
        return members(body).map(|(name, value)| shared_values(value, field(set, name), field(all, name))).sum();
    };
    let keys = ListKeys::of(set);
    let in_item = |(item, step): (&Value, Option<&str>)| {
        let Some(step) = step else { return 0 };
        let values = members(item).filter(|(name, _)| !keys.names.contains(name));
        values.map(|(name, value)| shared_values(value, field(&set[step], name), field(&all[step], name))).sum()
    };
    list.iter().zip(keys.steps_of(list)).map(in_item).sum()
}
