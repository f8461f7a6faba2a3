//! Confines the failed applies of a cluster-scoped parent to their namespaces, so that the others are still pruned.

use super::machine::Machine;
use super::retention::PruneCandidate;
use crate::controller::End;
use crate::operator::children::{Retention, is_workload};
use alloc::collections::VecDeque;
use alloc::string::String;

/// True if the reconciler has read all inputs and stated all children, and only applies in known namespaces have failed.
pub(super) fn is_failure_confined(machine: &Machine<'_>) -> bool {
    let run = &*machine.run;
    let located = run.children.unfinished.iter().filter(|id| !id.key.namespace().is_empty()).count();
    let is_complete = run.end.as_ref().is_some_and(End::is_complete) && !run.lacks_input && !run.awaits_rollout();
    let has_only_failed_applies = run.failed_call.is_some() && located > 0 && located == run.children.unfinished_calls;
    machine.parent.key.namespace().is_empty() && is_complete && has_only_failed_applies
}

/// Takes out the candidates that a missing child may have been meant to replace: those in its namespace or in none, and
/// everything beside an unwanted workload or data, which may be moving between namespaces.
pub(super) fn spare_replaced(machine: &Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) {
    let mut spared = machine.run.children.incomplete_namespaces();
    if spared.is_empty() {
        return;
    }
    spared.insert(String::new());
    for PruneCandidate { id, stored, .. } in candidates.iter().filter(|candidate| !candidate.is_shared) {
        let resource = machine.caches.resource(id);
        if is_workload(resource) || Retention::of_child(resource, stored.object()) == Retention::HoldsData {
            spared.insert(id.key.namespace().into());
        }
    }
    candidates.retain(|candidate| !spared.contains(candidate.id.key.namespace()));
}
