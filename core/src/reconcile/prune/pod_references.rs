//! [`KeepPodReferences`]: keeps the configuration that a Pod needs to start again, although no template names it.
//!
//! Pods are listed because a ReplicaSet does not update its own, and because admission adds references, such as the
//! `imagePullSecrets` of a ServiceAccount. A workload is *held back* if it may still start Pods from an earlier
//! template, as a StatefulSet with a partition does. Only its Pods show what that template names.
//!
//! | The workload | Its Pods | The configuration is kept as |
//! |---|---|---|
//! | is not held back | one that is neither ended nor being deleted requires it | `UsedByPod` |
//! | is held back | any one mentions it, even as optional | `UsedByPod` |
//! | is held back | do not show each earlier template, or may not be listed | `PodsUnknown` |
//!
//! `UsedByPod` is an ordinary stage of an update, so it does not make the parent unready. The Pod's replacement changes
//! the status of its workload, which runs the parent again.

use super::candidate::{Candidates, Decision, Keep, PruneCandidate};
use super::retention::{may_use, wanted_workloads};
use crate::operator::children::{is_built_in_group, mentions, requires};
use crate::operator::json::hash;
use crate::operator::pods::Workload;
use crate::operator::view::{PodView, metadata};
use crate::reconcile::machine::Outcome;
use crate::reconcile::reads::Reads;
use crate::reconcile::{ChildRef, ChildState, Failure, Machine, Request};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// The last step of deciding.
#[derive(Default)]
pub(super) struct KeepPodReferences {
    lists: Reads<PodList>,
    /// A hash of the workloads' versions. While it stays the same, a Pod that has needed a candidate still does.
    versions: u64,
}

/// The Pods of one workload.
struct PodList {
    workload: Arc<ChildState>,
    selector: String,
}

impl KeepPodReferences {
    /// Chooses the workloads to list, and keeps what an earlier reconcile has found in use.
    pub(super) fn start(machine: &mut Machine<'_>, candidates: &mut Candidates) -> Result<Self, Failure> {
        if !candidates.iter().any(|candidate| is_at_risk(machine, candidate)) {
            return Ok(KeepPodReferences::default());
        }
        let mut lists = Vec::new();
        let mut versions: u64 = 0;
        for child in wanted_workloads(machine) {
            let resource = machine.caches.resource(&child.id);
            let is_affected = candidates.iter().any(|candidate| is_at_risk_for(machine, &child.id, candidate));
            if !is_built_in_group(&resource.group) || child.is_planned || !is_affected {
                continue;
            }
            let object = child.object()?;
            let workload = Workload { kind: &resource.kind, object: &object };
            // A sum, because a workload that was applied twice would cancel itself out of an XOR.
            versions = versions.wrapping_add(hash(&metadata(&object).resource_version().into()));
            // A plan replaces no Pod, so the current Pods count only if the workload is held back.
            if !machine.run.is_plan() || workload.may_use_earlier_template() {
                lists.extend(workload.selector().map(|selector| PodList { workload: Arc::clone(&child), selector }));
            }
        }

        for candidate in candidates {
            // While no workload has changed, the earlier finding holds. A candidate that is kept retains its reason.
            let is_kept = matches!(candidate.decision, Decision::Keep(_));
            if !is_kept && machine.memory.child(&candidate.id).needed_at == Some(versions) {
                candidate.keep(machine, Keep::UsedByPod);
            }
        }
        Ok(KeepPodReferences { lists: Reads::last_to_first(lists), versions })
    }

    /// Lists the Pods of one workload after the other, for as long as any configuration is still to be deleted.
    pub(super) fn advance(&mut self, machine: &mut Machine<'_>, candidates: &mut Candidates) -> Outcome<()> {
        let request = |list: &PodList| Request::pods_of(&list.workload.id.key, list.selector.clone(), false);
        while candidates.iter().any(|candidate| is_at_risk(machine, candidate)) {
            let Some((list, pods)) = ready!(self.lists.next(machine, request, Machine::items_if_permitted))? else {
                break;
            };
            self.keep_references(machine, &list.workload, pods.as_deref(), candidates)?;
        }
        Poll::Ready(Ok(()))
    }

    /// Decides from the Pods of `child`. `pods` is `None` without the permission to list them.
    fn keep_references(
        &self,
        machine: &mut Machine<'_>,
        child: &ChildState,
        pods: Option<&[Value]>,
        candidates: &mut Candidates,
    ) -> Result<(), Failure> {
        let caches = machine.caches;
        let object = child.object()?;
        let workload = Workload { kind: &caches.resource(&child.id).kind, object: &object };
        let is_held_back = workload.may_use_earlier_template();
        let may_list_pods = pods.is_some();
        let pods = pods.unwrap_or_default();

        for candidate in candidates {
            if !is_at_risk_for(machine, &child.id, candidate) {
                continue;
            }
            let resource = caches.resource(&candidate.id);
            let name = candidate.id.key.name();
            let is_needed = match is_held_back {
                true => pods.iter().any(|pod| mentions(pod, resource, name)),
                false => pods.iter().any(|pod| may_restart(PodView(pod)) && requires(pod, resource, name)),
            };
            if is_needed {
                machine.memory.child(&candidate.id).needed_at = Some(self.versions);
                candidate.keep(machine, Keep::UsedByPod);
            } else if is_held_back && !workload.shows_earlier_templates(pods) {
                candidate.keep(machine, Keep::PodsUnknown { workload: child.id.clone(), may_list_pods });
            }
        }
        Ok(())
    }
}

/// True if `candidate` is configuration that is about to be deleted.
fn is_at_risk(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && candidate.is_configuration(machine)
}

/// The same, and the Pods of `workload` could refer to it.
fn is_at_risk_for(machine: &Machine<'_>, workload: &ChildRef, candidate: &PruneCandidate) -> bool {
    is_at_risk(machine, candidate) && may_use(machine, workload, &candidate.id)
}

fn may_restart(pod: PodView<'_>) -> bool {
    !pod.is_terminating() && !pod.has_ended()
}
