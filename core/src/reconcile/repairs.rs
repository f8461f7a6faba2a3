//! The repairs that belong to a rollout: a waiting parent's deleted child, and a StatefulSet's stuck Pod.

use super::caches::{ChildRef, ChildState};
use super::claims::GuardClaims;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request, into_items};
use super::machine::{Machine, Outcome, Procedure};
use crate::object::Key;
use crate::operator::children::{ApplyRequest, Deletion, PatchFormat, Proof, Purpose, restoration};
use crate::operator::rollout::{StuckPod, child_id, stuck_pod_selector};
use crate::operator::view::metadata;
use crate::operator::volumes::is_stateful_set;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// Creates the missing children of a waiting parent that its reconciler has not reached, as they were before their deletion.
pub(super) struct RestoreChildren {
    bodies: VecDeque<(ChildRef, Value)>,
    state: RestoreState,
}

enum RestoreState {
    Idle,
    ConfirmingParent,
    Creating,
}

impl RestoreChildren {
    pub(super) fn start(machine: &Machine<'_>) -> Result<Self, Failure> {
        let missing = machine.run.turn().missing();
        let mut bodies = VecDeque::new();
        for child in machine.memory.children().iter().filter(|child| !machine.run.children().is_stated(&child.id)) {
            let Some(deleted) = &child.deleted else { continue };
            let resource = machine.caches.resource(&child.id);
            if missing.contains(&child_id(&machine.parent.key, resource, &child.id.key)) {
                let body = restoration(&deleted.to_json()?, resource, machine.parent);
                bodies.extend(body.map(|body| (child.id.clone(), body)));
            }
        }
        Ok(RestoreChildren { bodies, state: RestoreState::Idle })
    }
}

impl Procedure for RestoreChildren {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        while let Some((id, body)) = self.bodies.front_mut() {
            self.state = match self.state {
                RestoreState::Idle => machine.send(Request::GetParent, RestoreState::ConfirmingParent),
                RestoreState::ConfirmingParent => {
                    ready!(machine.confirmed_parent())?;
                    let apply =
                        ApplyRequest::Patch { format: PatchFormat::Apply, purpose: Purpose::Write, body: body.take() };
                    machine.send_for_child(id, apply, RestoreState::Creating)
                }
                RestoreState::Creating => {
                    let kind = &machine.caches.resource(id).kind;
                    let reason = "it was deleted while its parent waits for a rollout, and is as before";
                    match ready!(machine.response()) {
                        Ok(_) => machine.child_changed(ChildEffect::Repaired, kind, &id.key, reason.into()),
                        // It exists again.
                        Err(failure) if failure.is(ErrorClass::Conflict) => {}
                        Err(failure) => return Poll::Ready(Err(failure)),
                    }
                    self.bodies.pop_front();
                    RestoreState::Idle
                }
            };
        }
        Poll::Ready(Ok(()))
    }
}

/// Deletes a Pod that keeps a StatefulSet from being updated.
pub(super) struct ReplaceStuckPod {
    set: ChildRef,
    state: PodState,
}

enum PodState {
    Listing,
    ReadingSet { pods: Vec<Value> },
    Guarding { claims: GuardClaims, pod: Value, proof: StuckPod },
    ConfirmingParent { pod: Value, proof: StuckPod },
    Deleting { key: Key, reason: String },
}

impl ReplaceStuckPod {
    /// Returns `None` unless `child` may have such a Pod, and the rollout allows its deletion.
    pub(super) fn start(machine: &mut Machine<'_>, child: &ChildState) -> Result<Option<Self>, Failure> {
        let resource = machine.caches.resource(&child.id);
        let is_allowed = machine.caches.fleet().is_some_and(|fleet| fleet.rules().replaces_stuck_pods());
        if !is_allowed || !is_stateful_set(resource) || machine.run.is_plan() || machine.parent.is_terminating {
            return Ok(None);
        }
        let set = child.object()?;
        // Otherwise each timer of the diagnosis would cause a list outside its rate limit.
        let inquiry = machine.memory.child(&child.id).inquiry.as_ref();
        let is_watched = inquiry.is_some_and(|it| it.watches_for_stuck_pod(machine.clocks.now, metadata(&set)));
        let Some(labels) = stuck_pod_selector(&set).filter(|_| !is_watched) else { return Ok(None) };
        let list = Request::pods_of(&child.id.key, labels, false);
        Ok(Some(ReplaceStuckPod { set: child.id.clone(), state: machine.send(list, PodState::Listing) }))
    }
}

impl Procedure for ReplaceStuckPod {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<()> {
        loop {
            self.state = match &mut self.state {
                PodState::Listing => {
                    let pods = into_items(ready!(machine.object())?);
                    machine.send_for_child(&self.set, ApplyRequest::GetChild, PodState::ReadingSet { pods })
                }
                PodState::ReadingSet { pods } => {
                    let Some(set) = ready!(machine.object_if_found())? else { break };
                    let Some((pod, proof)) = StuckPod::find(&set, pods) else { break };
                    PodState::Guarding { claims: GuardClaims::new(machine, &self.set, &set), pod: pod.clone(), proof }
                }
                PodState::Guarding { claims, pod, proof } => {
                    ready!(claims.advance(machine))?;
                    machine.send(Request::GetParent, PodState::ConfirmingParent { pod: pod.take(), proof: *proof })
                }
                PodState::ConfirmingParent { pod, proof } => {
                    let deletion = Deletion::new(pod, Proof::Stuck(*proof), ready!(machine.confirmed_parent())?);
                    let key = Key::new(self.set.key.namespace(), metadata(pod).name());
                    let reason = deletion.reason.clone();
                    machine.send(Request::DeletePod(key.clone(), deletion), PodState::Deleting { key, reason })
                }
                PodState::Deleting { key, reason } => {
                    match ready!(machine.response()) {
                        Ok(_) => machine.child_changed(ChildEffect::Deleted, "Pod", key, reason.clone()),
                        // Another client was faster.
                        Err(failure) if failure.is(ErrorClass::NotFound) => {}
                        Err(failure) => return Poll::Ready(Err(failure)),
                    }
                    break;
                }
            };
        }
        Poll::Ready(Ok(()))
    }
}
