//! [`Additions`]: what others have added to the [exact](Exact) parts of a child.
//!
//! The server records no owner for a default, nor for what admission adds. The first row that applies to a value which
//! we do not state decides:
//!
//! | The value | Is |
//! |---|---|
//! | is released | kept |
//! | is the `policyTypes` of a policy with released egress, and has both types | kept |
//! | is still ours, because we have stated it before | left to the apply, if one follows |
//! | cannot be a default: its kind [has none there](is_never_default), or it is a further item in a list that we state | an addition |
//! | has another owner | an addition, or a default that was recorded with that client's write, as in a restore |
//! | is a Pod template's service account, of whose two names we state neither | an addition, or admission's |
//! | is any other | kept, because it may be a default |
//!
//! An atomic list or map that we state is one value. A client that adds to it takes it from us, which is drift.

use super::draft::{editable, item_segment, remove_paths};
use super::path::{Path, PathSegment, describe_path, elements, ends_at_item, names};
use super::place::{Merge, Place};
use crate::children::desired::Desired;
use crate::children::exact::{Exact, is_never_default};
use crate::children::implied::pod_template_spec;
use crate::children::parent::Parent;
use crate::children::rival::Rival;
use crate::children::step::{SERVICE_ACCOUNT, guarded};
use crate::fieldset::{FieldOwners, FieldSet, item_element, pair};
use crate::json::{difference, hash, is_empty, items, managed_fields, members, union};
use crate::view::{FieldsEntry, metadata, type_of};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// How many additions a message names.
const MAX_NAMED: usize = 5;

/// The additions to one state of a child. Those that cannot be defaults come first.
pub(in crate::children) struct Additions(Vec<Addition>);

struct Addition {
    path: Path,
    /// As in `spec.ports[port=22]`. It has no value of a Secret, and does not depend on an item's position.
    name: String,
    /// A hash, which stays in memory.
    value: u64,
    has_owner: bool,
    may_be_default: bool,
}

/// Whether a search includes the fields that we own and no longer state.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::children) enum Obsolete {
    LeftToApply,
    /// Finds those that no apply removes: another client owns them too, or has written them under our name.
    Included,
}

impl Additions {
    pub(in crate::children) fn find(desired: &Desired, parent: &Parent, live: &Value, obsolete: Obsolete) -> Self {
        let ours = match obsolete {
            Obsolete::LeftToApply => metadata(live).fields_owned_by(|entry| entry.is_apply_of(&parent.manager)),
            Obsolete::Included => Value::Null,
        };
        let owners = FieldOwners { ours, others: metadata(live).fields_owned_by(|entry| is_other(entry, parent)) };
        let all = union(managed_fields(live));
        let was_applied = desired.rendered.was_applied_to(live);
        let mut finder = Finder { desired, object: live, was_applied, path: Path::new(), found: Vec::new() };
        finder.visit_fields(desired.body(), Place { at: owners.cursor(live), all: FieldSet(&all) });
        finder.found.sort_by_key(|addition| addition.may_be_default);
        Additions(finder.found)
    }

    /// True if `cached` may lack additions that the server has, or the owners that show them.
    pub(in crate::children) fn may_be_hidden(desired: &Desired, parent: &Parent, cached: &Value) -> bool {
        let others = metadata(cached).fields_owned_by(|entry| is_other(entry, parent));
        let is_omitted =
            |part: &Exact| cached[part.root()].is_null() && FieldSet(&others).field(part.root()).owns_any();
        managed_fields(cached).is_empty()
            || type_of(cached).kind() == "PartialObjectMetadata"
            || desired.exact.iter().any(is_omitted)
    }

    pub(in crate::children) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(in crate::children) fn may_all_be_defaults(&self) -> bool {
        self.0.iter().all(|addition| addition.may_be_default)
    }

    /// Equal for the same values at the same places.
    pub(in crate::children) fn fingerprint(&self) -> u64 {
        hash(&self.0.iter().map(|addition| json!([addition.name, addition.value, addition.may_be_default])).collect())
    }

    /// The merge patch that removes them from `live`, in which they were found.
    pub(in crate::children) fn removal(&self, live: &Value) -> Value {
        let before = editable(live);
        let paths = self.0.iter().map(|addition| addition.path.clone()).collect();
        guarded(difference(&before, &remove_paths(before.clone(), &paths)).into(), live)
    }

    /// True if a removal that leaves `after` takes one of them away, or replaces another client's value.
    ///
    /// A value without an owner counts as replaced only by a possible default, because a webhook may give it another
    /// one each time.
    pub(in crate::children) fn are_reduced_to(&self, after: &Additions) -> bool {
        let left: BTreeMap<_, _> = after.0.iter().map(|addition| (&addition.name, addition)).collect();
        let is_replaced = |old: &Addition, new: &Addition| {
            new.value != old.value && (old.has_owner || (new.may_be_default && !old.may_be_default))
        };
        self.0.iter().any(|old| left.get(&old.name).is_none_or(|new| is_replaced(old, new)))
    }

    /// The client that has added them to `live`.
    pub(in crate::children) fn rival(&self, parent: &Parent, live: &Value) -> Rival {
        let paths: Vec<_> = self.0.iter().filter(|it| it.has_owner).map(|it| elements(&it.path)).collect();
        let has_added = |entry: &FieldsEntry<'_>| {
            is_other(*entry, parent) && paths.iter().any(|path| FieldSet(entry.fields()).covers(path))
        };
        Rival::adding(&self.describe(), metadata(live).managed_fields().filter(has_added))
    }

    /// Their paths, for a message.
    pub(in crate::children) fn describe(&self) -> String {
        let named: Vec<_> = self.0.iter().take(MAX_NAMED).map(|addition| addition.name.as_str()).collect();
        match self.0.len() - named.len() {
            0 => named.join(", "),
            more => format!("{} and {more} more", named.join(", ")),
        }
    }
}

/// A repair owns the defaults that have replaced what it has removed.
fn is_other(entry: FieldsEntry<'_>, parent: &Parent) -> bool {
    !entry.is_apply_of(&parent.manager) && !entry.is_for_status() && !entry.is_of(&parent.repair_manager())
}

/// Walks the live object along the exact parts. A stated value is null where we state nothing.
struct Finder<'a> {
    desired: &'a Desired,
    object: &'a Value,
    /// The live object has got the desired contents, and not earlier ones.
    was_applied: bool,
    /// Of the value that is being visited.
    path: Path,
    found: Vec<Addition>,
}

impl Finder<'_> {
    fn below(&mut self, segment: PathSegment, work: impl FnOnce(&mut Self)) {
        self.path.push(segment);
        work(self);
        self.path.pop();
    }

    /// `is_further_item` says that the value is an item of a list in which we state others.
    fn visit(&mut self, stated: &Value, place: Place<'_>, is_further_item: bool) {
        let Desired { exact, released, .. } = self.desired;
        let path = names(&self.path);
        let is_exact = exact.iter().any(|part| part.contains(&path));
        let leads_to_exact = exact.iter().any(|part| part.is_within(&path));
        if !(is_exact || leads_to_exact) || released.iter().any(|field| field.contains(&path)) {
            return;
        }

        let live = place.at.live;
        let has_no_default = is_never_default(self.desired.body(), self.object, &path, live);
        if !has_no_default && self.desired.restricts_released_egress(&path, live) {
            return;
        }
        let is_wholly_exact = is_exact && !released.iter().any(|field| field.is_within(&path));

        // An unstated item goes or stays as a whole, even if a part of it is released.
        let is_unstated = stated.is_null() && (is_wholly_exact || ends_at_item(&self.path));
        // We own a list that we have applied as empty, even if admission has filled it.
        let was_filled = self.was_applied && stated.as_array().is_some_and(Vec::is_empty) && !items(live).is_empty();

        if is_unstated {
            if is_exact {
                self.visit_unstated(place, !has_no_default && !is_further_item);
            }
        } else if was_filled && has_no_default && is_wholly_exact {
            self.add(place, false);
        } else if live.is_object() {
            self.visit_fields(stated, place);
        } else {
            self.visit_items(items(stated), place);
        }
    }

    /// Decides about a value in an exact part that we do not state, by the module's table.
    fn visit_unstated(&mut self, place: Place<'_>, may_be_default: bool) {
        let is_left_to_apply = place.at.ours.owns_any();
        let is_unowned_default = may_be_default && !place.at.others.owns_any();
        if !is_left_to_apply && !is_unowned_default {
            self.add(place, may_be_default);
        }
    }

    fn visit_fields(&mut self, stated: &Value, place: Place<'_>) {
        let earlier = self.found.len();
        for (name, _) in members(place.at.live).filter(|(_, value)| !value.is_null()) {
            self.below(PathSegment::Field(name.clone()), |finder| {
                finder.visit(&stated[name], place.field(name), false)
            });
        }
        if place.at.live["containers"].is_array() && self.desired.is_built_in() {
            self.add_account(stated, place, earlier);
        }
    }

    /// Adds the names of a service account that have no owner. `place` is the spec of a Pod, whose additions follow the
    /// `earlier` ones.
    ///
    /// The server copies each name to the other. So they go only together, and both stay without an owner if a client
    /// stops applying one. A template has no default account.
    fn add_account(&mut self, stated: &Value, place: Place<'_>, earlier: usize) {
        let pod = names(&self.path);
        let is_removable = SERVICE_ACCOUNT.map(|name| {
            let is_released = self.desired.releases_any_of(&[&pod[..], &[name]].concat());
            let at = place.field(name).at;
            !at.live.is_null() && is_empty(&stated[name]) && !at.ours.owns_any() && !is_released
        });
        let is_found = SERVICE_ACCOUNT.map(|name| {
            self.found[earlier..].iter().any(|addition| names(&addition.path) == [&pod[..], &[name]].concat())
        });
        let is_in_exact_template = pod_template_spec(self.desired.body()) == Some(&pod[..])
            && self.desired.is_exact_at(&[&pod[..], &SERVICE_ACCOUNT[..1]].concat());
        let is_unwanted = is_found.contains(&true) || (is_in_exact_template && is_removable == [true, true]);

        for (index, name) in SERVICE_ACCOUNT.into_iter().enumerate() {
            if is_unwanted && is_removable[index] && !is_found[index] {
                self.below(PathSegment::Field(name.into()), |finder| finder.add(place.field(name), true));
            }
        }
    }

    /// Does nothing for a scalar or an atomic list.
    fn visit_items(&mut self, stated: &[Value], place: Place<'_>) {
        let Merge::Items(key_names) = place.merge_of(&stated.into()) else { return };
        let positions = pair(stated, items(place.at.live), &key_names);
        let stated_at: BTreeMap<_, _> = positions.into_iter().zip(stated).collect();
        // Without any owner in the list, an item may be one that we have stated before.
        let has_our_items = !stated.is_empty() && place.all.owns_any();
        for (index, (element, item)) in place.items().into_iter().enumerate() {
            // No field set has the key of an item without an owner.
            let key = || Value::from_iter(key_names.iter().map(|name| (name, item.at.live[name].clone())));
            let element = match element {
                "" if key_names.is_empty() => format!("v:{}", item.at.live),
                "" => item_element(&key()),
                owned => owned.into(),
            };
            let own = stated_at.get(&Some(index)).copied().unwrap_or(&Value::Null);
            self.below(item_segment(index, &element, item), |finder| finder.visit(own, item, has_our_items));
        }
    }

    fn add(&mut self, place: Place<'_>, may_be_default: bool) {
        self.found.push(Addition {
            path: self.path.clone(),
            name: describe_path(&self.path),
            value: hash(place.at.live),
            has_owner: place.at.others.owns_any(),
            may_be_default,
        });
    }
}
