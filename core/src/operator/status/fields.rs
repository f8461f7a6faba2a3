//! Which status fields are a controller's, and the merge patch that sets and removes them.

use crate::operator::json::{field, is_leaf, managed_fields, members, normalize};
use crate::operator::view::{FieldsEntry, metadata};
use alloc::collections::BTreeSet;
use alloc::string::String;
use serde_json::{Map, Value};

/// What an object's `managedFields` say about its status.
pub(super) struct Ownership {
    /// Whether the object has `managedFields`. Without them, the server records no update until a client applies.
    pub(super) is_tracked: bool,
    ours: Value,
    others: Value,
}

impl Ownership {
    pub(super) fn of(object: &Value, manager: &str) -> Self {
        let status = |is_ours: bool| {
            let counts = |entry: FieldsEntry<'_>| entry.is_of(manager) == is_ours && !entry.status_fields().is_null();
            let set = metadata(object).fields_owned_by(counts)["f:status"].take();
            // A leaf here comes from writing an empty status. It does not make the status atomic.
            if is_leaf(&set) { Value::Null } else { set }
        };
        Ownership { is_tracked: !managed_fields(object).is_empty(), ours: status(true), others: status(false) }
    }

    pub(super) fn owners(&self) -> Owners<'_> {
        Owners { is_tracked: self.is_tracked, ours: &self.ours, others: &self.others }
    }
}

/// The `fieldsV1` sets at one path.
#[derive(Clone, Copy)]
pub(super) struct Owners<'a> {
    is_tracked: bool,
    ours: &'a Value,
    others: &'a Value,
}

impl<'a> Owners<'a> {
    pub(super) fn below(self, name: &str) -> Self {
        Owners { ours: field(self.ours, name), others: field(self.others, name), ..self }
    }

    /// The members that we own, at least in part.
    pub(super) fn owned_names(self) -> impl Iterator<Item = &'a str> {
        members(self.ours).filter_map(|(name, _)| name.strip_prefix("f:"))
    }

    pub(super) fn has_any(self) -> bool {
        !self.ours.is_null() || !self.others.is_null()
    }

    /// True if we own the value as a whole: it is a scalar, or an atomic map or list.
    fn is_whole(self) -> bool {
        is_leaf(self.ours) && (self.others.is_null() || is_leaf(self.others))
    }

    /// True if others own members or items that we do not.
    fn has_foreign_parts(self) -> bool {
        members(self.others).any(|(part, _)| part != "." && self.ours[part].is_null())
    }

    /// True if we own every part of `stored` that `wanted` states.
    pub(super) fn owns(self, wanted: &Value, stored: &Value) -> bool {
        if wanted.is_null() || stored.is_null() || self.is_whole() {
            true
        } else if self.ours.is_null() {
            false
        } else if wanted.is_object() {
            members(wanted).all(|(name, wanted)| self.below(name).owns(wanted, &stored[name]))
        } else {
            !self.has_foreign_parts()
        }
    }

    /// True if we own something that `wanted` does not state, other than a container of others' parts.
    pub(super) fn has_dropped(self, wanted: &Value) -> bool {
        if self.owned_names().next().is_none() {
            return wanted.is_null() && !self.has_foreign_parts();
        }
        self.owned_names().any(|name| self.below(name).has_dropped(&wanted[name]))
    }

    /// The merge patch that sets `wanted`, and removes the other members that we own or that are in `earlier`.
    pub(super) fn changes(self, wanted: &Value, stored: &Value, earlier: &Value) -> Map<String, Value> {
        let earlier = if self.is_whole() { stored } else { earlier };
        let stated = members(wanted).chain(members(earlier)).map(|(name, _)| name.as_str());
        let mut patch = Map::new();
        for name in stated.chain(self.owned_names()).collect::<BTreeSet<_>>() {
            let change = match wanted.get(name) {
                Some(wanted) => self.below(name).set(wanted, &stored[name], &earlier[name]),
                None => self.below(name).remove(&stored[name], &earlier[name]),
            };
            patch.extend(change.map(|change| (name.into(), change)));
        }
        patch
    }

    fn set(self, wanted: &Value, stored: &Value, earlier: &Value) -> Option<Value> {
        if wanted.is_object() && stored.is_object() {
            let changes = self.changes(wanted, stored, earlier);
            return (!changes.is_empty()).then(|| changes.into());
        }
        let wanted = normalized(wanted);
        (wanted != normalized(stored)).then_some(wanted)
    }

    /// Removes a value that we stated, even if others own it too. What we never stated stays.
    fn remove(self, stored: &Value, earlier: &Value) -> Option<Value> {
        if stored.is_null() {
            return None;
        }
        if self.is_tracked && self.others.is_null() {
            return Some(Value::Null);
        }
        if !stored.is_object() {
            return (!earlier.is_null() || !self.has_foreign_parts()).then_some(Value::Null);
        }
        let changes = self.changes(&Value::Null, stored, earlier);
        if members(stored).all(|(name, _)| changes.get(name).is_some_and(Value::is_null)) {
            return Some(Value::Null);
        }
        (!changes.is_empty()).then(|| changes.into())
    }
}

fn normalized(value: &Value) -> Value {
    let mut value = value.clone();
    normalize(&mut value);
    value
}

/// The names of the members that are not null, at every depth. Any other value becomes 0.
pub(super) fn shape(value: &Value) -> Value {
    if !value.is_object() {
        return 0.into();
    }
    members(value).filter(|(_, member)| !member.is_null()).map(|(name, member)| (name.clone(), shape(member))).collect()
}

/// The parts of `stored` that the [`shape`] `stated` has, or that the merge patch `patch` changes.
pub(super) fn project(stored: &Value, stated: &Value, patch: &Value) -> Value {
    if !stored.is_object() || !(stated.is_object() || patch.is_object()) {
        return stored.clone();
    }
    members(stored)
        .filter(|(name, _)| stated.get(name).is_some() || patch.get(name).is_some())
        .map(|(name, member)| (name.clone(), project(member, &stated[name], &patch[name])))
        .collect()
}
