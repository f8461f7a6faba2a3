//! [`KeepPodReferences`]: keeps the configuration that a Pod needs to start again, although no template names it.
//!
//! Pods are listed because a ReplicaSet does not update its own, and because admission adds references, such as the
//! `imagePullSecrets` of a ServiceAccount.
//!
//! `UsedByPod` is an ordinary stage of an update, so it does not make the parent unready. The Pod's replacement changes
//! the status of its workload, which runs the parent again.

use super::candidate::{Candidates, Keep, PruneAction, PruneCandidate};
use super::classify::may_use;
use super::workloads::StayingWorkload;
use crate::children::{is_built_in_group, mentions, requires};
use crate::json::hash;
use crate::pods::Workload;
use crate::reconcile::machine::StepResult;
use crate::reconcile::reads::Reads;
use crate::reconcile::{ChildRef, Machine, Request};
use crate::view::{PodView, metadata};
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::object::Resource;
use serde_json::Value;

/// The last step of deciding.
#[derive(Default)]
pub(super) struct KeepPodReferences {
    lists: Reads<PodList>,
    /// A hash of the workloads' resource versions. It is remembered with each candidate that a Pod needs, so that later
    /// reconciles keep that candidate without a list, until a workload changes.
    versions: u64,
}

/// The Pods of one workload.
struct PodList {
    workload: StayingWorkload,
    selector: String,
}

impl KeepPodReferences {
    /// Chooses the workloads to list, and keeps what an earlier reconcile has found in use.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        candidates: &mut Candidates,
        workloads: Vec<StayingWorkload>,
    ) -> Self {
        if !candidates.iter().any(|candidate| is_at_risk(machine, candidate)) {
            return KeepPodReferences::default();
        }
        let this = KeepPodReferences::choose_lists(machine, candidates, workloads);
        this.keep_remembered(machine, candidates);
        this
    }

    fn choose_lists(machine: &Machine<'_>, candidates: &Candidates, workloads: Vec<StayingWorkload>) -> Self {
        let mut lists = Vec::new();
        let mut versions: u64 = 0;
        for child in workloads.into_iter().filter(|child| is_possible_user(machine, candidates, child)) {
            let workload = Workload { kind: &machine.caches.resource(&child.id).kind, object: &child.object };
            // A sum, because a workload that was applied twice would cancel itself out of an XOR.
            versions = versions.wrapping_add(hash(&metadata(&child.object).resource_version().into()));
            // A plan replaces no Pod, so the current Pods count only if a real run would leave them too.
            if !machine.run.is_plan() || workload.may_use_earlier_template() {
                lists.extend(workload.selector().map(|selector| PodList { workload: child, selector }));
            }
        }
        KeepPodReferences { lists: Reads::last_to_first(lists), versions }
    }

    /// Keeps each candidate that a Pod needed when the workloads had the same versions. Only configuration has
    /// such a record. A candidate that is kept already keeps its reason.
    fn keep_remembered(&self, machine: &mut Machine<'_>, candidates: &mut Candidates) {
        for candidate in candidates.iter_mut().filter(|candidate| !matches!(candidate.decision, PruneAction::Keep(_))) {
            if machine.memory.child(&candidate.id).used_by_pod_at == Some(self.versions) {
                candidate.keep(machine, Keep::UsedByPod);
            }
        }
    }

    /// Lists the Pods of one workload after the other, for as long as any configuration is still to be deleted.
    pub(super) fn advance(&mut self, machine: &mut Machine<'_>, candidates: &mut Candidates) -> StepResult<()> {
        let request = |list: &PodList| Request::pods_of(&list.workload.id.key, list.selector.clone(), false);
        while candidates.iter().any(|candidate| is_at_risk(machine, candidate)) {
            let Some((list, pods)) = ready!(self.lists.next(machine, request, Machine::items))? else {
                break;
            };
            self.keep_references(machine, &list.workload, &pods, candidates);
        }
        Poll::Ready(Ok(()))
    }

    /// Decides from the Pods of `child`.
    fn keep_references(
        &self,
        machine: &mut Machine<'_>,
        child: &StayingWorkload,
        pods: &[Value],
        candidates: &mut Candidates,
    ) {
        let caches = machine.caches;
        let workload = Workload { kind: &caches.resource(&child.id).kind, object: &child.object };

        for candidate in candidates {
            if !is_at_risk_for(machine, &child.id, candidate) {
                continue;
            }
            if is_needed(workload, pods, caches.resource(&candidate.id), candidate.id.key.name()) {
                machine.memory.child(&candidate.id).used_by_pod_at = Some(self.versions);
                candidate.keep(machine, Keep::UsedByPod);
            } else if workload.may_use_earlier_template() && !workload.shows_earlier_templates(pods) {
                candidate.keep(machine, Keep::PodsUnknown(child.id.clone()));
            }
        }
    }
}

/// True for a workload of a built-in kind whose Pods could refer to configuration that is about to be deleted.
fn is_possible_user(machine: &Machine<'_>, candidates: &Candidates, workload: &StayingWorkload) -> bool {
    is_built_in_group(&machine.caches.resource(&workload.id).group)
        && !workload.is_planned()
        && candidates.iter().any(|candidate| is_at_risk_for(machine, &workload.id, candidate))
}

/// True if one of the `pods` of `workload`, or its replacement, needs the object of this `resource` and `name`.
fn is_needed(workload: Workload<'_>, pods: &[Value], resource: &Resource, name: &str) -> bool {
    // A StatefulSet with a partition, for example, starts Pods from an earlier template, which only its Pods show.
    // So each Pod counts, and so does an optional reference.
    if workload.may_use_earlier_template() {
        return pods.iter().any(|pod| mentions(pod, resource, name));
    }
    let may_restart = |pod: PodView<'_>| !pod.is_terminating() && !pod.has_ended();
    pods.iter().any(|pod| may_restart(PodView(pod)) && requires(pod, resource, name))
}

/// True if `candidate` is configuration that is about to be deleted.
fn is_at_risk(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && candidate.is_configuration(machine)
}

/// The same, and the Pods of `workload` could refer to it.
fn is_at_risk_for(machine: &Machine<'_>, workload: &ChildRef, candidate: &PruneCandidate) -> bool {
    is_at_risk(machine, candidate) && may_use(machine, workload, &candidate.id)
}
