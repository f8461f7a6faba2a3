//! The questions about one object that several steps of pruning ask.

use super::candidate::PruneCandidate;
use crate::reconcile::children::is_same_resource;
use crate::reconcile::{ChildRef, Machine};
use informer_core::object::Key;

/// True if the reconciler wants this object, through any of the informers that hold its resource.
pub(super) fn is_wanted(machine: &Machine<'_>, kind: usize, key: &Key) -> bool {
    let resource = machine.caches.kind(kind).resource();
    let mut same = machine.caches.kinds().filter(|(_, other)| is_same_resource(other.resource(), resource));
    same.any(|(kind, _)| machine.run.children.is_wanted(&ChildRef { kind, key: key.clone() }))
}

/// True for configuration that is about to be deleted, and does not count as data.
pub(super) fn is_replaceable_configuration(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && candidate.is_configuration(machine) && !holds_data(machine, candidate)
}

/// True if deleting `candidate` may delete data, and `may_prune` does not allow that.
pub(super) fn holds_data(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    let resource = machine.caches.resource(&candidate.id);
    let policy = &machine.rules.policy;
    policy.holds_data(resource, candidate.stored.object()) && !policy.may_prune(resource)
}

/// True if `user` is in the namespace of `configuration`, or is cluster-scoped and so may run Pods anywhere.
pub(super) fn may_use(machine: &Machine<'_>, user: &ChildRef, configuration: &ChildRef) -> bool {
    let namespace = namespace_of(machine, user);
    namespace.is_empty() || namespace == configuration.key.namespace()
}

/// A Namespace counts as a part of itself. The result is empty for any other cluster-scoped object.
pub(super) fn namespace_of<'a>(machine: &Machine<'_>, id: &'a ChildRef) -> &'a str {
    let resource = machine.caches.resource(id);
    if resource.group.is_empty() && resource.plural == "namespaces" { id.key.name() } else { id.key.namespace() }
}
