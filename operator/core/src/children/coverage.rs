//! [`Coverage`]: detects drift in a child from `managedFields`, by checking that we still own each field that we state.
//!
//! A write that changes or removes one of our fields also takes it out of our manager's field set. So the check needs
//! no schema, and does not compare values, which the server normalises. But a set says nothing about the order of a
//! keyed list, about an empty one, or about the keys of a map that it has as a leaf. There the object itself is read.

use super::is_built_in_group;
use crate::fieldset::{FieldCursor, FieldSet, field_element, pair};
use crate::json::{is_empty, items, managed_fields, members};
use crate::view::{FieldsEntry, metadata, type_of};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// How well the live object still matches the body that was last applied. Worse cases are greater.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Coverage {
    /// We own every field that we state.
    Complete,
    /// Nothing points to drift, but some kinds of drift would not show.
    Unverified,
    /// This is drift, or something that an apply does not change.
    Doubtful,
    /// The field at these path elements is no longer ours.
    Lost(Vec<String>),
}

impl Coverage {
    const LOST: Coverage = Coverage::Lost(Vec::new());

    /// Prepends an element to the path of a lost field. It is built lazily, because most fields are not lost.
    fn below(mut self, element: impl FnOnce() -> String) -> Self {
        if let Coverage::Lost(path) = &mut self {
            path.insert(0, element());
        }
        self
    }
}

pub(super) fn is_built_in(object: &Value) -> bool {
    is_built_in_group(type_of(object).group())
}

/// The worst case among the fields of `body`, which `manager` has applied to `live`.
pub(super) fn coverage(body: &Value, live: &Value, manager: &str) -> Coverage {
    let Some(ours) = metadata(live).apply_of(manager) else { return coverage_without_entry(body, live) };
    let others = metadata(live).fields_owned_by(|entry| !entry.is_apply_of(manager) && !entry.is_for_status());
    let root = FieldCursor { live, ours: FieldSet(ours.fields()), others: FieldSet(&others) };
    let check = Check { omits_empty_values: is_built_in(body) };

    let of_metadata = check.fields(root.field("metadata"), &body["metadata"], &["name", "namespace"]);
    let of_contents = check.fields(root, body, &["apiVersion", "kind", "metadata"]);
    of_metadata.below(|| field_element("metadata")).max(of_contents)
}

/// We have no entry. If others have one, we have lost every field. If nobody has one, a cache may have removed them.
fn coverage_without_entry(body: &Value, live: &Value) -> Coverage {
    // The generation settles a doubtful case, but an edit of labels or annotations does not raise it. So compare those.
    let matches =
        |part: &str| members(&body["metadata"][part]).all(|(name, value)| live["metadata"][part][name] == *value);
    let may_match = managed_fields(live).is_empty() && matches("labels") && matches("annotations");
    if may_match { Coverage::Doubtful } else { Coverage::LOST }
}

/// How many fields `manager` has applied and still owns. A replica count that an autoscaler has taken over counts too.
pub(crate) fn count_owned_fields(live: &Value, manager: &str) -> u64 {
    fn count(set: &Value) -> u64 {
        members(set).map(|(_, below)| 1 + count(below)).sum()
    }
    let is_autoscaler = |entry: FieldsEntry<'_>| {
        entry.subresource() == "scale" && !entry.manager().unwrap_or_default().starts_with("kubectl")
    };
    count(&metadata(live).fields_owned_by(|entry| entry.is_apply_of(manager) || is_autoscaler(entry)))
}

/// Finds the coverage of a stated value at a cursor.
#[derive(Clone, Copy)]
struct Check {
    /// Built-in kinds do not store most values such as `false` and `[]`. Custom resources do.
    omits_empty_values: bool,
}

impl Check {
    fn value(self, at: FieldCursor<'_>, stated: &Value) -> Coverage {
        match stated {
            _ if at.ours.is_leaf() => self.leaf(at, stated),
            Value::Array(list) if list.is_empty() => self.empty_list(at),
            Value::Array(list) => self.keyed_list(at, list),
            Value::Object(fields) if !fields.is_empty() || at.ours.owns_any() => self.fields(at, stated, &[]),
            Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Coverage::LOST,
        }
    }

    /// The worst case among the fields of a map, except for `untracked`, which no set ever has.
    fn fields(self, at: FieldCursor<'_>, stated: &Value, untracked: &[&str]) -> Coverage {
        let tracked = members(stated).filter(|(name, _)| !untracked.contains(&name.as_str()));
        let cases = tracked.map(|(name, value)| self.value(at.field(name), value).below(|| field_element(name)));
        cases.max().unwrap_or(Coverage::Complete)
    }

    /// We own the value as a leaf. A scalar or a list is then intact, and so is an atomic map.
    ///
    /// But a map without a schema also becomes a leaf if it loses all of our keys. We state `{"a": 1}`, and another
    /// client sets `a` to 2: our set has `{}`, and theirs has `a`. So each stated key is looked up.
    fn leaf(self, at: FieldCursor<'_>, stated: &Value) -> Coverage {
        let check_key = |(name, value): (&String, &Value)| {
            if at.others.field(name).owns_any() {
                Coverage::LOST.below(|| field_element(name))
            } else if at.live.get(name).is_some() {
                Coverage::Complete
            } else if self.omits_empty_values && (at.live.is_null() || is_empty(value)) {
                // The cache lacks the whole map, or the server has omitted the value.
                Coverage::Unverified
            } else {
                Coverage::Doubtful
            }
        };
        members(stated).map(check_key).max().unwrap_or(Coverage::Complete)
    }

    /// We state `[]`, and our set lacks it. That is normal for a keyed list, which is in no set while it is empty.
    fn empty_list(self, at: FieldCursor<'_>) -> Coverage {
        // Only an atomic list is a leaf in a set.
        let is_replaced = at.others.is_leaf();
        match at.live.as_array() {
            Some(list) if is_replaced && !list.is_empty() => Coverage::LOST,
            None if is_replaced || !self.omits_empty_values => Coverage::Doubtful,
            Some(_) | None => Coverage::Complete,
        }
    }

    /// The worst case among the items of a list whose items have keys, including their order.
    ///
    /// The stated `{"port": 53}` has the key `{"port": 53, "protocol": "TCP"}` in our set, which finds the live item.
    fn keyed_list(self, at: FieldCursor<'_>, stated: &[Value]) -> Coverage {
        let owned = at.ours.list_keys();
        let key_of_item = pair(stated, &owned.keys, &owned.names);
        let position_of_key = pair(&owned.keys, items(at.live), &owned.names);

        let mut worst = Coverage::Complete;
        let mut positions = Vec::new();
        for (item, key) in stated.iter().zip(key_of_item) {
            let Some(key) = key else { return Coverage::LOST };
            let element = owned.elements[key];
            let position = position_of_key[key];
            let live = position.map_or(&Value::Null, |position| &at.live[position]);
            worst = worst.max(self.value(at.item(element, live), item).below(|| element.into()));
            positions.push(position);
        }
        worst.max(coverage_of_order(&positions))
    }
}

/// `positions` has the live position of each stated item, or `None` if the cache lacks the item.
fn coverage_of_order(positions: &[Option<usize>]) -> Coverage {
    let of_neighbours = positions.windows(2).map(|neighbours| match neighbours {
        [Some(first), Some(second)] if first < second => Coverage::Complete,
        [Some(_), Some(_)] => Coverage::Doubtful,
        _ => Coverage::Unverified,
    });
    of_neighbours.max().unwrap_or(Coverage::Complete)
}
