//! What may still be pruned or withdrawn when a reconciler returns complete after a failed apply.
//!
//! The reconciler may have left its loop at the failure, so a child that it has not stated may still be wanted.
//!
//! | What is not stated | Is removed |
//! |---|---|
//! | A child | With `prune_other_namespaces`, unless a failed apply may have been meant to replace it |
//! | Shared fields | With that option or after a failed shared apply, except in a namespace where a child's apply has failed |

use super::caches::ChildRef;
use super::machine::Machine;
use super::retention::{PruneCandidate, namespace_of};
use crate::operator::children::{Retention, is_workload};
use alloc::collections::{BTreeSet, VecDeque};

/// Follows the error in `Ready`.
pub(super) const UNREACHED: &str = "other namespaces were not pruned; if the reconciler goes on after each error, \
    Reconciler::prune_other_namespaces allows that";

/// True if the reconciler has read all inputs and returned complete, and nothing has failed but applies of shared fields,
/// or those of a cluster-scoped parent in known namespaces.
pub(super) fn is_failure_confined(machine: &Machine<'_>) -> bool {
    let children = machine.run.children();
    let is_located = |id: &ChildRef| machine.parent.key.namespace().is_empty() && !id.key.namespace().is_empty();
    let is_confined = machine.run.calls().are_unfinished_within(|id| is_located(id) || children.is_shared(id));
    machine.run.has_ignored_failure() && is_confined
}

/// Takes out the candidates that may still be wanted, because not all children could be applied.
pub(super) fn spare_after_failure(machine: &mut Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) {
    spare_replaced(machine, candidates);
    let children = machine.run.children();
    if machine.run.calls().unfinished_children().is_empty() {
        return;
    }
    let is_shared = |id: &ChildRef| children.is_shared(id);
    let failed = machine.run.calls().unfinished_children().iter().filter(|id| !is_shared(id));
    let mut skipped: BTreeSet<&str> = failed.map(|id| id.key.namespace()).collect();
    if !skipped.is_empty() {
        // The fields of a cluster-scoped object may be stated for any namespace.
        skipped.insert("");
    }
    candidates.retain(|candidate| !skipped.contains(namespace_of(machine, &candidate.id)));
    if !machine.rules.policy.prunes_other_namespaces {
        // Two parents that swap shared objects each wait for the other's withdrawal.
        let may_withdraw = machine.run.calls().unfinished_children().iter().any(is_shared);
        let count = candidates.len();
        candidates.retain(|candidate| candidate.is_shared && may_withdraw);
        if candidates.len() < count {
            machine.run.children_mut().leave_unreached();
        }
    }
}

/// Takes out the children that a failed apply may have been meant to replace: those in its namespace or the parent's scope, and
/// everything beside an unwanted workload or data, which may be moving between namespaces.
fn spare_replaced(machine: &Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) {
    let children = machine.run.children();
    let mut spared = children.terminating().clone();
    spared.extend(machine.run.calls().unfinished_children().iter().map(|id| namespace_of(machine, id).into()));
    if spared.is_empty() {
        return;
    }
    // A cluster-scoped object may refer to a child in any namespace.
    if spared.contains("") {
        return candidates.retain(|candidate| candidate.is_shared);
    }
    spared.insert(machine.parent.key.namespace().into());
    for PruneCandidate { id, stored, .. } in candidates.iter().filter(|candidate| !candidate.is_shared) {
        let resource = machine.caches.resource(id);
        if is_workload(resource) || Retention::of_child(resource, stored.object()) == Retention::HoldsData {
            spared.insert(id.key.namespace().into());
        }
    }
    candidates.retain(|candidate| candidate.is_shared || !spared.contains(candidate.id.key.namespace()));
}
