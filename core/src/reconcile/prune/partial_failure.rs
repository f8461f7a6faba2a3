//! What pruning keeps when a reconciler returns complete although an apply has failed.
//!
//! The reconciler may have left its loop at the failure, so an object that it has not applied may still be wanted. For
//! example, a cluster-scoped parent has a ConfigMap in each of the namespaces `a`, `b` and `c`. If the apply in `b`
//! fails, nothing shows whether `c` is no longer wanted or was not reached. The first row that applies decides:
//!
//! | The candidate | Is kept as |
//! |---|---|
//! | is a child that a failed apply may have been meant to replace | `MayBeReplaced` |
//! | has the namespace of a child whose apply has failed, or has none and there is such a child | `NearFailure` |
//! | is any, with `prune_other_namespaces`, or if terminating namespaces are the only failure | not kept |
//! | has only shared fields, and an apply of shared fields has failed | not kept |
//! | is any other | `NotReached` |

use super::candidate::{Candidates, Keep, Part};
use super::retention::namespace_of;
use crate::operator::children::{Retention, is_workload};
use crate::reconcile::{ChildRef, Machine};
use alloc::collections::BTreeSet;
use alloc::string::String;

/// Follows the error in `Ready` if a candidate was kept as [`Keep::NotReached`].
pub(in crate::reconcile) const NOT_REACHED_ADVICE: &str = "other namespaces were not pruned; if the reconciler goes on \
    after each error, Reconciler::prune_other_namespaces allows that";

/// The namespace in the key of a cluster-scoped object.
const CLUSTER_SCOPE: &str = "";

/// True if pruning may run although calls have failed. The reconciler has read all inputs and returned complete, and
/// each failed call is an apply of shared fields, or a cluster-scoped parent's apply of a namespaced child.
pub(in crate::reconcile) fn is_partial_failure(machine: &Machine<'_>) -> bool {
    let children = &machine.run.children;
    let is_cluster_parent = machine.parent.key.namespace() == CLUSTER_SCOPE;
    let is_local = |id: &ChildRef| children.is_shared(id) || (is_cluster_parent && id.key.namespace() != CLUSTER_SCOPE);
    machine.run.has_ignored_failure() && machine.run.calls.are_unfinished_within(is_local)
}

/// Keeps the candidates that may still be wanted, because not all children could be applied.
pub(super) fn keep_after_failure(machine: &mut Machine<'_>, candidates: &mut Candidates) {
    let children = &machine.run.children;
    let failed = machine.run.calls.unfinished_children();
    if failed.is_empty() && children.terminating().is_empty() {
        return;
    }
    let replaced = namespaces_with_replacements(machine, candidates);
    let failed_children = failed.iter().filter(|id| !children.is_shared(id));
    let mut near_failure: BTreeSet<String> = failed_children.map(|id| id.key.namespace().into()).collect();
    if !near_failure.is_empty() {
        // The fields of a cluster-scoped object may be applied for the sake of any namespace.
        near_failure.insert(CLUSTER_SCOPE.into());
    }
    let may_have_stopped = !failed.is_empty() && !machine.rules.policy.prunes_other_namespaces;
    // Two parents that swap shared objects each fail until the other has removed its fields.
    let may_be_swap = failed.iter().any(|id| children.is_shared(id));

    for candidate in candidates {
        let is_child = candidate.part == Part::Child;
        if is_child && replaced.as_ref().is_none_or(|namespaces| namespaces.contains(candidate.id.key.namespace())) {
            candidate.keep(machine, Keep::MayBeReplaced);
        } else if near_failure.contains(namespace_of(machine, &candidate.id)) {
            candidate.keep(machine, Keep::NearFailure);
        } else if may_have_stopped && (is_child || !may_be_swap) {
            candidate.keep(machine, Keep::NotReached);
        }
    }
}

/// The namespaces whose unwanted children a failed apply may have been meant to replace, or `None` for all of them.
fn namespaces_with_replacements(machine: &Machine<'_>, candidates: &Candidates) -> Option<BTreeSet<String>> {
    let mut namespaces = machine.run.children.terminating().clone();
    namespaces.extend(machine.run.calls.unfinished_children().iter().map(|id| namespace_of(machine, id).into()));
    // A cluster-scoped object may refer to a child in any namespace.
    if namespaces.contains(CLUSTER_SCOPE) {
        return None;
    }
    namespaces.insert(machine.parent.key.namespace().into());
    // An unwanted workload or unwanted data may be moving to the namespace of the failure, with all that is beside it.
    for child in candidates.iter().filter(|candidate| candidate.part == Part::Child) {
        let resource = machine.caches.resource(&child.id);
        if is_workload(resource) || Retention::of_child(resource, child.stored.object()) == Retention::HoldsData {
            namespaces.insert(namespace_of(machine, &child.id).into());
        }
    }
    Some(namespaces)
}
