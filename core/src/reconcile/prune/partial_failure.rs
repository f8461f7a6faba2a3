//! What pruning keeps when a reconciler returns complete although an apply has failed.
//!
//! The reconciler may have left its loop at the failure, so an object that it has not applied may still be wanted. For
//! example, a cluster-scoped parent has a ConfigMap in each of the namespaces `a`, `b` and `c`. If the apply in `b`
//! fails, nothing shows whether `c` is no longer wanted or was not reached. The first row that applies decides:
//!
//! | The candidate | Is kept as |
//! |---|---|
//! | is a child that a failed apply may have been meant to [replace](MayBeReplaced) | `MayBeReplaced` |
//! | is cluster-scoped or in the same namespace, and the apply of a child has failed | `NearFailure` |
//! | is any, with `prune_other_namespaces`, or if terminating namespaces are the only failure | not kept |
//! | has only shared fields, and an apply of shared fields has failed | not kept |
//! | is any other | `NotReached` |

use super::candidate::{Candidates, Keep, Part, PruneCandidate};
use super::retention::namespace_of;
use crate::operator::children::{Retention, is_workload};
use crate::reconcile::caches::ChildRef;
use crate::reconcile::machine::Machine;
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
    let children = machine.run.children();
    let is_cluster_parent = machine.parent.key.namespace() == CLUSTER_SCOPE;
    let is_local = |id: &ChildRef| children.is_shared(id) || (is_cluster_parent && id.key.namespace() != CLUSTER_SCOPE);
    machine.run.has_ignored_failure() && machine.run.calls().are_unfinished_within(is_local)
}

/// Keeps the candidates that may still be wanted, because not all children could be applied.
pub(super) fn keep_after_failure(machine: &mut Machine<'_>, candidates: &mut Candidates) {
    if machine.run.calls().unfinished_children().is_empty() && machine.run.children().terminating().is_empty() {
        return;
    }
    let failures = Failures::of(machine, candidates);
    for candidate in candidates {
        if let Some(why) = failures.reason_to_keep(machine, candidate) {
            candidate.keep(machine, why);
        }
    }
}

/// Where the applies of one reconcile have failed.
struct Failures {
    may_be_replaced: MayBeReplaced,
    /// The namespaces in which the apply of a child has failed. Shared fields do not count.
    namespaces: BTreeSet<String>,
    has_failed_shared_apply: bool,
    /// The reconciler may have returned at a failure.
    may_have_stopped: bool,
}

impl Failures {
    fn of(machine: &Machine<'_>, candidates: &Candidates) -> Self {
        let children = machine.run.children();
        let failed = machine.run.calls().unfinished_children();
        let failed_children = failed.iter().filter(|id| !children.is_shared(id));
        let mut namespaces: BTreeSet<String> = failed_children.map(|id| id.key.namespace().into()).collect();
        if !namespaces.is_empty() {
            // The fields of a cluster-scoped object may be applied for the sake of any namespace.
            namespaces.insert(CLUSTER_SCOPE.into());
        }
        Failures {
            may_be_replaced: MayBeReplaced::of(machine, candidates),
            namespaces,
            has_failed_shared_apply: failed.iter().any(|id| children.is_shared(id)),
            may_have_stopped: !failed.is_empty() && !machine.rules.policy.prunes_other_namespaces,
        }
    }

    fn reason_to_keep(&self, machine: &Machine<'_>, candidate: &PruneCandidate) -> Option<Keep> {
        if candidate.part == Part::Child && self.may_be_replaced.contains(&candidate.id) {
            return Some(Keep::MayBeReplaced);
        }
        if self.namespaces.contains(namespace_of(machine, &candidate.id)) {
            return Some(Keep::NearFailure);
        }
        // Two parents that swap shared objects each fail until the other has removed its fields.
        let may_be_swap = candidate.part == Part::SharedFields && self.has_failed_shared_apply;
        (self.may_have_stopped && !may_be_swap).then_some(Keep::NotReached)
    }
}

/// The unwanted children whose replacement may be among the failed applies.
enum MayBeReplaced {
    /// The apply of a cluster-scoped object has failed, which may refer to a child in any namespace.
    Everywhere,
    /// The namespaces of the failed applies, the parent's own scope, and each namespace with an unwanted workload or
    /// unwanted data, which may be moving to another namespace.
    In(BTreeSet<String>),
}

impl MayBeReplaced {
    fn of(machine: &Machine<'_>, candidates: &Candidates) -> Self {
        let mut namespaces = machine.run.children().terminating().clone();
        namespaces.extend(machine.run.calls().unfinished_children().iter().map(|id| namespace_of(machine, id).into()));
        if namespaces.contains(CLUSTER_SCOPE) {
            return MayBeReplaced::Everywhere;
        }
        namespaces.insert(machine.parent.key.namespace().into());
        for child in candidates.iter().filter(|candidate| candidate.part == Part::Child) {
            let resource = machine.caches.resource(&child.id);
            if is_workload(resource) || Retention::of_child(resource, child.stored.object()) == Retention::HoldsData {
                namespaces.insert(child.id.key.namespace().into());
            }
        }
        MayBeReplaced::In(namespaces)
    }

    fn contains(&self, child: &ChildRef) -> bool {
        match self {
            MayBeReplaced::Everywhere => true,
            MayBeReplaced::In(namespaces) => namespaces.contains(child.key.namespace()),
        }
    }
}
