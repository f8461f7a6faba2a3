//! [`ReplaceStuckPod`]: deletes a Pod that keeps a StatefulSet from being updated, if the rollout allows that.
//!
//! ```text
//! Listing ─► ReadingSet ─► Guarding ─► ConfirmingParent ─► Deleting
//!                └─► done, if no Pod is stuck
//! ```

use super::caches::{Caches, ChildRef, ChildState};
use super::claims::GuardClaims;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request, into_items};
use super::machine::{Machine, Procedure, StepResult};
use crate::children::{ApplyRequest, Deletion, Proof};
use crate::rollout::{StuckPod, is_held, stuck_pod_selector};
use crate::view::metadata;
use crate::volumes::is_stateful_set;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::object::Key;
use serde_json::Value;

/// Follows the apply of a StatefulSet. It decides from fresh reads only.
pub(super) struct ReplaceStuckPod {
    set: ChildRef,
    state: State,
}

enum State {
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
        let is_allowed = || may_replace_stuck_pods(machine.caches, &machine.parent.key);
        if !is_stateful_set(resource) || machine.run.is_plan() || machine.parent.is_terminating || !is_allowed() {
            return Ok(None);
        }
        let set = child.object()?;
        // Otherwise each timer of the diagnosis would cause a list outside its rate limit.
        let inquiry = machine.memory.child(&child.id).inquiry.as_ref();
        let is_watched = inquiry.is_some_and(|it| it.watches_for_stuck_pod(machine.clocks.now, metadata(&set)));
        let Some(labels) = stuck_pod_selector(&set).filter(|_| !is_watched) else { return Ok(None) };
        let list = Request::pods_of(&child.id.key, labels, false);
        Ok(Some(ReplaceStuckPod { set: child.id.clone(), state: machine.send(list, State::Listing) }))
    }
}

impl Procedure for ReplaceStuckPod {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        loop {
            self.state = match &mut self.state {
                State::Listing => {
                    let pods = into_items(ready!(machine.object())?);
                    machine.send_for_child(&self.set, ApplyRequest::GetChild, State::ReadingSet { pods })
                }
                State::ReadingSet { pods } => {
                    let Some(set) = ready!(machine.object_if_found())? else { break };
                    let Some((pod, proof)) = StuckPod::find(&set, pods) else { break };
                    State::Guarding { claims: GuardClaims::of(machine, [(&self.set, &set)]), pod: pod.clone(), proof }
                }
                State::Guarding { claims, pod, proof } => {
                    ready!(claims.advance(machine))?;
                    machine.send(Request::GetParent, State::ConfirmingParent { pod: pod.take(), proof: *proof })
                }
                State::ConfirmingParent { pod, proof } => {
                    let deletion = Deletion::new(pod, Proof::Stuck(*proof), ready!(machine.confirmed_parent())?);
                    let key = Key::new(self.set.key.namespace(), metadata(pod).name());
                    let reason = deletion.reason.clone();
                    machine.send(Request::DeletePod(key.clone(), deletion), State::Deleting { key, reason })
                }
                State::Deleting { key, reason } => {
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

/// True if the rollout replaces stuck Pods, and no administrator holds this `parent`.
pub(super) fn may_replace_stuck_pods(caches: &dyn Caches, parent: &Key) -> bool {
    let Some(fleet) = caches.fleet().filter(|fleet| fleet.rules().replaces_stuck_pods()) else { return false };
    fleet.fields(parent).ok().flatten().is_some_and(|fields| !is_held(&fields))
}
