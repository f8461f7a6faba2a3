//! [`ShareFields`]: one call of `apply_child` for a shared object.
//!
//! ```text
//! not up to date in the cache ─► Reading ─► Preparing, if needed ─► Applying ─► Done
//! ```
//!
//! The object is not a child: the parent owns only some of its fields, through a field manager of its own.

use super::caches::{ChildContent, ChildRef, ChildState};
use super::child_call::{
    NAME_POLL_INTERVAL, cannot_apply, check_installed, check_stable_contents, inputs_hash, open_call, watch,
};
use super::children::is_same_resource;
use super::failure::{ErrorClass, Failure};
use super::machine::{Machine, Procedure, StepResult};
use super::shared_apply::SharedApply;
use crate::children::{ApplyRequest, Child, PatchFormat, Purpose, SharedFields, SharedStep};
use crate::json::hash;
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use core::task::{Poll, ready};
use serde_json::Value;

/// Pruning finds shared fields by the `managedFields` in a cache, so without those they could never be removed.
const NOT_CACHED: &str = "no cache would show its shared fields; declare its kind with Controller::manages_kind";

/// One call of `apply_child` for a shared object. Its result is the object as it is after the call.
pub struct ShareFields {
    id: ChildRef,
    fields: SharedFields,
    /// The object as it was last seen, or null.
    live: Value,
    /// Another parent had one of the fields when the apply was sent.
    has_rival_parent: bool,
    state: State,
}

enum State {
    Reading,
    /// The merge patch of a [`SharedStep::Prepare`] precedes the apply.
    Preparing,
    Applying(Box<SharedApply>),
    Done {
        was_changed: bool,
    },
}

impl ShareFields {
    /// Starts an [announced](super::Reconcile::announce_call) call.
    pub fn start(machine: &mut Machine<'_>, child: Child) -> Result<Self, Failure> {
        let (id, fields) = register(machine, child)?;
        watch(machine, &id);
        let live = machine.caches.kind(id.kind).get(&id.key).map_or(Ok(Value::Null), |cached| cached.to_json())?;
        let state = if !live.is_null() && matches!(fields.next_step(machine.parent, &live), SharedStep::Done) {
            State::Done { was_changed: false }
        } else {
            machine.send_for_child(&id, ApplyRequest::GetChild, State::Reading)
        };
        Ok(ShareFields { id, fields, live, has_rival_parent: false, state })
    }

    /// Decides again, from the object as the server has it.
    fn read(&mut self, machine: &mut Machine<'_>, live: Value) -> Result<State, Failure> {
        let refused = |why| Err(Failure::Refused(cannot_apply(machine, &self.id, why)));
        // If the cache has the same version with fewer `managedFields`, a transform removes them.
        let entries = |object: &Value| metadata(object).managed_fields().len();
        if self.has_version_of(&live) && entries(&self.live) < entries(&live) {
            return refused(NOT_CACHED);
        }
        self.live = live;
        match self.fields.next_step(machine.parent, &self.live) {
            SharedStep::Done => Ok(State::Done { was_changed: false }),
            SharedStep::Owned => refused("it is a child; remove its owner reference and its annotation informer-child"),
            SharedStep::Apply | SharedStep::Prepare(_) if machine.is_parent_leaving() => {
                refused("a cleanup cannot set shared fields")
            }
            SharedStep::Apply => Ok(self.apply(machine)),
            SharedStep::Prepare(body) => {
                let patch = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                Ok(machine.send_for_child(&self.id, patch, State::Preparing))
            }
        }
    }

    fn apply(&mut self, machine: &mut Machine<'_>) -> State {
        machine.memory.child(&self.id).is_shared = !self.fields.keep;
        self.has_rival_parent = self.fields.are_held_by_another_parent(&self.live);
        let manager = self.fields.manager.clone();
        State::Applying(SharedApply::start(machine, &self.id, manager, self.fields.body.take(), &self.live))
    }

    /// Arranges a later run after a failed request, and explains a conflict over a field.
    fn failed(&self, machine: &mut Machine<'_>, failure: Failure) -> Failure {
        // An object without shared fields may not be cached, so no event shows that it was created or corrected.
        machine.run_after(NAME_POLL_INTERVAL);
        // The apply has no version, so its conflict is about a field, and a retry does not end it.
        let is_of_apply = matches!(&self.state, State::Applying(apply) if apply.is_applying());
        if is_of_apply && failure.is(ErrorClass::Conflict) {
            if self.has_rival_parent {
                machine.run.children.add_held_by_another_parent(self.id.clone());
            }
            let why = format!("{}; remove that field from the object, or give it the wanted value", failure.cause());
            return Failure::Refused(cannot_apply(machine, &self.id, &why));
        }
        failure
    }

    fn has_version_of(&self, object: &Value) -> bool {
        metadata(&self.live).resource_version() == metadata(object).resource_version()
    }
}

impl Procedure for ShareFields {
    type Output = Arc<ChildState>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Self::Output> {
        loop {
            self.state = match &mut self.state {
                State::Reading => {
                    let live = ready!(machine.object()).map_err(|failure| self.failed(machine, failure))?;
                    self.read(machine, live)?
                }
                State::Preparing => {
                    ready!(machine.object()).map_err(|failure| self.failed(machine, failure))?;
                    self.apply(machine)
                }
                State::Applying(apply) => {
                    let live = ready!(apply.advance(machine)).map_err(|failure| self.failed(machine, failure))?;
                    let was_changed = !self.has_version_of(&live);
                    self.live = live;
                    State::Done { was_changed }
                }
                &mut State::Done { was_changed } => {
                    machine.run.calls.finish(Some(&self.id));
                    let child = machine.caches.child_state(self.id.clone(), ChildContent::Parsed(self.live.take()));
                    let is_planned = was_changed && machine.run.is_plan();
                    return Poll::Ready(Ok(Arc::new(ChildState { was_changed, is_planned, ..child })));
                }
            };
        }
    }
}

/// Adds the object to those that the reconcile wants, and fails if it must not be written.
fn register(machine: &mut Machine<'_>, child: Child) -> Result<(ChildRef, SharedFields), Failure> {
    let Machine { caches, parent, rules, .. } = *machine;
    let invalid = |why: &str| Failure::Refused(format!("invalid child: {why}"));
    let resources = caches.kinds().map(|(_, kind)| kind.resource());
    let (fields, resource) = SharedFields::new(child, parent, resources).map_err(|why| invalid(&why))?;
    let found = caches.kinds().find(|(_, cache)| cache.resource() == resource && cache.can_share(&fields.key));
    let (kind, _) = found.ok_or_else(|| invalid(NOT_CACHED))?;
    let id = ChildRef { kind, key: fields.key.clone() };

    let is_parent = is_same_resource(resource, &rules.parents) && id.key == parent.key;
    // Only a cleanup removes the fields from another object.
    if !fields.keep && !is_parent && rules.policy.finalizer.is_none() {
        return Err(invalid("its shared fields would outlive the parent; add Reconciler::finalizer or Child::keep"));
    }

    open_call(machine, &id)?;
    let contents = hash(&fields.body);
    machine.run.children.share(&id, contents).map_err(|why| Failure::Refused(cannot_apply(machine, &id, why)))?;
    // A write to the parent is an edit of it, which must not explain the next write.
    let inputs = if is_parent { machine.run.reads.hash() } else { inputs_hash(machine) };
    check_stable_contents(machine, &id, contents, inputs)?;
    check_installed(machine, &id)?;
    Ok((id, fields))
}
