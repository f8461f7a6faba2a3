//! Keeps the unwanted children that hold data, and the configuration that workloads may still use.
//!
//! For example, a release moves a Deployment from the ConfigMap `old` to `new`. `old` stays until the Deployment is
//! ready. If its template then still requires `old`, the reconciler has forgotten that child, and `Ready` says so.

use super::candidate::{Candidates, Keep, PruneAction, PruneCandidate};
use crate::operator::children::{Retention, is_built_in_group, is_workload, requires};
use crate::operator::view::{PodView, WorkloadView};
use crate::reconcile::{ChildRef, ChildState, Failure, Machine};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Keeps the configuration that only idle workloads with the option `keep` require, such as a backup's Secret.
///
/// That can last for ever and is no mistake, so it is not reported. Call it before asking the rollout for a slot, which
/// the parent would otherwise need in every release.
pub(super) fn keep_inputs_of_idle_workloads(
    machine: &mut Machine<'_>,
    candidates: &mut Candidates,
) -> Result<(), Failure> {
    if !candidates.iter().any(|candidate| is_replaceable_configuration(machine, candidate)) {
        return Ok(());
    }
    let mut active = wanted_workloads(machine);
    let mut idle = Vec::new();
    for workload in kept_workloads(machine)? {
        if is_idle(machine, &workload)? { idle.push(workload) } else { active.push(workload) }
    }

    for candidate in candidates {
        let id = &candidate.id;
        let is_user = |it: &Arc<ChildState>| may_use(machine, &it.id, id) && template_requires(machine, it, id);
        if is_replaceable_configuration(machine, candidate) && idle.iter().any(is_user) && !active.iter().any(is_user) {
            candidate.keep(machine, Keep::UserRemains);
        }
    }
    Ok(())
}

/// True for configuration that is about to be deleted, and does not count as data.
fn is_replaceable_configuration(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && candidate.is_configuration(machine) && !holds_data(machine, candidate, &BTreeSet::new())
}

/// True for a workload that is scaled to zero, and for a custom resource, which may be no more than a record.
fn is_idle(machine: &Machine<'_>, workload: &ChildState) -> Result<bool, Failure> {
    let is_custom = !is_built_in_group(&machine.caches.resource(&workload.id).group);
    let object = workload.object()?;
    Ok(is_custom || WorkloadView(&object).is_scaled_to_zero())
}

/// Keeps those deletions that could lose data or break a workload.
///
/// `volume_owners` are the uids of the custom resources that own a claim, or a StatefulSet with claims.
pub(super) fn keep_data_and_configuration(
    machine: &mut Machine<'_>,
    candidates: &mut Candidates,
    volume_owners: &BTreeSet<String>,
) -> Result<(), Failure> {
    if candidates.is_empty() {
        return Ok(());
    }
    let users = Users::of(machine, candidates, volume_owners)?;
    for candidate in candidates.iter_mut().filter(|candidate| candidate.is_deletion()) {
        if holds_data(machine, candidate, volume_owners) {
            candidate.keep(machine, Keep::HoldsData);
        } else if candidate.is_configuration(machine) {
            let Some(why) = users.reason_to_keep(machine, &candidate.id)? else { continue };
            candidate.keep(machine, why);
        }
    }
    Ok(())
}

/// True if deleting `candidate` may delete data, and `may_prune` does not allow that.
fn holds_data(machine: &Machine<'_>, candidate: &PruneCandidate, volume_owners: &BTreeSet<String>) -> bool {
    let resource = machine.caches.resource(&candidate.id);
    let is_data = Retention::of_child(resource, candidate.stored.object()) == Retention::HoldsData;
    (is_data || volume_owners.contains(&candidate.uid)) && !machine.rules.policy.may_prune(resource)
}

/// The children that may use a ConfigMap, a Secret or a ServiceAccount.
struct Users {
    /// The unwanted workloads that still exist, and the unwanted data that stays, which may need its password.
    unwanted: Vec<ChildRef>,
    wanted: Vec<Arc<ChildState>>,
    /// The workloads with the option `keep` that are not applied. Nothing updates them, so their readiness is ignored.
    kept: Vec<Arc<ChildState>>,
}

impl Users {
    fn of(machine: &Machine<'_>, candidates: &Candidates, volume_owners: &BTreeSet<String>) -> Result<Self, Failure> {
        let mut unwanted = Vec::new();
        for candidate in candidates {
            let is_going = matches!(candidate.decision, PruneAction::Delete(_) | PruneAction::AwaitDeletion);
            // A plan deletes nothing, so it would wait for ever for a workload that it prunes.
            let has_pods = is_workload(machine.caches.resource(&candidate.id)) && !machine.run.is_plan();
            if is_going && (holds_data(machine, candidate, volume_owners) || has_pods) {
                unwanted.push(candidate.id.clone());
            }
        }
        let wanted = wanted_workloads(machine);
        let has_configuration = candidates.iter().any(|it| !it.is_kept_after_failure() && it.is_configuration(machine));
        let kept = if has_configuration { kept_workloads(machine)? } else { Vec::new() };
        Ok(Users { unwanted, wanted, kept })
    }

    fn reason_to_keep(&self, machine: &Machine<'_>, configuration: &ChildRef) -> Result<Option<Keep>, Failure> {
        let is_near = |user: &ChildRef| may_use(machine, user, configuration);
        if self.unwanted.iter().any(is_near) {
            return Ok(Some(Keep::UserRemains));
        }
        for workload in self.wanted.iter().filter(|workload| is_near(&workload.id)) {
            if !machine.caches.readiness(workload)?.is_ready() {
                return Ok(Some(Keep::WorkloadUnready));
            }
        }
        let mut workloads = self.wanted.iter().chain(&self.kept).filter(|workload| is_near(&workload.id));
        let user = workloads.find(|workload| template_requires(machine, workload, configuration));
        Ok(user.map(|workload| Keep::RequiredBy(workload.id.clone())))
    }
}

/// True if `workload` may start further Pods, and those cannot start without `configuration`.
fn template_requires(machine: &Machine<'_>, workload: &ChildState, configuration: &ChildRef) -> bool {
    // A Job that is ready has ended, and one that is only kept is assumed to have.
    if machine.caches.resource(&workload.id).kind == "Job" {
        return false;
    }
    let resource = machine.caches.resource(configuration);
    workload.object().is_ok_and(|object| requires(&object, resource, configuration.key.name()))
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

/// The applied and skipped children that run Pods.
pub(super) fn wanted_workloads(machine: &Machine<'_>) -> Vec<Arc<ChildState>> {
    let children = &machine.run.children;
    let skipped = children.skipped().iter().filter_map(|id| children.skipped_state(machine.caches, id)).map(Arc::new);
    let all = children.applied().iter().cloned().chain(skipped);
    all.filter(|child| is_workload(machine.caches.resource(&child.id))).collect()
}

/// The workloads with the option `keep` that are not applied, except the Pods that have ended.
fn kept_workloads(machine: &Machine<'_>) -> Result<Vec<Arc<ChildState>>, Failure> {
    let mut kept = Vec::new();
    for child in machine.children_not_applied(is_workload)? {
        let object = child.object()?;
        let has_ended = machine.caches.resource(&child.id).kind == "Pod" && PodView(&object).has_ended();
        if machine.parent.keeps(&object) && !has_ended {
            kept.push(Arc::new(child));
        }
    }
    Ok(kept)
}
