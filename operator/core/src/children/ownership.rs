//! [`Ownership`]: edits `managedFields` so that the next apply removes the right fields.
//!
//! An apply removes the fields that are in our entry, are no longer stated, and are in no other entry.
//!
//! | Without an edit, the apply would | Edit |
//! |---|---|
//! | Keep the fields of the object's previous author | [`Ownership::take_over`] |
//! | Remove a released field that we once applied | [`Ownership::release`] |
//! | Keep a field that we no longer state, because a restore has written it too | [`Ownership::take_from_clients`] |

use super::parent::Parent;
use super::relation::Relation;
use super::release::Released;
use crate::fieldset::{FieldSet, item_element, subtract};
use crate::json::{is_empty, is_leaf, managed_fields, members, remove, union};
use crate::view::{FieldsEntry, type_of};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::mem;
use serde_json::{Value, json};

/// The field managers of the kubectl commands that cannot create an object.
const EDITORS: [&str; 4] = ["kubectl-edit", "kubectl-patch", "kubectl-set", "kubectl-rollout"];

/// The `managedFields` entries of one object.
pub(super) struct Ownership {
    /// The entry of our applies; null if there is none.
    ours: Value,
    others: Vec<Value>,
    is_changed: bool,
}

impl Ownership {
    /// Reads the entries of `live`. Ours is the one that `manager` has applied.
    pub(super) fn of(live: &Value, manager: &str) -> Self {
        let entries = managed_fields(live).iter().cloned();
        let (mut ours, others): (Vec<_>, _) = entries.partition(|entry| FieldsEntry(entry).is_apply_of(manager));
        Ownership { ours: ours.pop().unwrap_or_default(), others, is_changed: false }
    }

    /// Merges into our entry those of an earlier repair, of an earlier controller, and of an unowned object's creator.
    pub(super) fn take_over(&mut self, body: &Value, parent: &Parent, relation: &Relation<'_>) {
        let repairer = parent.repair_manager();
        let creator = if *relation == Relation::Unowned { self.creator(body) } else { None };
        let (mut authors, others): (Vec<_>, _) = mem::take(&mut self.others).into_iter().partition(|entry| {
            let entry = FieldsEntry(entry);
            let is_creator = entry.manager() == creator.as_deref();
            let is_author = is_creator || entry.is_of(&repairer) || is_predecessor(entry, parent, relation);
            is_author && is_comparable(entry, body)
        });
        self.others = others;
        if authors.is_empty() {
            return;
        }

        // A repair may own the default of a field that we state. Owning that field would hide that it needs an apply.
        for entry in authors.iter_mut().filter(|entry| FieldsEntry(entry).is_of(&repairer)) {
            entry["fieldsV1"] = FieldSet(FieldsEntry(entry).fields()).unstated(body);
        }
        let taken_entry = json!({"fieldsV1": inheritable_fields(&authors)});
        let mut set = union([&self.ours, &taken_entry]);
        // `union` takes an empty set for a leaf, and so adds ".", by which we would own the object itself.
        remove(&mut set, ".");
        self.ours = json!({
            "manager": *parent.manager, "operation": "Apply", "apiVersion": body["apiVersion"],
            "fieldsType": "FieldsV1", "fieldsV1": set,
        });
        self.is_changed = true;
    }

    /// Guesses the field manager that has created the object: the one that owns most of what `body` states.
    ///
    /// If Helm owns the image and the ports that we state, and an autoscaler the replicas, that is Helm.
    fn creator(&self, body: &Value) -> Option<String> {
        let all = union(&self.others);
        let owned_values = |entry: FieldsEntry<'_>| {
            let contents = members(body).filter(|(name, _)| *name != "metadata");
            count_owned_in(contents, FieldSet(entry.fields()), FieldSet(&all))
        };
        let candidates = self.others.iter().map(FieldsEntry).filter(|entry| {
            let is_editor = EDITORS.contains(&entry.manager().unwrap_or_default());
            is_comparable(*entry, body) && !is_editor && owned_values(*entry) > 0
        });
        // Of two that own equally much, the earlier writer wins.
        let creator = candidates.max_by_key(|it| (owned_values(*it), Reverse(it.time().text().unwrap_or_default())));
        creator?.manager().map(String::from)
    }

    /// Removes the released fields from our entry, so that the next apply leaves them in place.
    pub(super) fn release(&mut self, released: &Released, live: &Value) {
        self.disown(&released.part_of(FieldSet(FieldsEntry(&self.ours).fields()), live));
    }

    /// Removes the field set `part` from our entry.
    pub(super) fn disown(&mut self, part: &Value) {
        if let Some(set) = self.ours.get_mut("fieldsV1") {
            let before = set.clone();
            subtract(set, part);
            self.is_changed |= *set != before;
        }
    }

    /// The set of the *obsolete* fields: they are ours, and `body` does not state them. Null if there are none.
    pub(super) fn obsolete(&self, body: &Value) -> Value {
        FieldSet(FieldsEntry(&self.ours).fields()).unstated(body)
    }

    /// Takes `obsolete` away from clients that wrote the same values before we did, as a restore does for every field.
    ///
    /// Another controller that applies a field still wants it, so its entry is left alone.
    pub(super) fn take_from_clients(&mut self, obsolete: &Value) {
        for entry in &mut self.others {
            let view = FieldsEntry(entry);
            let is_client = view.operation() == "Update" || view.is_of("kubectl");
            if !is_client || !is_comparable(view, &self.ours) {
                continue;
            }
            let before = view.fields().clone();
            subtract(&mut entry["fieldsV1"], obsolete);
            self.is_changed |= entry["fieldsV1"] != before;
        }
    }

    /// The new `managedFields`, if they differ. The server drops entries that are empty.
    pub(super) fn into_entries(self) -> Option<Value> {
        self.is_changed.then(|| self.others.into_iter().chain([self.ours]).collect())
    }
}

/// The fields of `authors` that become ours. Removing a finalizer or an owner could skip a cleanup or delete the object, so
/// those are left out.
fn inheritable_fields(authors: &[Value]) -> Value {
    let mut set = union(authors);
    if let Some(metadata) = set.get_mut("f:metadata") {
        remove(metadata, "f:finalizers");
        remove(metadata, "f:ownerReferences");
        if is_leaf(metadata) {
            remove(&mut set, "f:metadata");
        }
    }
    set
}

/// True if the paths of `entry` refer to the main resource, in the API version of `other`, which is a body or an entry.
fn is_comparable(entry: FieldsEntry<'_>, other: &Value) -> bool {
    entry.subresource().is_empty() && entry.api_version() == type_of(other).api_version()
}

/// True if `entry` is from an earlier controller of this child, whose fields should go unless we state them.
fn is_predecessor(entry: FieldsEntry<'_>, parent: &Parent, relation: &Relation<'_>) -> bool {
    let has_our_name = entry.is_of(&parent.manager);
    match relation {
        // We have applied it. A client that has restored it also owns what others had added, so that entry stays.
        Relation::Marked | Relation::Unmarked | Relation::EarlierParent(_) => false,
        // Such an object is never written.
        Relation::Controlled(_) | Relation::OtherOrigin(_) => false,
        Relation::OtherManager(manager) => entry.is_of(manager),
        Relation::Legacy => {
            // The hand-written controller had our name, or is the manager that has set the owner reference.
            let reference = item_element(&json!({"uid": parent.reference.uid}));
            has_our_name || FieldSet(entry.metadata_fields()).field("ownerReferences").child(&reference).owns_any()
        }
        Relation::Unowned => has_our_name,
    }
}

/// Counts the values in `body` that `set` has. `all` is the union of all sets.
///
/// For `{"ports": [{"port": 53, "name": "dns"}]}`, the owner of all that gets 1, for the name. The item and its key
/// `port` do not count, because any client that applies a field in the item owns those too.
fn count_owned(body: &Value, set: FieldSet<'_>, all: FieldSet<'_>) -> usize {
    if set.is_leaf() {
        // If another set has paths below it, this is only a map around the values of others.
        return usize::from(all.is_leaf() && !is_empty(body));
    }
    let Some(list) = body.as_array() else {
        return count_owned_in(members(body), set, all);
    };
    let keys = set.list_keys();
    let mut count = 0;
    for (item, element) in list.iter().zip(keys.elements_of(list)) {
        let Some(element) = element else { continue };
        let values = members(item).filter(|(name, _)| !keys.names.contains(name));
        count += count_owned_in(values, set.child(element), all.child(element));
    }
    count
}

/// Like [`count_owned`], for some fields of a map.
fn count_owned_in<'a>(fields: impl Iterator<Item = (&'a String, &'a Value)>, set: FieldSet, all: FieldSet) -> usize {
    fields.map(|(name, value)| count_owned(value, set.field(name), all.field(name))).sum()
}
