//! Confines failed applies to their namespaces, so that the others are still pruned, and shared fields are still withdrawn.

use super::caches::ChildRef;
use super::machine::Machine;
use super::retention::PruneCandidate;
use crate::controller::End;
use crate::operator::children::{Retention, is_workload};
use alloc::collections::VecDeque;

/// True if the reconciler has read all inputs and stated all children, and nothing has failed but applies of shared fields,
/// or those of a cluster-scoped parent in known namespaces.
pub(super) fn is_failure_confined(machine: &Machine<'_>) -> bool {
    let run = &*machine.run;
    let is_located = |id: &ChildRef| machine.parent.key.namespace().is_empty() && !id.key.namespace().is_empty();
    let confined =
        run.children.unfinished.iter().filter(|id| is_located(id) || run.children.shared.contains_key(*id)).count();
    let is_complete = run.end.as_ref().is_some_and(End::is_complete) && !run.lacks_input && !run.awaits_rollout();
    is_complete && run.failed_call.is_some() && confined > 0 && confined == run.children.unfinished_calls
}

/// Takes out the children that a failed apply may have been meant to replace: those in its namespace or the parent's scope, and
/// everything beside an unwanted workload or data, which may be moving between namespaces.
///
/// Withdrawals stay, because the failed apply of another parent may be waiting for one.
pub(super) fn spare_replaced(machine: &Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) {
    let children = &machine.run.children;
    let mut spared = children.terminating.clone();
    spared.extend(children.unfinished.iter().map(|id| namespace_of(machine, id).into()));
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

/// A Namespace counts as a part of itself.
fn namespace_of<'a>(machine: &Machine<'_>, id: &'a ChildRef) -> &'a str {
    let resource = machine.caches.resource(id);
    if resource.group.is_empty() && resource.plural == "namespaces" { id.key.name() } else { id.key.namespace() }
}
