//! [`DroppedFields`]: the stated status fields that the server has not stored, because the installed CRD lacks them.

use crate::children::is_built_in_group;
use crate::json::{items, members};
use crate::needs::abridged;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use informer_core::object::{Condition, Resource};
use serde_json::Value;

/// How many fields a message names.
const NAMED_FIELDS: usize = 5;

/// The paths of the fields that a write of the status has lost. `Display` explains them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DroppedFields(Vec<Vec<StatusPathSegment>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StatusPathSegment {
    Member(String),
    Item(usize),
}

impl DroppedFields {
    /// Finds the values of `stated` that `stored` lacks.
    pub(super) fn find(stated: &Value, stored: &Value, resource: &Resource) -> Self {
        // The Go types of built-in resources omit their zero values.
        let omits_zeros = is_built_in_group(&resource.group);
        let mut paths = Vec::new();
        collect(stated, stored, omits_zeros, &mut Vec::new(), &mut paths);
        paths.sort();
        DroppedFields(paths)
    }

    /// True if nothing was dropped.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces the condition `ready` if a field was dropped. It keeps the message of one that was not true.
    pub fn override_ready(&self, ready: Condition) -> Condition {
        if self.is_empty() {
            return ready;
        }
        let message = if ready.is_true() { self.to_string() } else { format!("{self}. Also: {}", ready.message) };
        Condition::new(&ready.type_, false, "StatusFieldDropped", message)
    }

    /// The members of the status that contain them.
    pub(super) fn members(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|path| match path.first()? {
            StatusPathSegment::Member(name) => Some(name.as_str()),
            StatusPathSegment::Item(_) => None,
        })
    }

    /// Those that `status` has.
    pub(super) fn present_in(&self, status: &Value) -> Self {
        DroppedFields(self.0.iter().filter(|path| !at(status, path).is_null()).cloned().collect())
    }

    /// Those to which nobody has given a value in `status`. A cached type may show its default for them.
    pub fn unset_in(&self, status: &Value) -> Self {
        DroppedFields(self.0.iter().filter(|path| is_zero(at(status, path))).cloned().collect())
    }
}

impl fmt::Display for DroppedFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |path: &Vec<StatusPathSegment>| {
            path.iter().fold("status".to_string(), |name, step| match step {
                StatusPathSegment::Member(member) => format!("{name}.{member}"),
                StatusPathSegment::Item(index) => format!("{name}[{index}]"),
            })
        };
        let names = abridged(&Vec::from_iter(self.0.iter().map(name)), NAMED_FIELDS);
        let fix = "apply the CRDs of this release, but never over newer ones, whose fields would be lost";
        write!(f, "the server has dropped {names}, which the installed CRD lacks; {fix}")
    }
}

fn collect(
    stated: &Value,
    stored: &Value,
    omits_zeros: bool,
    path: &mut Vec<StatusPathSegment>,
    found: &mut Vec<Vec<StatusPathSegment>>,
) {
    let named = members(stated).map(|(name, value)| (StatusPathSegment::Member(name.clone()), value, &stored[name]));
    // A webhook may have edited a list, whose items then cannot be paired.
    let is_paired = items(stated).len() == items(stored).len();
    let pairs = items(stated).iter().zip(items(stored)).filter(|_| is_paired);
    let indexed = pairs.enumerate().map(|(index, (stated, stored))| (StatusPathSegment::Item(index), stated, stored));
    for (step, stated, stored) in named.chain(indexed) {
        path.push(step);
        let may_be_absent = stated.is_null() || (omits_zeros && is_zero(stated));
        if !stored.is_null() {
            collect(stated, stored, omits_zeros, path, found);
        } else if !may_be_absent {
            found.push(path.clone());
        }
        path.pop();
    }
}

fn at<'a>(status: &'a Value, path: &[StatusPathSegment]) -> &'a Value {
    path.iter().fold(status, |value, step| match step {
        StatusPathSegment::Member(name) => &value[name],
        StatusPathSegment::Item(index) => &value[index],
    })
}

pub(super) fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(value) => !value,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.values().all(is_zero),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::StatusReport;
    use serde_json::json;

    const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");

    #[test]
    fn dropped_fields_are_named_by_their_paths() {
        let stated =
            json!({"id": "a", "gone": null, "dns": {"zone": "z", "ttl": 0}, "hosts": [{"ip": "x", "name": "n"}]});
        let stored = json!({"dns": {"zone": "z"}, "hosts": [{"name": "n"}], "other": 1});
        let message = DroppedFields::find(&stated, &stored, &SITES).to_string();
        assert!(message.contains("dropped status.dns.ttl, status.hosts[0].ip, status.id, which"), "{message}");
    }

    #[test]
    fn zero_value_of_a_built_in_resource_is_not_dropped() {
        let deployments = Resource::namespaced("apps", "v1", "deployments", "Deployment");
        assert!(
            DroppedFields::find(&json!({"replicas": 0, "selector": {"a": ""}}), &json!({}), &deployments).is_empty()
        );
    }

    #[test]
    fn zero_value_of_a_crd_in_a_k8s_io_group_is_dropped() {
        let gateways = Resource::namespaced("gateway.networking.k8s.io", "v1", "gateways", "Gateway");
        let message = DroppedFields::find(&json!({"attachedRoutes": 0}), &json!({}), &gateways).to_string();
        assert!(message.contains("dropped status.attachedRoutes, which"), "{message}");
    }

    #[test]
    fn report_keeps_a_dropped_field_until_another_replica_stores_one() {
        let mut report = StatusReport::default();
        let before = report.fields(&json!({}), json!({}));
        let after = json!({"dns": {"id": "a", "zone": "z"}});
        report.edit(&before, &after).unwrap();
        let stored = json!({"dns": {"zone": "z"}});
        report.saved(&report.clone(), DroppedFields::find(&after, &stored, &SITES));
        assert!(report.has_unsaved_fields());

        report.rebase(&stored);
        let mut shown = stored.clone();
        report.restore_unsaved(&mut shown);
        assert_eq!(shown, after);

        report.rebase(&json!({"dns": {"id": "b", "zone": "z"}}));
        assert!(!report.has_unsaved_fields() && report.dropped().is_empty());
    }
}
