//! [`StatusOwnership`]: which status fields are a controller's, and the merge patch that sets and removes them.

use super::RESERVED;
use crate::operator::fieldset::{FieldCursor, FieldOwners};
use crate::operator::json::{is_leaf, managed_fields, members, normalize};
use crate::operator::view::{FieldsEntry, metadata};
use alloc::collections::BTreeSet;
use alloc::string::String;
use serde_json::{Map, Value};

/// An object's status, and what its `managedFields` say about that.
pub(super) struct StatusOwnership<'a> {
    /// Whether the object has `managedFields`. Without them, the server records no update until a client applies.
    pub(super) is_tracked: bool,
    status: &'a Value,
    owners: FieldOwners,
}

impl<'a> StatusOwnership<'a> {
    /// Every entry of `manager` counts as ours, because it writes with both merge patches and applies.
    pub(super) fn of(object: &'a Value, manager: &str) -> Self {
        let owners = FieldOwners {
            ours: status_set(object, |entry| entry.is_of(manager)),
            others: status_set(object, |entry| !entry.is_of(manager)),
        };
        StatusOwnership { is_tracked: !managed_fields(object).is_empty(), status: &object["status"], owners }
    }

    pub(super) fn cursor(&self) -> FieldCursor<'_> {
        self.owners.cursor(self.status)
    }

    /// True if `managedFields` show that we own nothing but conditions, as after a restore or an upgrade from
    /// hand-written code.
    pub(super) fn shows_no_field_of_ours(&self) -> bool {
        self.is_tracked && self.cursor().ours.field_names().all(|name| name == "conditions")
    }

    /// True if we own each stored value that `wanted` states.
    pub(super) fn owns_all_of(&self, wanted: &Value) -> bool {
        members(wanted).all(|(name, wanted)| owns_stated(self.cursor().field(name), wanted))
    }

    /// True if we own a field that `wanted` does not state, whether or not the cached type shows it.
    pub(super) fn owns_more_than(&self, wanted: &Value) -> bool {
        let mut names = self.cursor().ours.field_names().filter(|name| !RESERVED.contains(name));
        names.any(|name| owns_unstated(self.cursor().field(name), &wanted[name]))
    }

    /// The merge patch that sets the fields `wanted`, and removes the others that we own or that `previous` has.
    /// Only the keys of `previous` count, so it can be a [`shape`] or a real value. Null has none.
    ///
    /// If the status is `{"a": 1, "b": 1, "c": 1}` and we own `b`, then wanting `{"a": 2}` gives `{"a": 2, "b": null}`.
    pub(super) fn patch(&self, wanted: &Value, previous: &Value) -> Map<String, Value> {
        self.patch_map(self.cursor(), wanted, previous)
    }

    fn patch_map(&self, at: FieldCursor<'_>, wanted: &Value, previous: &Value) -> Map<String, Value> {
        // `managedFields` list no keys of an atomic map. We have stated all that it has.
        let previous = if is_ours_as_a_whole(at) { at.live } else { previous };
        let stated = members(wanted).chain(members(previous)).map(|(name, _)| name.as_str());
        let mut patch = Map::new();
        for name in stated.chain(at.ours.field_names()).collect::<BTreeSet<_>>() {
            let change = match wanted.get(name) {
                Some(wanted) => self.set(at.field(name), wanted, &previous[name]),
                None => self.remove(at.field(name), &previous[name]),
            };
            patch.extend(change.map(|change| (name.into(), change)));
        }
        patch
    }

    /// The merge patch that gives a field the value `wanted`. `None` if it has that.
    fn set(&self, at: FieldCursor<'_>, wanted: &Value, previous: &Value) -> Option<Value> {
        if wanted.is_object() && at.live.is_object() {
            let patch = self.patch_map(at, wanted, previous);
            return (!patch.is_empty()).then(|| patch.into());
        }
        let wanted = normalized(wanted);
        (wanted != normalized(at.live)).then_some(wanted)
    }

    /// The merge patch that removes our part of a field that we no longer state. `None` if nothing is removed.
    /// The caller has found the field in our set or in `previous`, so some part of it is ours.
    fn remove(&self, at: FieldCursor<'_>, previous: &Value) -> Option<Value> {
        if at.live.is_null() {
            return None;
        }
        let is_only_ours = self.is_tracked && !at.others.owns_any();
        if is_only_ours {
            return Some(Value::Null);
        }
        // A scalar goes, even if others own it too. A list can only go as a whole, so one with items of others stays,
        // unless we have stated it.
        if !at.live.is_object() {
            let stays = has_foreign_parts(at) && previous.is_null();
            return if stays { None } else { Some(Value::Null) };
        }
        // A shared map loses our keys, and goes with its last one.
        let patch = self.patch_map(at, &Value::Null, previous);
        if members(at.live).all(|(name, _)| patch.get(name).is_some_and(Value::is_null)) {
            return Some(Value::Null);
        }
        (!patch.is_empty()).then(|| patch.into())
    }
}

/// The union of what the entries that `counts` selects own below `status`.
fn status_set(object: &Value, counts: impl Fn(FieldsEntry<'_>) -> bool) -> Value {
    let mut all = metadata(object).fields_owned_by(|entry| counts(entry) && !entry.status_fields().is_null());
    let set = all["f:status"].take();
    // A leaf here comes from writing an empty status. It does not make the status atomic.
    if is_leaf(&set) { Value::Null } else { set }
}

/// True if we own the value as a whole: it is a scalar, or an atomic map or list.
fn is_ours_as_a_whole(at: FieldCursor<'_>) -> bool {
    at.ours.is_leaf() && (!at.others.owns_any() || at.others.is_leaf())
}

fn has_foreign_parts(at: FieldCursor<'_>) -> bool {
    at.others.children().any(|(element, _)| !at.ours.child(element).owns_any())
}

/// True if we own every part of the live value that `wanted` states.
fn owns_stated(at: FieldCursor<'_>, wanted: &Value) -> bool {
    let is_nothing_to_own = wanted.is_null() || at.live.is_null();
    if is_nothing_to_own || is_ours_as_a_whole(at) {
        true
    } else if !at.ours.owns_any() {
        false
    } else if wanted.is_object() {
        members(wanted).all(|(name, wanted)| owns_stated(at.field(name), wanted))
    } else {
        !has_foreign_parts(at)
    }
}

/// True if `wanted` omits the value at `at`, which is in our set, or a field of ours in it.
fn owns_unstated(at: FieldCursor<'_>, wanted: &Value) -> bool {
    let owns_fields_in_it = at.ours.field_names().next().is_some();
    if owns_fields_in_it {
        return at.ours.field_names().any(|name| owns_unstated(at.field(name), &wanted[name]));
    }
    // A map or list that only holds the parts of others does not count, because no patch would remove it.
    wanted.is_null() && !has_foreign_parts(at)
}

fn normalized(value: &Value) -> Value {
    let mut value = value.clone();
    normalize(&mut value);
    value
}

/// The field names in `value`, without its nulls: `{"a": {"b": "x"}, "c": null}` has the shape `{"a": {"b": 0}}`.
pub(super) fn shape(value: &Value) -> Value {
    if !value.is_object() {
        return 0.into();
    }
    members(value).filter(|(_, member)| !member.is_null()).map(|(name, member)| (name.clone(), shape(member))).collect()
}

/// The parts of `live` that the [`shape`] `stated` has, or that the merge patch `patch` changes. Of `{"a": 1, "b": 1,
/// "c": 1}`, the shape `{"a": 0}` and the patch `{"b": null}` leave `{"a": 1, "b": 1}`.
pub(super) fn project(live: &Value, stated: &Value, patch: &Value) -> Value {
    if !live.is_object() || !(stated.is_object() || patch.is_object()) {
        return live.clone();
    }
    members(live)
        .filter(|(name, _)| stated.get(name).is_some() || patch.get(name).is_some())
        .map(|(name, member)| (name.clone(), project(member, &stated[name], &patch[name])))
        .collect()
}
