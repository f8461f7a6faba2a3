//! [`Plan`]: what a run of an operator would write, worked out from the responses to dry runs.

mod diff;
mod group;
mod json;
mod message;
mod name;
mod planner;
mod report;
mod restart;
#[cfg(test)]
mod tests;
mod values;
mod version;

pub use message::{restrict_status, restrict_warning};
pub use name::ObjectName;
pub use planner::{Effect, Planner};
pub(crate) use version::mark_changed;
pub use version::{mark_if_changed, restore_preconditions};

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use restart::Restart;
use values::Values;

/// What an operator would create, change, recreate and delete if it ran now. `Manager::plan` returns it.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::Plan; }
/// use informer_tokio::Plan;
///
/// fn is_safe_to_deploy(plan: &Plan) -> bool {
///     println!("{plan}");
///     plan.is_complete() && plan.restarts().is_empty()
/// }
/// ```
///
/// `Display` prints it by parent, groups parents that have the same changes, and ends with a summary. It names the changed
/// fields, and shows no values but container images and replica counts. `Debug` prints the same text.
///
/// A line has at most eight fields, whose paths select list items by their `name` or `type`. What belongs to no parent is under
/// `Operator`. The server's warnings are shown, and do not change the exit code.
///
/// The server, a webhook or a policy can quote values in any message, so during a plan the client keeps only these parts of an
/// error or a warning, for the reconciler and the log too:
///
/// - the request, the code, the reason, and the object's name;
/// - field paths and cause types, as in `spec (FieldValueForbidden)`;
/// - the name of the webhook, policy or quota, RBAC denials, and a few fixed phrases such as `field is immutable`;
/// - deprecated API versions, and the level and failed checks of a PodSecurity warning;
/// - this library's own advice.
///
/// What the reconciler itself puts in an error is printed as it is, and so are the errors of kube's client, apart from the rejected
/// values of validation errors. Control characters are escaped.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// The key `None` has what belongs to no parent. No entry is empty.
    entries: BTreeMap<Option<ObjectName>, ParentChanges>,
    /// How many parents were reconciled.
    parents: usize,
}

impl Plan {
    /// True if an object would be created, changed, recreated or deleted. Changes of a status do not count.
    pub fn has_changes(&self) -> bool {
        self.changes().next().is_some()
    }

    /// Whether the plan lists every change that a run may make. If not, the plan has the reasons.
    pub fn is_complete(&self) -> bool {
        self.entries.values().all(|entry| entry.incomplete.is_empty())
    }

    /// The workloads whose Pods would be replaced, or stopped by a deletion, sorted, as in `Deployment shop/web`.
    ///
    /// It includes those that wait for something first: a paused Deployment, the strategy `OnDelete`, or a partition.
    /// An [incomplete](Self::is_complete) plan may miss some.
    ///
    /// | Object | It restarts Pods if |
    /// |---|---|
    /// | Deployment, StatefulSet, DaemonSet | `spec.template` changes, or a waiting rollout is resumed. The line says if the Pods wait for `OnDelete`, a pause or a partition. |
    /// | Pod | An image changes, or it is recreated. |
    /// | A workload with `.recreate()` | It is recreated. With `.recreate_orphaning()`, the template must change too. |
    /// | A Job or CronJob with `.recreate()` | It is recreated while it is active. |
    ///
    /// A workload with no replicas before or after the change does not restart. Neither does one that is only created.
    ///
    /// A deleted workload **stops Pods**. That covers the kinds above, ReplicaSets, ReplicationControllers, evicted Pods, and Jobs
    /// and CronJobs while they are active. It leaves out a workload with no replicas, a finished Pod, and a delete that orphans the
    /// Pods.
    pub fn restarts(&self) -> Vec<String> {
        self.workloads(|change| change.restart.is_some() || change.stops_pods).into_iter().collect()
    }

    /// The exit status for a command: 0 for no changes, 2 for changes, and 3 for an incomplete plan. That leaves 1 to errors.
    pub fn exit_code(&self) -> u8 {
        match (self.is_complete(), self.has_changes()) {
            (true, false) => 0,
            (true, true) => 2,
            (false, _) => 3,
        }
    }

    fn changes(&self) -> impl Iterator<Item = (&ObjectName, &Change)> {
        self.entries.values().flat_map(|entry| &entry.changes)
    }

    fn count(&self, action: Action) -> usize {
        self.changes().filter(|(_, change)| change.action == action).count()
    }

    /// How many workloads replace their Pods.
    fn count_restarted(&self) -> usize {
        self.workloads(|change| change.restart.is_some()).len()
    }

    /// How many workloads are deleted with their Pods.
    fn count_stopped(&self) -> usize {
        self.workloads(|change| change.stops_pods).len()
    }

    fn workloads(&self, is_included: fn(&Change) -> bool) -> BTreeSet<String> {
        self.changes().filter(|(_, change)| is_included(change)).map(|(object, _)| object.to_string()).collect()
    }
}

/// What the reconciles of one parent would do.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ParentChanges {
    changes: BTreeMap<ObjectName, Change>,
    /// The changed fields of each status.
    statuses: BTreeMap<ObjectName, BTreeSet<String>>,
    /// Why there may be more changes.
    incomplete: BTreeSet<String>,
    /// An annotation keeps the parent from being rolled out.
    is_held: bool,
    /// The reconciler has paused the parent.
    is_paused: bool,
    /// The parent is no longer selected, and its cleanup waits for its deletion.
    is_cleanup_deferred: bool,
}

/// The planned change to one object.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    action: Action,
    fields: BTreeSet<String>,
    restart: Option<Restart>,
    /// It deletes a workload together with its Pods.
    stops_pods: bool,
    values: Values,
    /// The parts of the server's warnings that have no values.
    warnings: BTreeSet<String>,
}

impl Change {
    /// A change of which only the action is known.
    fn new(action: Action) -> Self {
        Change {
            action,
            fields: BTreeSet::new(),
            restart: None,
            stops_pods: false,
            values: Values::default(),
            warnings: BTreeSet::new(),
        }
    }
}

/// The kind of a planned change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    Create,
    Change,
    Recreate,
    Delete,
}

impl Action {
    const ALL: [Action; 4] = [Action::Create, Action::Change, Action::Recreate, Action::Delete];

    fn as_str(self) -> &'static str {
        match self {
            Action::Create => "create",
            Action::Change => "change",
            Action::Recreate => "recreate",
            Action::Delete => "delete",
        }
    }
}
