//! [`ShareFields`]: one call of `apply_child` for a shared object.
//!
//! ```text
//! not up to date in the cache ─► Reading ─► Preparing ─► Applying ─► Done
//! ```

use super::apply::{NAME_POLL_INTERVAL, cannot, check_churn, check_installed, open_call, watch};
use super::caches::{ChildContent, ChildRef, ChildState};
use super::children::is_same_resource;
use super::failure::{ErrorClass, Failure};
use super::machine::{Machine, Outcome, Procedure};
use super::shared_apply::SharedApply;
use crate::operator::children::{ApplyRequest, Child, PatchFormat, Purpose, SharedFields, SharedStep};
use crate::operator::json::hash;
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use core::task::{Poll, ready};
use serde_json::Value;

const NO_INVENTORY: &str = "no cache would show its shared fields; declare its kind with Controller::manages_kind";

/// One call of `apply_child` for a shared object.
pub struct ShareFields {
    id: ChildRef,
    fields: SharedFields,
    /// The object as it was last seen, or null.
    live: Value,
    state: State,
}

enum State {
    Reading,
    Preparing,
    Applying(Box<SharedApply>),
    Done { was_changed: bool },
}

impl ShareFields {
    /// Starts an [announced](super::Reconcile::announce_call) call.
    pub fn start(machine: &mut Machine<'_>, child: Child) -> Result<Self, Failure> {
        let Machine { caches, parent, rules, .. } = *machine;
        let invalid = |why: &str| Failure::Refused(format!("invalid child: {why}"));
        let resources = caches.kinds().map(|(_, kind)| kind.resource());
        let (fields, resource) = SharedFields::new(child, parent, resources).map_err(|why| invalid(&why))?;
        let found = caches.kinds().find(|(_, cache)| cache.resource() == resource && cache.can_share(&fields.key));
        let (kind, cache) = found.ok_or_else(|| invalid(NO_INVENTORY))?;
        let id = ChildRef { kind, key: fields.key.clone() };
        let is_parent = is_same_resource(resource, &rules.parents) && id.key == parent.key;
        if !fields.keep && !is_parent && rules.policy.finalizer.is_none() {
            return Err(invalid(
                "its shared fields would outlive the parent; add Reconciler::finalizer or Child::keep",
            ));
        }
        open_call(machine, &id)?;
        let contents = hash(&fields.body);
        machine.run.children_mut().share(&id, contents).map_err(|why| Failure::Refused(cannot(machine, &id, why)))?;
        // A write to the parent is an edit of it, which must not explain the next write.
        check_churn(machine, &id, contents, machine.run.reads().hash() ^ if is_parent { 0 } else { parent.edition() })?;
        check_installed(machine, &id)?;
        watch(machine, &id);
        let live = cache.get(&id.key).map_or(Ok(Value::Null), |cached| cached.to_json())?;
        let state = if !live.is_null() && matches!(fields.next_step(parent, &live), SharedStep::Done) {
            State::Done { was_changed: false }
        } else {
            machine.send_for_child(&id, ApplyRequest::GetChild, State::Reading)
        };
        Ok(ShareFields { id, fields, live, state })
    }

    fn read(&mut self, machine: &mut Machine<'_>, live: Value) -> Result<State, Failure> {
        let is_stripped =
            self.is_at(&live) && metadata(&self.live).managed_fields().len() < metadata(&live).managed_fields().len();
        self.live = live;
        let refused = |why| Err(Failure::Refused(cannot(machine, &self.id, why)));
        match self.fields.next_step(machine.parent, &self.live) {
            _ if is_stripped => refused(NO_INVENTORY),
            SharedStep::Done => Ok(State::Done { was_changed: false }),
            SharedStep::Owned => refused("it is a child; remove its owner reference and its annotation informer-child"),
            _ if machine.lifecycle().is_leaving() => refused("a cleanup cannot set shared fields"),
            SharedStep::Apply => Ok(self.apply(machine)),
            SharedStep::Prepare(body) => {
                let patch = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body };
                Ok(machine.send_for_child(&self.id, patch, State::Preparing))
            }
        }
    }

    fn apply(&mut self, machine: &mut Machine<'_>) -> State {
        machine.memory.child(&self.id).is_shared = !self.fields.keep;
        let manager = self.fields.manager.clone();
        State::Applying(SharedApply::start(machine, &self.id, manager, self.fields.body.take(), &self.live))
    }

    fn failed(&self, machine: &mut Machine<'_>, failure: Failure) -> Failure {
        // An object without shared fields may not be cached, so no event shows that it was created or corrected.
        machine.run_after(NAME_POLL_INTERVAL);
        // The apply has no version, so its conflict is about a field, and a retry does not end it.
        if !matches!(&self.state, State::Applying(apply) if apply.is_applying()) || !failure.is(ErrorClass::Conflict) {
            return failure;
        }
        let why = format!("{}; remove that field from the object, or give it the wanted value", failure.cause());
        Failure::Refused(cannot(machine, &self.id, &why))
    }

    fn is_at(&self, object: &Value) -> bool {
        metadata(&self.live).resource_version() == metadata(object).resource_version()
    }
}

impl Procedure for ShareFields {
    type Output = Arc<ChildState>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Self::Output> {
        loop {
            if let State::Done { was_changed } = self.state {
                machine.run.calls_mut().finish(Some(&self.id));
                let child = machine.caches.child_state(self.id.clone(), ChildContent::Parsed(self.live.take()));
                let is_planned = was_changed && machine.run.is_plan();
                return Poll::Ready(Ok(Arc::new(ChildState { was_changed, is_planned, ..child })));
            }
            let response =
                if let State::Applying(apply) = &mut self.state { apply.advance(machine) } else { machine.object() };
            let live = ready!(response).map_err(|failure| self.failed(machine, failure))?;
            self.state = match self.state {
                State::Reading => self.read(machine, live)?,
                State::Preparing => self.apply(machine),
                State::Applying(_) | State::Done { .. } => {
                    let was_changed = !self.is_at(&live);
                    self.live = live;
                    State::Done { was_changed }
                }
            };
        }
    }
}
