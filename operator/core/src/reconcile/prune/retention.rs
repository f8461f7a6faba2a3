//! Keeps the unwanted children that hold data, and the configuration that workloads may still use.
//!
//! For example, a release moves a Deployment from the ConfigMap `old` to `new`. `old` stays until the Deployment is
//! ready. If its template then still requires `old`, the reconciler has forgotten that child, and `Ready` says so.

use super::candidate::{Candidates, Keep, PruneAction};
use super::classify::{holds_data, is_replaceable_configuration, may_use};
use super::workloads::{Dependence, StayingWorkload};
use crate::children::is_workload;
use crate::reconcile::{ChildRef, Failure, Machine};
use alloc::vec::Vec;

/// Keeps the configuration on which the `workloads` have only a [tolerated](Dependence::Tolerated) dependence, such as
/// a backup's Secret.
///
/// That can last for ever and is no mistake, so it is not reported. Call it before asking the rollout for a slot, which
/// the parent would otherwise need in every release.
pub(super) fn keep_tolerated_inputs(
    machine: &mut Machine<'_>,
    candidates: &mut Candidates,
    workloads: &[StayingWorkload],
) {
    for candidate in candidates {
        let strongest = || workloads.iter().map(|workload| workload.dependence_on(machine, &candidate.id)).max();
        if is_replaceable_configuration(machine, candidate) && strongest() == Some(Dependence::Tolerated) {
            candidate.keep(machine, Keep::UserRemains);
        }
    }
}

/// Keeps those deletions that could lose data or break a workload.
pub(super) fn keep_data_and_configuration(
    machine: &mut Machine<'_>,
    candidates: &mut Candidates,
    workloads: &[StayingWorkload],
) -> Result<(), Failure> {
    let users = Users { unwanted: unwanted_users(machine, candidates), staying: workloads };
    for candidate in candidates.iter_mut().filter(|candidate| candidate.is_deletion()) {
        if holds_data(machine, candidate) {
            candidate.keep(machine, Keep::HoldsData);
        } else if candidate.is_configuration(machine) {
            let Some(why) = users.reason_to_keep(machine, &candidate.id)? else { continue };
            candidate.keep(machine, why);
        }
    }
    Ok(())
}

/// The unwanted workloads that still exist, and the unwanted data that stays, which may need its password.
fn unwanted_users(machine: &Machine<'_>, candidates: &Candidates) -> Vec<ChildRef> {
    let mut unwanted = Vec::new();
    for candidate in candidates {
        let is_going = matches!(candidate.decision, PruneAction::Delete(_) | PruneAction::AwaitDeletion);
        // A plan deletes nothing, so it would wait for ever for a workload that it prunes.
        let has_pods = is_workload(machine.caches.resource(&candidate.id)) && !machine.run.is_plan();
        if is_going && (holds_data(machine, candidate) || has_pods) {
            unwanted.push(candidate.id.clone());
        }
    }
    unwanted
}

/// The children that may use a ConfigMap, a Secret or a ServiceAccount.
struct Users<'a> {
    unwanted: Vec<ChildRef>,
    staying: &'a [StayingWorkload],
}

impl Users<'_> {
    fn reason_to_keep(&self, machine: &Machine<'_>, configuration: &ChildRef) -> Result<Option<Keep>, Failure> {
        let is_near = |user: &ChildRef| may_use(machine, user, configuration);
        if self.unwanted.iter().any(is_near) {
            return Ok(Some(Keep::UserRemains));
        }
        let wanted = self.staying.iter().filter_map(|workload| workload.wanted.as_ref());
        for workload in wanted.filter(|workload| is_near(&workload.id)) {
            if !machine.caches.readiness(workload)?.is_ready() {
                return Ok(Some(Keep::WorkloadUnready));
            }
        }
        let user = self.staying.iter().find(|it| it.dependence_on(machine, configuration) == Dependence::Mistaken);
        Ok(user.map(|workload| Keep::RequiredBy(workload.id.clone())))
    }
}
