//! [`KeepPodInputs`]: keeps what a running Pod needs in order to start again, although no template names it any more.
//!
//! That is an ordinary stage of an update, so it does not make the parent unready. The Pod's replacement changes the status of
//! its workload, which runs the parent again.

use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Outcome};
use super::retention::{PruneCandidate, may_use, workloads};
use crate::operator::children::{Retention, is_built_in_group, pod_selector, requires};
use crate::operator::json::{hash, items, text};
use crate::operator::pods::{PODS, Workload};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// A part of pruning. It lists Pods, because a ReplicaSet does not update its own, and because admission adds references such
/// as the `imagePullSecrets` of a ServiceAccount.
#[derive(Default)]
pub(super) struct KeepPodInputs {
    lists: Vec<Request>,
    is_listing: bool,
    /// A hash of the workloads' versions.
    versions: u64,
}

impl KeepPodInputs {
    /// Takes out the candidates that have to stay whatever a list would show.
    pub(super) fn start(machine: &mut Machine<'_>, candidates: &mut VecDeque<PruneCandidate>) -> Result<Self, Failure> {
        let mut this = KeepPodInputs::default();
        let is_guarded = machine.rules.protects_data && !machine.parent.is_terminating;
        if !is_guarded || !candidates.iter().any(|candidate| is_input(machine, candidate)) {
            return Ok(this);
        }
        for child in workloads(machine) {
            let resource = machine.caches.resource(&child.id);
            let is_its_input = |it: &PruneCandidate| is_input(machine, it) && may_use(machine, &child.id, &it.id);
            if !is_built_in_group(&resource.group) || child.is_planned || !candidates.iter().any(is_its_input) {
                continue;
            }
            let object = child.object()?;
            if (Workload { kind: &resource.kind, object: &object }).may_use_earlier_template() {
                candidates.retain(|candidate| !is_its_input(candidate));
            }
            this.versions ^= hash(&object["metadata"]["resourceVersion"]);
            if let Some(labels) = pod_selector(&object).filter(|_| !machine.run.is_plan) {
                let namespace = child.id.key.namespace().into();
                this.lists.push(Request::List {
                    resource: PODS,
                    namespace,
                    labels,
                    fields: String::new(),
                    may_be_stale: false,
                });
            }
        }
        candidates.retain(|candidate| machine.memory.child(&candidate.id).needed_at != Some(this.versions));
        Ok(this)
    }

    /// Takes out the candidates that a Pod requires.
    pub(super) fn advance(
        &mut self,
        machine: &mut Machine<'_>,
        candidates: &mut VecDeque<PruneCandidate>,
    ) -> Outcome<()> {
        loop {
            if self.is_listing {
                let pods = ready!(machine.object_if_permitted())?.unwrap_or_default();
                candidates.retain(|candidate| {
                    let id = &candidate.id;
                    let needs = |pod| may_restart(pod) && requires(pod, machine.caches.resource(id), id.key.name());
                    let is_beside = |pod: &&Value| pod["metadata"]["namespace"] == id.key.namespace();
                    let is_needed =
                        is_input(machine, candidate) && items(&pods["items"]).iter().filter(is_beside).any(needs);
                    machine.memory.child(id).needed_at = is_needed.then_some(self.versions);
                    !is_needed
                });
            }
            let next = self.lists.pop().filter(|_| candidates.iter().any(|candidate| is_input(machine, candidate)));
            let Some(list) = next else { return Poll::Ready(Ok(())) };
            self.is_listing = machine.send(list, true);
        }
    }
}

fn is_input(machine: &Machine<'_>, candidate: &PruneCandidate) -> bool {
    candidate.is_deletion() && Retention::of(machine.caches.resource(&candidate.id)) == Retention::WhileInUse
}

fn may_restart(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_null() && !matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
}
