//! [`Planner`]: builds a [`Plan`] from the results of dry runs and reconciles.

use super::diff::{content_fields, status_fields};
use super::restart::Restart;
use super::{Action, Change, Entry, ObjectName, Plan};
use crate::operator::children::Dependents;
use crate::redact::{MessageOrigin, redact};
use alloc::collections::BTreeSet;
use alloc::format;
use serde_json::Value;

/// What one write would do. `before` is the stored object, and `after` is the response to the dry run.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub enum Effect<'a> {
    Create,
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
    Delete,
}

/// How a reconcile has ended.
pub struct Ending<'a> {
    /// The name of its controller.
    pub controller: &'a str,
    /// How it has failed, as in `panicked: no image`; `None` if it has succeeded.
    pub failure: Option<&'a str>,
    /// The controller has children, and the reconcile has not pruned them.
    pub has_skipped_prune: bool,
}

/// Collects the entries of a plan. The parent is `None` for writes and problems outside any reconcile.
#[derive(Default)]
pub struct Planner {
    plan: Plan,
    reconciled: BTreeSet<ObjectName>,
}

impl Planner {
    /// Adds a write.
    pub fn write(&mut self, parent: Option<&ObjectName>, object: &ObjectName, effect: Effect<'_>) {
        let without_fields = |action| Change { action, fields: BTreeSet::new(), restart: None };
        let change = match effect {
            Effect::Create => without_fields(Action::Create),
            Effect::UnknownChange => without_fields(Action::Change),
            Effect::Delete => without_fields(Action::Delete),
            Effect::Status { before, after } => return self.add_status(parent, object, before, after),
            Effect::Recreate { before, after, dependents } => Change {
                action: Action::Recreate,
                fields: content_fields(before, after),
                restart: Restart::of_recreation(object, before, after, dependents),
            },
            Effect::Change { before, after } => {
                // With another version, the status is that of a write by someone else between the two requests.
                if before["metadata"]["resourceVersion"] == after["metadata"]["resourceVersion"] {
                    self.add_status(parent, object, before, after);
                }
                let fields = content_fields(before, after);
                if fields.is_empty() && !self.has_change(parent, object) {
                    return;
                }
                Change { action: Action::Change, fields, restart: Restart::of_change(object, before, after) }
            }
        };
        self.add_change(parent, object, change);
    }

    /// True if the plan already has a change of `object` for this parent.
    pub fn has_change(&self, parent: Option<&ObjectName>, object: &ObjectName) -> bool {
        self.plan.entries.get(&parent.cloned()).is_some_and(|entry| entry.changes.contains_key(object))
    }

    /// Records why the plan may lack changes. Values that the server has quoted are removed from `reason`.
    pub fn incomplete(&mut self, parent: Option<&ObjectName>, reason: &str) {
        self.entry(parent).incomplete.insert(redact(reason, MessageOrigin::Secret(&Value::Null)));
    }

    /// Records that an annotation keeps `parent` from being rolled out.
    pub fn held(&mut self, parent: &ObjectName) {
        self.entry(Some(parent)).is_held = true;
    }

    /// Records that the reconciler has paused `parent`.
    pub fn paused(&mut self, parent: &ObjectName) {
        self.entry(Some(parent)).is_paused = true;
    }

    /// Adds the end of a reconcile.
    pub fn reconciled(&mut self, parent: &ObjectName, ending: &Ending<'_>) {
        self.reconciled.insert(parent.clone());
        let problem = match ending.failure {
            Some(failure) => failure,
            None if ending.has_skipped_prune => "returned before prune_children",
            None => return,
        };
        self.incomplete(Some(parent), &format!("the reconcile of controller {} {problem}", ending.controller));
    }

    /// How many parents have been reconciled.
    pub fn parents(&self) -> usize {
        self.reconciled.len()
    }

    /// The plan.
    pub fn finish(self) -> Plan {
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
            *earlier = change;
        } else {
            earlier.fields.extend(change.fields);
            earlier.restart = earlier.restart.or(change.restart);
        }
        if !is_exact {
            self.incomplete(parent, &format!("{object} is written more than once, and dry runs do not see each other"));
        }
    }

    fn entry(&mut self, parent: Option<&ObjectName>) -> &mut Entry {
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
