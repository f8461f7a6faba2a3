//! What pruning keeps when a reconciler returns complete although an apply has failed.
//!
//! The reconciler may have left its loop at the failure, so an object that it has not applied may still be wanted. For
//! example, a cluster-scoped parent has a ConfigMap in each of the namespaces `a`, `b` and `c`. If the apply in `b`
//! fails, nothing shows whether `c` is no longer wanted or was not reached.

use super::candidate::{Candidates, Keep, Part};
use super::classify::namespace_of;
use crate::End;
use crate::children::{is_workload, may_name};
use crate::reconcile::{ChildRef, Machine, Reconcile};
use alloc::collections::BTreeSet;
use alloc::string::String;

/// Follows the error in `Ready` if a candidate was kept as [`Keep::NotReached`].
pub(in crate::reconcile) const NOT_REACHED_ADVICE: &str = "other namespaces were not pruned; if the reconciler goes on \
    after each error, Reconciler::prune_other_namespaces allows that";

/// The namespace in the key of a cluster-scoped object.
const CLUSTER_SCOPE: &str = "";

/// True if pruning may run although calls have failed, because each failure is confined to one object or namespace.
pub(in crate::reconcile) fn is_partial_failure(machine: &Machine<'_>) -> bool {
    let is_in_one_namespace =
        |id: &ChildRef| ![CLUSTER_SCOPE, machine.parent.key.namespace()].contains(&id.key.namespace());
    let is_confined = |id: &ChildRef| machine.run.children.is_shared(id) || is_in_one_namespace(id);
    has_ignored_failure(machine.run) && machine.run.calls.are_unfinished_within(is_confined)
}

/// True if the reconciler has read all inputs and returned complete, although a call has failed.
fn has_ignored_failure(run: &Reconcile) -> bool {
    let has_returned_complete = run.returned_end().is_some_and(End::is_complete);
    has_returned_complete && !run.reads.has_failed() && !run.awaits_rollout() && run.calls.first_failure().is_some()
}

/// Keeps the candidates that may still be wanted, because an apply has failed or a namespace is being deleted.
pub(super) fn keep_after_failure(machine: &mut Machine<'_>, candidates: &mut Candidates) {
    let children = &machine.run.children;
    let failed = machine.run.calls.unfinished_children();
    if failed.is_empty() && children.terminating().is_empty() {
        return;
    }
    let with_replacements = namespaces_with_replacements(machine, candidates);
    let in_use = configuration_in_use(machine, candidates);
    let near_failure = namespaces_near_failure(machine);
    // With `prune_other_namespaces`, the reconciler promises to go on after each failure.
    let may_have_stopped = !failed.is_empty() && !machine.rules.policy.prunes_other_namespaces;
    // Two parents that swap shared objects each fail until the other has removed its fields.
    let mut failed_shared = failed.iter().filter(|id| children.is_shared(id)).peekable();
    let may_be_swap = failed_shared.peek().is_some() && failed_shared.all(|id| children.is_held_by_another_parent(id));

    for candidate in candidates {
        let may_be_unreached = match candidate.part {
            Part::Child => may_have_stopped,
            Part::SharedFields => may_have_stopped && !may_be_swap,
        };
        let may_be_used = in_use.contains(&candidate.id);
        if candidate.part == Part::Child && (with_replacements.contains(candidate.id.key.namespace()) || may_be_used) {
            candidate.keep(machine, Keep::MayBeReplaced);
        } else if near_failure.contains(namespace_of(machine, &candidate.id)) {
            candidate.keep(machine, Keep::NearFailure);
        } else if may_be_unreached {
            candidate.keep(machine, Keep::NotReached);
        }
    }
}

enum Namespaces {
    All,
    Only(BTreeSet<String>),
}

impl Namespaces {
    fn contains(&self, namespace: &str) -> bool {
        match self {
            Namespaces::All => true,
            Namespaces::Only(names) => names.contains(namespace),
        }
    }
}

/// The namespaces whose unwanted children a failed apply may have been meant to replace.
fn namespaces_with_replacements(machine: &Machine<'_>, candidates: &Candidates) -> Namespaces {
    let mut namespaces = machine.run.children.terminating().clone();
    namespaces.extend(machine.run.calls.unfinished_children().iter().map(|id| namespace_of(machine, id).into()));
    // A cluster-scoped object that has failed may refer to a child in any namespace.
    if namespaces.contains(CLUSTER_SCOPE) {
        return Namespaces::All;
    }
    namespaces.extend([CLUSTER_SCOPE, machine.parent.key.namespace()].map(String::from));
    // An unwanted workload or unwanted data may be moving to the namespace of the failure, with all that is beside it.
    for child in candidates.iter().filter(|candidate| candidate.part == Part::Child) {
        let resource = machine.caches.resource(&child.id);
        if is_workload(resource) || machine.rules.policy.holds_data(resource, child.stored.object()) {
            namespaces.insert(child.id.key.namespace().into());
        }
    }
    Namespaces::Only(namespaces)
}

/// The configuration that an unwanted Namespace or cluster-scoped custom resource may use. The failure keeps those two.
fn configuration_in_use(machine: &Machine<'_>, candidates: &Candidates) -> BTreeSet<ChildRef> {
    let mut in_use = BTreeSet::new();
    for user in candidates.iter().filter(|it| it.part == Part::Child && it.id.key.namespace() == CLUSTER_SCOPE) {
        let is_custom = is_workload(machine.caches.resource(&user.id));
        for configuration in candidates.iter().filter(|it| it.is_configuration(machine)) {
            let key = &configuration.id.key;
            let is_inside = namespace_of(machine, &user.id) == key.namespace();
            if is_inside || (is_custom && may_name(user.stored.object(), key.name())) {
                in_use.insert(configuration.id.clone());
            }
        }
    }
    in_use
}

/// The namespaces in which the apply of a child has failed. A failed apply of shared fields does not count.
fn namespaces_near_failure(machine: &Machine<'_>) -> BTreeSet<String> {
    let failed = machine.run.calls.unfinished_children().iter().filter(|id| !machine.run.children.is_shared(id));
    let mut namespaces: BTreeSet<String> = failed.map(|id| id.key.namespace().into()).collect();
    if !namespaces.is_empty() {
        // The fields of a cluster-scoped object may be applied for the sake of any namespace.
        namespaces.insert(CLUSTER_SCOPE.into());
    }
    namespaces
}
