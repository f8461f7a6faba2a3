//! [`KeepPodInputs`]: keeps what a running Pod needs in order to start again, although no template names it any more.
//!
//! That is an ordinary stage of an update, so it does not make the parent unready. The Pod's replacement changes the status of
//! its workload, which runs the parent again.

use super::caches::{ChildRef, ChildState};
use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Outcome};
use super::retention::{PruneCandidate, may_use, workloads};
use crate::controller::ending::WAITING_INTERVAL;
use crate::operator::Readiness;
use crate::operator::children::{Retention, is_built_in_group, mentions, requires};
use crate::operator::json::hash;
use crate::operator::pods::Workload;
use crate::operator::view::{PodView, metadata};
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// A part of pruning. It lists Pods, because a ReplicaSet does not update its own, and because admission adds references such
/// as the `imagePullSecrets` of a ServiceAccount. A Pod also shows the template that it was made from.
#[derive(Default)]
pub(super) struct KeepPodInputs {
    /// Each workload, with the selector of its Pods.
    unlisted: Vec<(Arc<ChildState>, String)>,
    listing: Option<Arc<ChildState>>,
    /// A hash of the workloads' versions.
    versions: u64,
}

impl KeepPodInputs {
    /// Takes out the candidates that a Pod has needed while the workloads were as they are now.
    pub(super) fn start(machine: &mut Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) -> Result<Self, Failure> {
        let mut this = KeepPodInputs::default();
        let is_guarded = machine.rules.form.is_reconciler() && !machine.parent.is_terminating;
        if !is_guarded || !candidates.iter().any(|candidate| is_input(machine, candidate)) {
            return Ok(this);
        }
        for child in workloads(machine) {
            let resource = machine.caches.resource(&child.id);
            let has_inputs = candidates.iter().any(|candidate| is_input_of(machine, &child.id, candidate));
            if !is_built_in_group(&resource.group) || child.is_planned || !has_inputs {
                continue;
            }
            let object = child.object()?;
            let workload = Workload { kind: &resource.kind, object: &object };
            // A sum, because a workload that was applied twice would cancel itself out of an XOR.
            this.versions = this.versions.wrapping_add(hash(&metadata(&object).resource_version().into()));
            if !machine.run.is_plan() || workload.may_use_earlier_template() {
                this.unlisted.extend(workload.selector().map(|labels| (Arc::clone(&child), labels)));
            }
        }
        candidates.retain(|candidate| machine.memory.child(&candidate.id).needed_at != Some(this.versions));
        Ok(this)
    }

    /// Takes out the candidates that a Pod or its replacement needs.
    pub(super) fn advance(
        &mut self,
        machine: &mut Machine<'_>,
        candidates: &mut VecDeque<PruneCandidate>,
    ) -> Outcome<()> {
        loop {
            if let Some(child) = &self.listing {
                let list = ready!(machine.items_if_permitted())?;
                self.listed(machine, child, list.as_deref(), candidates)?;
            }
            let next = self.unlisted.pop().filter(|_| candidates.iter().any(|candidate| is_input(machine, candidate)));
            let Some((child, labels)) = next else { return Poll::Ready(Ok(())) };
            self.listing = machine.send(Request::pods_of(&child.id.key, labels, false), Some(child));
        }
    }

    /// Decides from the Pods of `child`. `list` is `None` without the permission.
    fn listed(
        &self,
        machine: &mut Machine<'_>,
        child: &ChildState,
        list: Option<&[Value]>,
        candidates: &mut VecDeque<PruneCandidate>,
    ) -> Result<(), Failure> {
        let caches = machine.caches;
        let object = child.object()?;
        let workload = Workload { kind: &caches.resource(&child.id).kind, object: &object };
        let pods = list.unwrap_or_default();
        let is_held_back = workload.may_use_earlier_template();
        for candidate in mem::take(candidates) {
            let resource = caches.resource(&candidate.id);
            let name = candidate.id.key.name();
            let needs = |pod| match is_held_back {
                true => mentions(pod, resource, name),
                false => may_restart(PodView(pod)) && requires(pod, resource, name),
            };
            if !is_input_of(machine, &child.id, &candidate) {
                candidates.push_back(candidate);
            } else if pods.iter().any(needs) {
                machine.memory.child(&candidate.id).needed_at = Some(self.versions);
            } else if is_held_back && !workload.shows_earlier_templates(pods) {
                let obstacle =
                    if list.is_some() { "no Pod shows that now" } else { "checking that needs `list` on Pods" };
                let message = format!(
                    "{} {name} is no longer applied, and was kept because an earlier template of {} {} may name it; {obstacle}",
                    resource.kind,
                    workload.kind,
                    child.id.key.name(),
                );
                machine.run.warn_later(Readiness::failed("LeftoverChild", message));
                machine.run_after(WAITING_INTERVAL);
            } else {
                candidates.push_back(candidate);
            }
        }
        Ok(())
    }
}

fn is_input_of(machine: &Machine<'_>, workload: &ChildRef, candidate: &PruneCandidate) -> bool {
    is_input(machine, candidate) && may_use(machine, workload, &candidate.id)
}

fn is_input(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && Retention::of(machine.caches.resource(&candidate.id)) == Retention::WhileInUse
}

fn may_restart(pod: PodView<'_>) -> bool {
    !pod.is_terminating() && !pod.has_ended()
}
