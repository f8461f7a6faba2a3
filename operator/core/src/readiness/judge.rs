//! [`Judge`]: picks the rule for a kind, and applies it to one object.

use super::evidence::{Finding, LastWrite, Writes};
use super::status::{is_outdated, not_observed, whole_status};
use super::{Readiness, ReadinessRule, built_in, custom, known_kinds, pod};
use crate::children::{distant_parent, is_built_in_group, parent_name};
use crate::field_mask::FieldMask;
use crate::json::members;
use crate::view::{WorkloadView, metadata, type_of};
use informer_core::object::{Key, Resource};
use serde_json::Value;

const ALL: FieldMask = FieldMask::ALL;

/// The status, and what else the rules in `built_in` read. It omits `managedFields`, which cost more to parse than all the rest.
pub const READINESS_FIELDS: FieldMask = FieldMask(&[
    ("metadata", FieldMask(&[("generation", ALL), ("deletionTimestamp", ALL)])),
    (
        "spec",
        FieldMask(&[
            ("replicas", ALL),
            ("paused", ALL),
            ("updateStrategy", ALL),
            ("type", ALL),
            ("externalIPs", ALL),
            ("resources", ALL),
        ]),
    ),
    ("status", ALL),
]);

/// What the rules for Pods and custom resources read.
const SETTLING_FIELDS: FieldMask = FieldMask(&[
    ("metadata", ALL),
    (
        "spec",
        FieldMask(&[
            ("containers", ALL),
            ("initContainers", ALL),
            ("terminationGracePeriodSeconds", ALL),
            ("replicas", ALL),
            ("paused", ALL),
            ("parentRefs", ALL),
        ]),
    ),
    ("status", ALL),
]);

#[derive(Clone, Copy)]
enum Class {
    /// Its controller always reports `status.observedGeneration`.
    Workload(fn(&Value) -> Option<Readiness>),
    /// Another built-in kind with a rule.
    Reporting(fn(&Value) -> Option<Readiness>),
    /// A built-in kind that is ready when it exists.
    Plain,
    Pod,
    Custom,
}

impl Class {
    fn of(group: &str, kind: &str) -> Self {
        match (group, kind) {
            ("apps", "Deployment") => Class::Workload(built_in::deployment),
            ("apps", "StatefulSet") => Class::Workload(built_in::stateful_set),
            ("apps", "DaemonSet") => Class::Workload(built_in::daemon_set),
            ("apps", "ReplicaSet") | ("", "ReplicationController") => Class::Workload(built_in::replica_set),
            ("batch", "Job") => Class::Reporting(built_in::job),
            ("", "PersistentVolumeClaim") => Class::Reporting(built_in::claim),
            ("", "Service") => Class::Reporting(built_in::service),
            ("apiextensions.k8s.io", "CustomResourceDefinition") => Class::Reporting(built_in::definition),
            ("apiregistration.k8s.io", "APIService") => Class::Reporting(built_in::api_service),
            ("", "Pod") => Class::Pod,
            _ if is_built_in_group(group) => Class::Plain,
            _ => Class::Custom,
        }
    }
}

/// How the objects of one kind are judged.
pub struct Judge<'a> {
    group: &'a str,
    kind: &'a str,
    class: Class,
    /// The user's rule, with the resource whose `apiVersion` and `kind` it receives. A cached type may lack them.
    rule: Option<(&'a ReadinessRule, &'a Resource)>,
    writes: Writes<'a>,
}

impl<'a> Judge<'a> {
    /// For the children that `manager` applies. Without a manager, the times of writes count as unknown.
    pub fn new(resource: &'a Resource, rule: Option<&'a ReadinessRule>, manager: Option<&'a str>) -> Self {
        let writes = manager.map_or(Writes::Unknown, Writes::Of);
        Judge { rule: rule.map(|rule| (rule, resource)), writes, ..Judge::of_kind(&resource.group, &resource.kind) }
    }

    pub(super) fn of_kind(group: &'a str, kind: &'a str) -> Self {
        Judge { group, kind, class: Class::of(group, kind), rule: None, writes: Writes::Any }
    }

    /// What [`examine`](Self::examine) reads.
    pub fn fields(&self) -> FieldMask {
        match self.class {
            _ if self.rule.is_some() => FieldMask::ALL,
            Class::Pod | Class::Custom => SETTLING_FIELDS,
            Class::Workload(_) | Class::Reporting(_) | Class::Plain => READINESS_FIELDS,
        }
    }

    /// True if the kind is known to be ready when it exists.
    pub fn is_ready_without_status(&self) -> bool {
        match self.class {
            _ if self.rule.is_some() => false,
            Class::Plain => true,
            Class::Custom => known_kinds::is_configuration(self.group, self.kind),
            Class::Workload(_) | Class::Reporting(_) | Class::Pod => false,
        }
    }

    /// True if a verdict can depend on the kind's schema.
    pub fn uses_schema(&self) -> bool {
        matches!(self.class, Class::Custom) && self.rule.is_none() && !known_kinds::has_entry(self.group, self.kind)
    }

    /// True if a verdict can depend on the time since the last write.
    pub fn can_settle(&self) -> bool {
        matches!(self.class, Class::Pod | Class::Custom)
    }

    /// True if a verdict is the library's, and depends only on the object.
    pub fn is_final(&self) -> bool {
        self.rule.is_none() && !self.can_settle()
    }

    /// The Unix time of the last write to `object`, if its `managedFields` show it.
    pub fn write_time(&self, object: &Value) -> Option<u64> {
        LastWrite::of(object, self.writes).time
    }

    /// The key to reconcile when the verdict on `child` is due to change. `object` needs [`fields`](Self::fields).
    pub fn parent_of(child: &Key, object: &Value, parents: &Resource) -> Option<Key> {
        let namespace = if parents.namespaced { child.namespace() } else { "" };
        distant_parent(object).or_else(|| Some(Key::new(namespace, parent_name(object)?)))
    }

    /// Applies the rule, which may be the user's.
    pub fn examine(&self, object: &Value) -> Finding {
        if let Some(readiness) = self.check_currency(object) {
            return Finding::Final(readiness);
        }
        if let Some((rule, resource)) = self.rule {
            return self.examine_by(rule, resource, object);
        }
        match self.class {
            Class::Workload(rule) | Class::Reporting(rule) => {
                Finding::Final(rule(object).unwrap_or_else(Readiness::ready))
            }
            Class::Plain => Finding::Final(Readiness::ready()),
            Class::Pod => pod::examine(&LastWrite::of(object, self.writes)),
            Class::Custom => custom::examine(self.group, self.kind, &LastWrite::of(object, self.writes)),
        }
    }

    /// Returns a result if the status says nothing about the current spec. A failure in it would be an old one.
    fn check_currency(&self, object: &Value) -> Option<Readiness> {
        if metadata(object).is_terminating() {
            return Some(Readiness::in_progress("Terminating", "it is being deleted"));
        }
        let is_workload = matches!(self.class, Class::Workload(_));
        let is_missing = is_workload && WorkloadView(object).observed_generation().unwrap_or(0) == 0;
        (is_missing || is_outdated(whole_status(object), object)).then(not_observed)
    }

    /// The user's rule reads the same status as a built-in one, so its verdict can be just as old.
    fn examine_by(&self, rule: &ReadinessRule, resource: &Resource, object: &Value) -> Finding {
        let mut typed = object.clone();
        typed["apiVersion"] = resource.api_version().into();
        typed["kind"] = (*resource.kind).into();
        let readiness = rule(&typed);
        if !self.can_settle() || members(&object["status"]).next().is_none() {
            return Finding::Final(readiness);
        }
        LastWrite::of(object, self.writes).weigh(readiness, &custom::witnesses(self.group, self.kind, object))
    }
}

impl Readiness {
    /// Judges an object with `apiVersion` and `kind` by the built-in rules.
    ///
    /// It has only the object, whereas a controller also knows the time and the kind's schema. So it believes a status that
    /// names no generation at once, and a custom resource without a status is ready only if its kind is well known.
    ///
    /// ```
    /// # mod informer_tokio { pub use informer_operator::Readiness; }
    /// use informer_tokio::Readiness;
    ///
    /// let deployment = serde_json::json!({
    ///     "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"generation": 2}, "spec": {"replicas": 2},
    ///     "status": {"observedGeneration": 2, "replicas": 3, "updatedReplicas": 1, "readyReplicas": 2, "availableReplicas": 2},
    /// });
    /// let readiness = Readiness::of(&deployment);
    /// assert!(!readiness.is_ready() && !readiness.is_failed());
    /// assert_eq!(readiness.message(), "1 of 2 Pods are updated");
    /// ```
    pub fn of(object: &Value) -> Self {
        Judge::of_kind(type_of(object).group(), type_of(object).kind()).examine(object).into_readiness()
    }
}
