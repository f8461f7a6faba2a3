//! [`RecreateChildren`]: brings back the deleted children of a parent that waits in a rollout.
//!
//! Its reconciler returns at the first change that has to wait, so it may never reach a child that someone has deleted.

use super::caches::ChildRef;
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Request};
use super::machine::{Machine, Procedure, StepResult};
use crate::children::{ApplyRequest, PatchFormat, Purpose, restoration};
use crate::rollout::child_id;
use alloc::collections::VecDeque;
use core::task::{Poll, ready};
use serde_json::Value;

/// Creates each such child as it was before its deletion.
pub(super) struct RecreateChildren {
    /// The requests are about the first one.
    bodies: VecDeque<(ChildRef, Value)>,
    state: State,
}

enum State {
    Idle,
    ConfirmingParent,
    Creating,
}

impl RecreateChildren {
    pub(super) fn start(machine: &Machine<'_>) -> Result<Self, Failure> {
        let missing = machine.run.turn.missing();
        let mut bodies = VecDeque::new();
        for child in machine.memory.children().iter().filter(|child| !machine.run.children.is_stated(&child.id)) {
            let Some(deleted) = &child.deleted else { continue };
            let resource = machine.caches.resource(&child.id);
            if missing.contains(&child_id(&machine.parent.key, resource, &child.id.key)) {
                let body = restoration(&deleted.to_json()?, resource, machine.parent);
                bodies.extend(body.map(|body| (child.id.clone(), body)));
            }
        }
        Ok(RecreateChildren { bodies, state: State::Idle })
    }
}

impl Procedure for RecreateChildren {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        while let Some((id, body)) = self.bodies.front_mut() {
            self.state = match self.state {
                State::Idle => machine.send(Request::GetParent, State::ConfirmingParent),
                State::ConfirmingParent => {
                    ready!(machine.confirmed_parent())?;
                    let apply =
                        ApplyRequest::Patch { format: PatchFormat::Apply, purpose: Purpose::Write, body: body.take() };
                    machine.send_for_child(id, apply, State::Creating)
                }
                State::Creating => {
                    let kind = &machine.caches.resource(id).kind;
                    let reason = "it was deleted while its parent waits for a rollout, and is as before";
                    match ready!(machine.response()) {
                        Ok(_) => machine.child_changed(ChildEffect::Repaired, kind, &id.key, reason.into()),
                        // It exists again.
                        Err(failure) if failure.is(ErrorClass::Conflict) => {}
                        Err(failure) => return Poll::Ready(Err(failure)),
                    }
                    self.bodies.pop_front();
                    State::Idle
                }
            };
        }
        Poll::Ready(Ok(()))
    }
}
