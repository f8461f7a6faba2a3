//! [`Planner`]: builds a [`Plan`] from the results of dry runs and reconciles.

use super::diff::{content_fields, status_fields};
use super::restart::{Restart, deletion_stops_pods};
use super::values::Values;
use super::{Action, Change, ObjectName, ParentChanges, Plan};
use crate::children::Dependents;
use crate::view::metadata;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use informer_core::__private::errors::{MessageOrigin, redact};
use informer_core::object::Resource;
use serde_json::Value;

/// What one write would do. `before` is the stored object, and `after` is the response to the dry run.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub enum Effect<'a> {
    /// `after` is null if it is not known.
    Create {
        after: &'a Value,
    },
    Change {
        before: &'a Value,
        after: &'a Value,
    },
    /// A change whose fields are not known.
    UnknownChange,
    /// A write to the status subresource.
    Status {
        before: &'a Value,
        after: &'a Value,
    },
    Recreate {
        before: &'a Value,
        after: &'a Value,
        dependents: Dependents,
    },
    /// `before` is null if it is not known. `options` are the request's `DeleteOptions`.
    Delete {
        before: &'a Value,
        options: &'a Value,
    },
}

/// Collects the entries of a plan. The parent is `None` for writes and problems outside any reconcile.
#[derive(Default)]
pub struct Planner {
    plan: Plan,
    reconciled: BTreeSet<ObjectName>,
    /// By parent and object. They arrive before it is known whether the object changes.
    warnings: BTreeMap<(Option<ObjectName>, ObjectName), BTreeSet<String>>,
}

impl Planner {
    /// Adds a write.
    pub fn write(&mut self, parent: Option<&ObjectName>, object: &ObjectName, effect: Effect<'_>) {
        let with_values =
            |action, before, after| Change { values: Values::of(object, before, after), ..Change::new(action) };
        let change = match effect {
            Effect::Create { after } => with_values(Action::Create, &Value::Null, after),
            Effect::UnknownChange => Change::new(Action::Change),
            Effect::Delete { before, options } => Change {
                stops_pods: deletion_stops_pods(object, before, options),
                ..with_values(Action::Delete, before, &Value::Null)
            },
            Effect::Status { before, after } => return self.add_status(parent, object, before, after),
            Effect::Recreate { before, after, dependents } => Change {
                fields: content_fields(before, after),
                restart: Restart::of_recreation(object, before, after, dependents),
                ..with_values(Action::Recreate, before, after)
            },
            Effect::Change { before, after } => {
                // With another version, the status is that of a write by someone else between the two requests.
                if metadata(before).resource_version() == metadata(after).resource_version() {
                    self.add_status(parent, object, before, after);
                }
                let fields = content_fields(before, after);
                if fields.is_empty() && !self.has_change(parent, object) {
                    return;
                }
                let restart = Restart::of_change(object, before, after);
                Change { fields, restart, ..with_values(Action::Change, before, after) }
            }
        };
        self.add_change(parent, object, change);
    }

    /// Adds a warning about a dry run of `object`, as [`restrict_warning`](super::restrict_warning) has returned it. The plan
    /// shows it if the object changes.
    pub fn warning(&mut self, parent: Option<&ObjectName>, object: &ObjectName, restricted: &str) {
        self.warnings.entry((parent.cloned(), object.clone())).or_default().insert(restricted.into());
    }

    /// True if the plan already has a change of `object` for this parent.
    pub fn has_change(&self, parent: Option<&ObjectName>, object: &ObjectName) -> bool {
        self.plan.entries.get(&parent.cloned()).is_some_and(|entry| entry.changes.contains_key(object))
    }

    /// Records why the plan may lack changes. Values that the server has quoted are removed from `reason`.
    pub fn incomplete(&mut self, parent: Option<&ObjectName>, reason: &str) {
        self.entry(parent).incomplete.insert(redact(reason, MessageOrigin::Secret(&Value::Null)));
    }

    /// Records a permission or CRD that the operator lacks. The message has no text of the server's, so nothing is redacted.
    pub fn unmet_need(&mut self, message: &str) {
        self.entry(None).incomplete.insert(message.into());
    }

    /// Records that the first list of `resource` has failed with `code`, which is 403 or 404.
    pub fn missing_kind(&mut self, resource: &Resource, namespace: Option<&str>, code: u16) {
        let kind = if resource.kind.is_empty() { String::new() } else { format!(" (kind {})", resource.kind) };
        let cause = match (code, namespace) {
            (404, _) => format!(": 404 NotFound; install a CRD that serves {}", resource.api_version()),
            (_, Some(namespace)) => format!(" in the namespace {namespace}: 403 Forbidden; grant list and watch"),
            (_, None) => ": 403 Forbidden; grant list and watch for the whole cluster".into(),
        };
        self.incomplete(None, &format!("cannot list {resource}{kind}{cause}"));
    }

    /// Records that an annotation keeps `parent` from being rolled out.
    pub fn held(&mut self, parent: &ObjectName) {
        self.entry(Some(parent)).is_held = true;
    }

    /// Records that the reconciler has paused `parent`.
    pub fn paused(&mut self, parent: &ObjectName) {
        self.entry(Some(parent)).is_paused = true;
    }

    /// Records that `parent` is no longer selected, and keeps its outside resources.
    pub fn cleanup_deferred(&mut self, parent: &ObjectName) {
        self.entry(Some(parent)).is_cleanup_deferred = true;
    }

    /// Adds the end of a reconcile by `controller`. `failure` says how it has failed, as in `panicked: no image`.
    pub fn reconciled(&mut self, parent: &ObjectName, controller: &str, failure: Option<&str>) {
        self.reconciled.insert(parent.clone());
        if let Some(failure) = failure {
            self.incomplete(Some(parent), &format!("the reconcile of controller {controller} {failure}"));
        }
    }

    /// How many parents have been reconciled.
    pub fn parents(&self) -> usize {
        self.reconciled.len()
    }

    /// The plan.
    pub fn finish(mut self) -> Plan {
        for ((parent, object), warnings) in self.warnings {
            if let Some(change) = self.plan.entries.get_mut(&parent).and_then(|entry| entry.changes.get_mut(&object)) {
                change.warnings = warnings;
            }
        }
        Plan { parents: self.reconciled.len(), ..self.plan }
    }

    fn add_status(&mut self, parent: Option<&ObjectName>, object: &ObjectName, before: &Value, after: &Value) {
        let fields = status_fields(before, after);
        if !fields.is_empty() {
            self.entry(parent).statuses.entry(object.clone()).or_default().extend(fields);
        }
    }

    fn add_change(&mut self, parent: Option<&ObjectName>, object: &ObjectName, change: Change) {
        let changes = &mut self.entry(parent).changes;
        let Some(earlier) = changes.get_mut(object) else {
            changes.insert(object.clone(), change);
            return;
        };
        let is_exact = *earlier == change || are_independent(earlier, &change);
        if change.action == Action::Delete {
            // If an earlier delete has stopped the Pods, this one cannot keep them.
            *earlier = Change { stops_pods: earlier.stops_pods || change.stops_pods, ..change };
        } else {
            earlier.fields.extend(change.fields);
            earlier.restart = earlier.restart.or(change.restart);
            earlier.values.extend(change.values);
        }
        if !is_exact {
            self.incomplete(parent, &format!("{object} is written more than once, and dry runs do not see each other"));
        }
    }

    fn entry(&mut self, parent: Option<&ObjectName>) -> &mut ParentChanges {
        self.plan.entries.entry(parent.cloned()).or_default()
    }
}

/// True for changes of different metadata, such as a finalizer and an annotation. Neither can affect the other's result.
fn are_independent(one: &Change, other: &Change) -> bool {
    let is_metadata = |change: &Change| {
        change.action == Action::Change
            && !change.fields.is_empty()
            && change.fields.iter().all(|field| field.starts_with("metadata."))
    };
    is_metadata(one) && is_metadata(other) && one.fields.is_disjoint(&other.fields)
}
