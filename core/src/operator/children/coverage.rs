//! Detects drift from `managedFields`, without a schema and without comparing values, which the server normalises.
//!
//! A write that changes or removes one of our fields also takes it out of our manager's set. The set says nothing about
//! the order of a keyed list, or about an empty one.

use super::fieldset::{ListKeys, pair};
use crate::operator::json::{field, is_empty, is_leaf, items, managed_fields, members};
use crate::operator::view::{FieldsEntry, metadata, type_of};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// The groups of kube-apiserver that have a dot in their name, as those of custom resources must.
const BUILT_IN_GROUPS: [&str; 13] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];

/// How well the stored object still matches the body that was last applied. Worse cases are greater.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Coverage {
    Complete,
    /// Nothing points to drift, but some kinds of drift would not show.
    Unverified,
    /// This is drift, or something that an apply does not change.
    Doubtful,
    /// The field at these steps is no longer ours.
    Lost(Vec<String>),
}

impl Coverage {
    const LOST: Coverage = Coverage::Lost(Vec::new());

    fn below(mut self, step: impl FnOnce() -> String) -> Self {
        if let Coverage::Lost(path) = &mut self {
            path.insert(0, step());
        }
        self
    }
}

pub(super) fn is_built_in(object: &Value) -> bool {
    is_built_in_group(type_of(object).group())
}

pub(crate) fn is_built_in_group(group: &str) -> bool {
    !group.contains('.') || BUILT_IN_GROUPS.contains(&group)
}

pub(super) fn coverage(body: &Value, live: &Value, manager: &str) -> Coverage {
    let Some(ours) = metadata(live).apply_of(manager) else {
        // Labels and annotations do not change the generation, which decides doubtful cases.
        let matches =
            |part: &str| members(&body["metadata"][part]).all(|(name, value)| live["metadata"][part][name] == *value);
        let may_match = managed_fields(live).is_empty() && matches("labels") && matches("annotations");
        return if may_match { Coverage::Doubtful } else { Coverage::LOST };
    };
    let others = metadata(live).fields_owned_by(|entry| !entry.is_apply_of(manager) && !entry.is_for_status());
    let root = Node { ours: ours.fields(), others: &others, live, omits_empty_values: is_built_in(body) };
    let metadata = root.field("metadata").check_members(&body["metadata"], &["name", "namespace"]);
    metadata.below(|| "f:metadata".into()).max(root.check_members(body, &["apiVersion", "kind", "metadata"]))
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

/// One path in our set, in the other managers' sets and in the cached object. Each is null where it lacks the path.
#[derive(Clone, Copy)]
struct Node<'a> {
    ours: &'a Value,
    others: &'a Value,
    live: &'a Value,
    /// Built-in kinds do not store most values such as `false` and `[]`. Custom resources do.
    omits_empty_values: bool,
}

impl Node<'_> {
    fn field(self, name: &str) -> Self {
        Node { ours: field(self.ours, name), others: field(self.others, name), live: &self.live[name], ..self }
    }

    fn check(self, body: &Value) -> Coverage {
        match body {
            _ if is_leaf(self.ours) => self.check_leaf(body),
            Value::Array(list) if list.is_empty() => self.check_empty_list(),
            Value::Array(list) => self.check_keyed_list(list),
            Value::Object(fields) if !fields.is_empty() || !self.ours.is_null() => self.check_members(body, &[]),
            Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Coverage::LOST,
        }
    }

    fn check_members(self, body: &Value, untracked: &[&str]) -> Coverage {
        let tracked = members(body).filter(|(name, _)| !untracked.contains(&name.as_str()));
        let cases = tracked.map(|(name, value)| self.field(name).check(value).below(|| format!("f:{name}")));
        cases.max().unwrap_or(Coverage::Complete)
    }

    /// A leaf is an atomic value, or a map without a schema whose members have all left the set.
    fn check_leaf(self, body: &Value) -> Coverage {
        let check = |(name, value): (&String, &Value)| {
            if !field(self.others, name).is_null() {
                Coverage::LOST.below(|| format!("f:{name}"))
            } else if self.live.get(name).is_some() {
                Coverage::Complete
            } else if self.omits_empty_values && (self.live.is_null() || is_empty(value)) {
                Coverage::Unverified
            } else {
                Coverage::Doubtful
            }
        };
        members(body).map(check).max().unwrap_or(Coverage::Complete)
    }

    /// The list is keyed, and so is in no set while it is empty, or it is atomic and we have lost it.
    fn check_empty_list(self) -> Coverage {
        let is_replaced = is_leaf(self.others);
        match self.live.as_array() {
            Some(list) if is_replaced && !list.is_empty() => Coverage::LOST,
            None if is_replaced || !self.omits_empty_values => Coverage::Doubtful,
            Some(_) | None => Coverage::Complete,
        }
    }

    /// The worst coverage among the items of a list whose items have keys, including their order.
    fn check_keyed_list(self, list: &[Value]) -> Coverage {
        let owned = ListKeys::of(self.ours);
        let positions = pair(&owned.keys, items(self.live), &owned.names);
        let mut worst = Coverage::Complete;
        let mut previous = None;
        for (item, index) in list.iter().zip(pair(list, &owned.keys, &owned.names)) {
            let Some(index) = index else { return Coverage::LOST };
            let position = positions[index];
            let order = match position {
                None if list.len() > 1 => Coverage::Unverified,
                Some(_) if position < previous => Coverage::Doubtful,
                None | Some(_) => Coverage::Complete,
            };
            let step = owned.steps[index];
            let live = position.map_or(&Value::Null, |position| &self.live[position]);
            let node = Node { ours: &self.ours[step], others: &self.others[step], live, ..self };
            worst = worst.max(order).max(node.check(item).below(|| step.into()));
            previous = position;
        }
        worst
    }
}
