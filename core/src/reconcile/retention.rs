//! Keeps the unwanted children that hold data, or that Pods may still use.

use super::caches::{ChildCache, ChildRef, ChildState};
use super::failure::Failure;
use super::io::Notice;
use super::machine::Machine;
use crate::operator::children::{Leftover, Retention, Stored, is_workload, requires};
use crate::operator::view::PodView;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// An unwanted object and the latest decision about it.
pub(super) struct PruneCandidate {
    pub(super) id: ChildRef,
    pub(super) uid: String,
    pub(super) stored: Stored,
    pub(super) decision: Leftover,
    /// Only its shared fields are unwanted.
    pub(super) is_shared: bool,
}

impl PruneCandidate {
    pub(super) fn unread(id: ChildRef, uid: String) -> Self {
        PruneCandidate { id, uid, stored: Stored::Missing, decision: Leftover::Read, is_shared: false }
    }

    pub(super) fn is_deletion(&self) -> bool {
        matches!(self.decision, Leftover::Delete(_))
    }
}

/// Takes out the candidates that have to stay, and records one that needs a person.
///
/// `volume_owners` are the uids of the custom resources that own a claim, or a StatefulSet with claims.
pub(super) fn retain(
    machine: &mut Machine<'_>,
    candidates: &mut VecDeque<PruneCandidate>,
    volume_owners: &BTreeSet<String>,
) -> Result<(), Failure> {
    let Machine { caches, rules, .. } = *machine;
    if candidates.is_empty() || !rules.form.is_reconciler() || machine.parent.is_terminating {
        return Ok(());
    }
    let holds_data = |candidate: &PruneCandidate| {
        let resource = caches.resource(&candidate.id);
        let owns_volumes = volume_owners.contains(&candidate.uid);
        (owns_volumes || Retention::of_child(resource, candidate.stored.object()) == Retention::HoldsData)
            && !rules.policy.may_prune(resource)
    };
    // Data that stays may need the configuration, such as its password.
    // A plan deletes nothing, so it would wait for ever for a workload that it prunes.
    let users = candidates.iter().filter(|candidate| {
        let has_pods = is_workload(caches.resource(&candidate.id)) && !machine.run.is_plan();
        let is_going = matches!(candidate.decision, Leftover::Delete(_) | Leftover::AwaitDeletion);
        is_going && (holds_data(candidate) || has_pods)
    });
    let users: Vec<ChildRef> = users.map(|user| user.id.clone()).collect();
    let workloads = workloads(machine);
    let has_inputs = candidates.iter().any(|it| Retention::of(caches.resource(&it.id)) == Retention::WhileInUse);
    let kept = if has_inputs { kept_workloads(machine)? } else { Vec::new() };
    for candidate in core::mem::take(candidates) {
        let resource = caches.resource(&candidate.id);
        let has_users = users.iter().any(|user| may_use(machine, user, &candidate.id));
        let workloads = Vec::from_iter(workloads.iter().filter(|it| may_use(machine, &it.id, &candidate.id)).cloned());
        let why = match Retention::of(resource) {
            _ if !candidate.is_deletion() => None,
            _ if holds_data(&candidate) => Some("it may hold data; delete it if it is no longer needed".into()),
            Retention::WhileInUse if has_users || !are_ready(machine, &workloads)? => continue,
            Retention::WhileInUse => {
                requirement(machine, &workloads, &candidate.id).or_else(|| requirement(machine, &kept, &candidate.id))
            }
            Retention::HoldsData | Retention::None => None,
        };
        let Some(why) = why else {
            candidates.push_back(candidate);
            continue;
        };
        let name = candidate.id.key.name();
        let message = format!("{} {name} is no longer applied, and was kept because {why}", resource.kind);
        if !machine.lifecycle().is_deselected() {
            machine.notify(Notice::PlanIncomplete(message.clone()));
        } else if machine.memory.admit_warning(machine.clocks.now, "LeftoverChild", &message) {
            machine.notify(Notice::Mistake(format!("{} is not a member: {message}", machine.parent.key)));
        }
        machine.run.children_mut().add_leftover(message);
    }
    Ok(())
}

/// True if `input` is within the reach of `user`. That of a cluster-scoped child other than a Namespace is unknown.
pub(super) fn may_use(machine: &Machine<'_>, user: &ChildRef, input: &ChildRef) -> bool {
    let reach = namespace_of(machine, user);
    reach.is_empty() || reach == input.key.namespace()
}

/// A Namespace counts as a part of itself.
pub(super) fn namespace_of<'a>(machine: &Machine<'_>, id: &'a ChildRef) -> &'a str {
    let resource = machine.caches.resource(id);
    if resource.group.is_empty() && resource.plural == "namespaces" { id.key.name() } else { id.key.namespace() }
}

/// The applied and skipped children that run Pods.
pub(super) fn workloads(machine: &Machine<'_>) -> Vec<Arc<ChildState>> {
    let children = machine.run.children();
    let skipped = children.skipped().iter().filter_map(|id| children.skipped_state(machine.caches, id)).map(Arc::new);
    let all = children.applied().iter().cloned().chain(skipped);
    all.filter(|child| is_workload(machine.caches.resource(&child.id))).collect()
}

/// The workloads with `keep` that are not applied, except the Pods that have ended. Pruning does not wait for their
/// readiness, because nothing updates them.
fn kept_workloads(machine: &Machine<'_>) -> Result<Vec<Arc<ChildState>>, Failure> {
    let Machine { caches, parent, .. } = *machine;
    let select = |kind: &dyn ChildCache| match is_workload(kind.resource()) {
        true => kind.children(&parent.reference.uid, &parent.manager),
        false => Ok(Vec::new()),
    };
    let mut kept = Vec::new();
    for child in machine.run.not_applied(caches, select)? {
        let object = child.object()?;
        let has_ended = caches.resource(&child.id).kind == "Pod" && PodView(&object).has_ended();
        if parent.keeps(&object) && !has_ended {
            kept.push(Arc::new(child));
        }
    }
    Ok(kept)
}

fn are_ready(machine: &Machine<'_>, workloads: &[Arc<ChildState>]) -> Result<bool, Failure> {
    workloads.iter().try_fold(true, |all, child| Ok(all && machine.caches.readiness(child)?.is_ready()))
}

/// Names a workload whose Pods cannot start without this ConfigMap, Secret or ServiceAccount.
fn requirement(machine: &Machine<'_>, workloads: &[Arc<ChildState>], id: &ChildRef) -> Option<String> {
    let resource = |id| machine.caches.resource(id);
    // A Job that is ready has ended, and one that is only kept is assumed to have.
    let mut running =
        workloads.iter().filter(|child| resource(&child.id).kind != "Job" && may_use(machine, &child.id, id));
    let user =
        running.find(|child| child.object().is_ok_and(|object| requires(&object, resource(id), id.key.name())))?;
    Some(format!("{} {} requires it", resource(&user.id).kind, user.id.key.name()))
}
