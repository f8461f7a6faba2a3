//! [`FieldSet`]: the `fieldsV1` tree in which an entry of `managedFields` lists the fields that its manager owns.
//!
//! ```text
//! {"f:spec": {"f:ports": {"k:{\"port\":53}": {".": {}, "f:name": {}}}}}     owns port 53, and its name
//! ```
//!
//! The keys of the tree are *path elements*, as in Kubernetes' structured-merge-diff. `f:name` selects a field or a key
//! of a map, `k:{…}` the list item with that key, `v:…` an item of a list of scalars, and `.` the map or item itself.
//!
//! The node `{}` is a *leaf*. It stands for a scalar, for an atomic map or list, or for a map or item of which the
//! manager owns no contents.

mod keys;

pub(crate) use keys::{ListKeys, pair};

use super::json::{field, is_leaf, items, members, remove};
use super::view::{FieldsEntry, metadata};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// One node of a field set. It wraps null where the set has nothing.
#[derive(Clone, Copy)]
pub(crate) struct FieldSet<'a>(pub(crate) &'a Value);

impl<'a> FieldSet<'a> {
    pub(crate) const NONE: FieldSet<'static> = FieldSet(&Value::Null);

    /// True if the set has this path, or a path below it.
    pub(crate) fn owns_any(self) -> bool {
        !self.0.is_null()
    }

    /// True if the set has this path, and nothing below it.
    pub(crate) fn is_leaf(self) -> bool {
        is_leaf(self.0)
    }

    /// True if the set has this very path, and not only paths below it.
    pub(crate) fn owns_itself(self) -> bool {
        self.is_leaf() || self.child(".").owns_any()
    }

    /// True if the set has anything at `path`, or has an atomic value around it.
    pub(crate) fn covers(self, path: &[String]) -> bool {
        let Some((element, rest)) = path.split_first() else { return self.owns_any() };
        self.is_leaf() || self.child(element).covers(rest)
    }

    pub(crate) fn field(self, name: &str) -> Self {
        FieldSet(field(self.0, name))
    }

    pub(crate) fn child(self, element: &str) -> Self {
        FieldSet(&self.0[element])
    }

    /// The nodes of the fields and items, each with its path element.
    pub(crate) fn children(self) -> impl Iterator<Item = (&'a str, Self)> {
        members(self.0).filter(|(element, _)| *element != ".").map(|(element, set)| (&**element, FieldSet(set)))
    }

    pub(crate) fn field_names(self) -> impl Iterator<Item = &'a str> {
        self.children().filter_map(|(element, _)| field_name(element))
    }

    pub(crate) fn list_keys(self) -> ListKeys<'a> {
        ListKeys::of(self.0)
    }

    /// The part of this set that `body` does not state, as a set of its own. Null if there is none.
    pub(crate) fn unstated(self, body: &Value) -> Value {
        let list = items(body);
        let stated_items: BTreeMap<_, _> = self.list_keys().elements_of(list).into_iter().zip(list).collect();
        let mut result = Value::Null;
        for (element, below) in self.children() {
            let stated = match field_name(element) {
                Some(name) => body.get(name),
                None => stated_items.get(&Some(element)).copied(),
            };
            let rest = stated.map_or_else(|| below.0.clone(), |value| below.unstated(value));
            if !rest.is_null() {
                result[element] = rest;
            }
        }
        result
    }

    /// True if `body` states a value that this set owns.
    pub(crate) fn overlaps(self, body: &Value) -> bool {
        self.differs_from_rest(FieldSet(&self.unstated(body)))
    }

    /// True if this set has a path that `rest`, a part of it, lacks.
    fn differs_from_rest(self, rest: Self) -> bool {
        let is_missing = self.owns_any() && !rest.owns_any();
        is_missing || self.children().any(|(element, below)| below.differs_from_rest(rest.child(element)))
    }

    /// The part of this set at `path` and below it, as a set of its own. Null if there is none.
    pub(crate) fn select(self, path: &[String]) -> Value {
        let Some((element, rest)) = path.split_first() else { return self.0.clone() };
        let below = self.child(element).select(rest);
        if below.is_null() { Value::Null } else { Value::from_iter([(element, below)]) }
    }
}

/// The entries of an object's `managedFields`, merged into two field sets.
pub(crate) struct FieldOwners {
    pub(crate) ours: Value,
    pub(crate) others: Value,
}

impl FieldOwners {
    /// Ours is the entry of the server-side applies of `manager`. All other entries count as others', including those
    /// of the status and of the same manager's updates.
    pub(crate) fn of_apply(live: &Value, manager: &str) -> Self {
        let is_ours = |entry: FieldsEntry<'_>| entry.is_apply_of(manager);
        FieldOwners {
            ours: metadata(live).fields_owned_by(is_ours),
            others: metadata(live).fields_owned_by(|entry| !is_ours(entry)),
        }
    }

    /// A cursor at the root of the sets, which describe `live`.
    pub(crate) fn cursor<'a>(&'a self, live: &'a Value) -> FieldCursor<'a> {
        FieldCursor { live, ours: FieldSet(&self.ours), others: FieldSet(&self.others) }
    }
}

/// One path in an object, in our field set and in that of the other managers.
#[derive(Clone, Copy)]
pub(crate) struct FieldCursor<'a> {
    /// Null if the object lacks the path.
    pub(crate) live: &'a Value,
    pub(crate) ours: FieldSet<'a>,
    pub(crate) others: FieldSet<'a>,
}

impl<'a> FieldCursor<'a> {
    pub(crate) fn field(self, name: &str) -> Self {
        FieldCursor { live: &self.live[name], ours: self.ours.field(name), others: self.others.field(name) }
    }

    /// Moves to the list item `live`, which has the path element `element`.
    pub(crate) fn item(self, element: &str, live: &'a Value) -> Self {
        FieldCursor { live, ours: self.ours.child(element), others: self.others.child(element) }
    }
}

pub(crate) fn field_element(name: &str) -> String {
    format!("f:{name}")
}

pub(crate) fn item_element(key: &Value) -> String {
    format!("k:{key}")
}

/// The name of the field that a path element selects. `None` if it selects something else.
pub(crate) fn field_name(element: &str) -> Option<&str> {
    element.strip_prefix("f:")
}

/// Removes the paths of the set `part` from `set`, and each map or list that thereby loses all of its contents.
pub(crate) fn subtract(set: &mut Value, part: &Value) {
    for (element, removed) in members(part) {
        let Some(node) = set.get_mut(element) else { continue };
        let removes_node = FieldSet(removed).owns_itself();
        let is_gone = if is_leaf(node) {
            removes_node
        } else {
            if removes_node {
                remove(node, ".");
            }
            subtract(node, removed);
            FieldSet(node).children().next().is_none()
        };
        if is_gone {
            remove(set, element);
        }
    }
}

/// Writes path elements for a message, as in `spec.containers[name="db"].image`.
pub(crate) fn describe(path: &[String]) -> String {
    let mut text = String::new();
    for element in path {
        match element.split_once(':').unwrap_or_default() {
            ("f", name) if text.is_empty() => text += name,
            ("f", name) => text += &format!(".{name}"),
            ("k", key) => {
                let key: Value = serde_json::from_str(key).unwrap_or_default();
                let parts: Vec<_> = members(&key).map(|(name, value)| format!("{name}={value}")).collect();
                text += &format!("[{}]", parts.join(","));
            }
            (_, value) => text += &format!("[{value}]"),
        }
    }
    text
}
