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
use crate::operator::fieldset::{FieldSet, item_element, subtract};
use crate::operator::json::{is_empty, is_leaf, managed_fields, members, remove, union};
use crate::operator::view::{FieldsEntry, type_of};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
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
        let mut ours = Value::Null;
        let mut others = Vec::new();
        for entry in managed_fields(live) {
            if FieldsEntry(entry).is_apply_of(manager) {
                ours = entry.clone();
            } else {
                others.push(entry.clone());
            }
        }
        Ownership { ours, others, is_changed: false }
    }

    /// Merges the entries of the object's previous authors into ours, and that of an earlier repair.
    pub(super) fn take_over(&mut self, body: &Value, parent: &Parent, relation: &Relation<'_>) {
        let authors = self.remove_authors(body, parent, relation);
        if authors.is_empty() {
            return;
        }
        let inherited = json!({"fieldsV1": inheritable_fields(&authors)});
        let mut set = union([&self.ours, &inherited]);
        // A union with an empty set would own the object itself.
        remove(&mut set, ".");
        self.ours = json!({
            "manager": *parent.manager, "operation": "Apply", "apiVersion": body["apiVersion"],
            "fieldsType": "FieldsV1", "fieldsV1": set,
        });
        self.is_changed = true;
    }

    /// Removes and returns the entries that [`take_over`](Self::take_over) merges: our repairs', a predecessor's, and
    /// the main author's if the object is `Unowned`, which means that it has neither a marker nor a controlling owner.
    fn remove_authors(&mut self, body: &Value, parent: &Parent, relation: &Relation<'_>) -> Vec<Value> {
        let repairer = parent.repair_manager();
        let main_author = if *relation == Relation::Unowned { self.main_author(body) } else { None };
        let mut authors = Vec::new();
        for entry in core::mem::take(&mut self.others) {
            let view = FieldsEntry(&entry);
            let is_main_author = view.manager() == main_author.as_deref();
            let is_author = is_main_author || view.is_of(&repairer) || is_predecessor(view, parent, relation);
            if is_author && is_comparable(view, body) {
                authors.push(entry);
            } else {
                self.others.push(entry);
            }
        }
        authors
    }

    /// The field manager that owns most of what `body` states, if one owns any. Others have only edited the object.
    ///
    /// If Helm owns the image and the ports that we state, and an autoscaler the replicas, that is Helm.
    fn main_author(&self, body: &Value) -> Option<String> {
        let all = union(&self.others);
        let mut candidates = Vec::new();
        for entry in self.others.iter().map(FieldsEntry) {
            if !is_comparable(entry, body) || EDITORS.contains(&entry.manager().unwrap_or_default()) {
                continue;
            }
            let contents = members(body).filter(|(name, _)| *name != "metadata");
            let owned_values = count_owned_in(contents, FieldSet(entry.fields()), FieldSet(&all));
            if owned_values > 0 {
                let time = entry.time().text().unwrap_or_default();
                candidates.push(PossibleCreator { manager: entry.manager(), owned_values, time });
            }
        }
        // Of two that own equally much, the earlier writer is the author.
        let author = candidates.iter().max_by_key(|candidate| (candidate.owned_values, Reverse(candidate.time)));
        author?.manager.map(String::from)
    }

    /// Removes the released fields from our entry, so that the next apply leaves them in place.
    pub(super) fn release(&mut self, released: &Released, live: &Value) {
        self.edit_ours(|set| released.disown(set, live));
    }

    /// Removes the field set `part` from our entry.
    pub(super) fn disown(&mut self, part: &Value) {
        self.edit_ours(|set| subtract(set, part));
    }

    fn edit_ours(&mut self, edit: impl FnOnce(&mut Value)) {
        if let Some(set) = self.ours.get_mut("fieldsV1") {
            let before = set.clone();
            edit(set);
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

/// A field manager that may have created an unowned object.
struct PossibleCreator<'a> {
    manager: Option<&'a str>,
    /// How many of the values that we state it owns.
    owned_values: usize,
    /// When it last wrote.
    time: &'a str,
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
        // This controller has applied the first three: for this parent, with or without the marker now, or for an
        // earlier one. A client that restored or replaced the object also owns what others had added, so its entry
        // stays. A `Controlled` object has another controlling owner, and is not written.
        Relation::Marked | Relation::Unmarked | Relation::EarlierParent(_) | Relation::Controlled(_) => false,
        // The marker names the field manager of another controller, whose child we adopt.
        Relation::OtherManager(manager) => entry.is_of(manager),
        Relation::Legacy => {
            // The parent controls it without our marker, as after an upgrade from a hand-written controller. That
            // controller had our name, or is the manager that has set the owner reference.
            let reference = item_element(&json!({"uid": parent.reference.uid}));
            has_our_name || FieldSet(entry.metadata_fields()).field("ownerReferences").child(&reference).owns_any()
        }
        Relation::Unowned => has_our_name,
    }
}

/// Counts the values in `body` that `set` has. `all` is the union of all sets.
///
/// A client that applies anything inside a list item or a map also owns the item's key, or the map. Those do not count.
fn count_owned(body: &Value, set: FieldSet<'_>, all: FieldSet<'_>) -> usize {
    if set.is_leaf() {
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
