//! [`ApplyChild`]: one call of `apply_child`.
//!
//! [`Apply`] chooses each *step*: a request, the result, or an error. A step first passes up to two checks:
//!
//! ```text
//!  ┌─► a step ─► ReadingClaims ─► AskingRollout ─┬─ a request ─► Sending or ReadingCache ─┐
//!  │             if it may        if it writes   ├─ failed ─► the error                   │
//!  │             remove Pods                     └─ done ─► ReplacingPod ─► ReadingSchema │
//!  └───────────────────────────────── the response ───────────────────────────────────────┘
//! ```
//!
//! The PersistentVolumeClaims are read before the rollout is asked, so that a write which they withhold takes no slot.
//! If the step creates a StatefulSet whose count is left to others, `CountingClaims` may raise that count first.

use super::apply_errors::RequestErrors;
use super::caches::{Cached, Caches, ChildCache, ChildContent, ChildRef, ChildState, FleetCache};
use super::child_call::{NAME_POLL_INTERVAL, register_child, watch};
use super::claims::GuardClaims;
use super::failure::Failure;
use super::io::{ChildEffect, Limitation, Notice, Request, into_items};
use super::machine::{Machine, Procedure, StepResult};
use super::password_lifetime::{annotate_lifetime, check_applied_password, settle_lifetime};
use super::passwords::annotate_generated_secret;
use super::rollout::AskRollout;
use super::rollout_reports::warn_of_unstaged_change;
use super::stuck_pod::ReplaceStuckPod;
use crate::Readiness;
use crate::children::{Alteration, Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest};
use crate::children::{ApplyResponse, ApplyStep, CacheEntry, Child, ChildObject, Parent};
use crate::children::{PatchFormat, Purpose, Refusal, Setting};
use crate::controller::ending::WAITING_INTERVAL;
use crate::plan::ObjectName;
use crate::rollout::{ChildWrite, RolloutEvent, child_id};
use crate::view::metadata;
use crate::volumes::{CLAIMS, cover_claims};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One call of `apply_child`. Its result is the child as it is after the call.
pub struct ApplyChild<'a> {
    id: ChildRef,
    kind: &'a dyn ChildCache,
    apply: Box<Apply<'a>>,
    state: State,
    /// The child as it was cached at the start of the call.
    cached: Option<Box<dyn Cached>>,
    /// The last state of the child before its deletion. It is taken from the parent's memory.
    deleted: Option<Box<dyn Cached>>,
    errors: RequestErrors,
}

/// The two checks hold their step in an `Option`, from which they take it when they end.
enum State {
    /// [`Apply`] has yet to choose its first step.
    Starting,
    /// The PersistentVolumeClaims of the namespace are listed, before this body creates a StatefulSet.
    CountingClaims(Value),
    /// The PersistentVolumeClaims of a StatefulSet are read before this step.
    ReadingClaims(Box<GuardClaims>, Option<Box<ApplyStep>>),
    AskingRollout(Box<PendingWrite>),
    /// [`Apply`] needs the whole cached object, which takes no request.
    ReadingCache,
    /// Awaits any other request. If it [is an apply](is_apply), its error is kept although other requests follow.
    Sending {
        is_apply: bool,
    },
    /// [`Apply`] needs the immutable fields in the schema of the kind.
    ReadingImmutableFields,
    /// The child is applied. If it is a StatefulSet, a Pod that blocks its update may be deleted.
    ReplacingPod(Arc<ChildState>, Box<Option<ReplaceStuckPod>>),
    /// The schema of the kind is read if it is due, so that the child can be judged.
    ReadingSchema(Arc<ChildState>),
}

/// A write that awaits the rollout's decision, with what is reported if it goes ahead.
struct PendingWrite {
    rollout: Option<AskRollout>,
    step: Option<ApplyStep>,
    events: Vec<ApplyEvent>,
    /// Set if the write creates a child that has an owner.
    creation: Option<Notice>,
}

impl<'a> ApplyChild<'a> {
    /// Starts an [announced](super::Reconcile::announce_call) call. `caches` and `parent` are those of `machine`, for
    /// the whole call. `is_parent_alive` is false if the cache has shown since that the parent is gone or being
    /// deleted.
    pub fn start(
        machine: &mut Machine<'_>,
        caches: &'a dyn Caches,
        parent: &'a Parent,
        child: Child,
        is_parent_alive: bool,
    ) -> Result<Self, Failure> {
        let (id, mut desired) = register_child(machine, child)?;
        settle_lifetime(machine, &id, &mut desired)?;
        let kind = caches.kind(id.kind);
        let mode = if !is_parent_alive || machine.is_parent_leaving() {
            ApplyMode::ReadOnly
        } else if machine.run.is_plan() {
            ApplyMode::Plan
        } else {
            ApplyMode::Write
        };
        if !desired.has_owner() {
            watch(machine, &id);
        }

        let resource = kind.resource();
        let created = Some(machine.memory.created.past(parent, resource, &id.key));
        let parent_resource = &caches.rules().parents;
        let setting = Setting { parent, parent_resource, resource, mode, lists: kind.lists(), created };

        let record = machine.memory.child(&id);
        record.is_disposable = desired.has_disposable_claims();
        let deleted = record.deleted.take();
        let cached = kind.get(&id.key);
        let apply = Box::new(Apply::new(setting, desired, record.memory.clone()));
        Ok(ApplyChild { id, kind, apply, state: State::Starting, cached, deleted, errors: RequestErrors::default() })
    }

    /// Tells [`Apply`] what is known of the child without a request: from the cache, or else from the parent's memory.
    fn first_step(&mut self, machine: &mut Machine<'_>) -> Result<ApplyStep, Failure> {
        let is_left_out = mem::take(&mut machine.memory.child(&self.id).is_left_out);
        let entry = match (self.cached.as_deref().map(Cached::identity), &self.deleted) {
            _ if self.kind.is_undecodable(&self.id.key) => CacheEntry::Unknown,
            (Some((uid, version)), _) => CacheEntry::Present { uid, version },
            (None, Some(deleted)) => CacheEntry::Deleted(deleted.to_json()?),
            // The cache's filter may hide the object: it has stopped passing it, or the last call found its name in use.
            (None, None) if is_left_out => CacheEntry::Unknown,
            (None, None) => CacheEntry::Missing,
        };
        Ok(self.apply.start(machine.clocks.now, entry))
    }

    /// Gives [`Apply`] a response, and begins the checks of its next step.
    fn resume(&mut self, machine: &mut Machine<'_>, response: ApplyResponse) -> Result<State, Failure> {
        let step = self.apply.resume(machine.clocks.now, response);
        self.begin_step(machine, step)
    }

    /// Completes the body of a `step` that generates a Secret or creates a StatefulSet, and begins the checks.
    fn begin_step(&mut self, machine: &mut Machine<'_>, mut step: ApplyStep) -> Result<State, Failure> {
        if let ApplyStep::Send(ApplyRequest::Patch { purpose: Purpose::Write | Purpose::Repair, body, .. }) = &mut step
        {
            if let Some(parent_created) = self.apply.generates_secret_for() {
                annotate_generated_secret(machine, parent_created, self.apply.is_renewal, body);
            }
            let is_new = self.apply.stored().is_null() && !self.apply.is_renewal;
            annotate_lifetime(machine, &self.id, self.apply.desired(), is_new, body);
            if self.apply.stored().is_null() && self.apply.desired().may_start_below_its_claims() {
                let list = Request::by_fields(CLAIMS, self.id.key.namespace(), String::new(), false);
                return Ok(machine.send(list, State::CountingClaims(body.take())));
            }
        }
        self.check_claims(machine, step)
    }

    /// The first check: a step that may remove Pods waits for a read of their PersistentVolumeClaims.
    fn check_claims(&mut self, machine: &mut Machine<'_>, step: ApplyStep) -> Result<State, Failure> {
        if !may_remove_pods(&step) {
            return self.check_rollout(machine, step);
        }
        let claims = GuardClaims::before_write(machine, &self.id, self.apply.stored(), self.apply.desired().initial());
        if claims.is_empty() {
            return self.check_rollout(machine, step);
        }
        Ok(State::ReadingClaims(claims.into(), Some(step.into())))
    }

    /// The second check: under a rollout, a step that writes the child's contents waits for a decision.
    fn check_rollout(&mut self, machine: &mut Machine<'_>, step: ApplyStep) -> Result<State, Failure> {
        let events = self.apply.take_events();
        let (Some(alteration), Some(fleet)) = (announced_write(&events), machine.caches.fleet()) else {
            return self.take_step(machine, step, events);
        };

        // The notice depends on the parent's state before the decision.
        let creates_child = alteration == Alteration::Create && self.apply.desired().has_owner();
        let creation = creates_child.then(|| self.creation_notice(machine, fleet));
        let id = child_id(&machine.parent.key, self.kind.resource(), &self.id.key);
        let event = RolloutEvent::Write(ChildWrite { id, hash: self.apply.hash(), alteration });
        let rollout = AskRollout::require_slot(machine, event).map_err(|failure| self.withhold(machine, failure))?;
        Ok(State::AskingRollout(Box::new(PendingWrite { rollout, step: Some(step), events, creation })))
    }

    /// Tells the driver whether an upgrade gives the parent its first child of this kind.
    fn creation_notice(&self, machine: &Machine<'_>, fleet: &dyn FleetCache) -> Notice {
        let outdated = fleet.state(&machine.parent.key).filter(|state| state.completed != fleet.rules().revision());
        let is_upgrade = outdated.is_some_and(|state| !state.notes.has_kind(self.kind.resource()));
        Notice::CreatesChild { kind: self.id.kind, is_upgrade }
    }

    /// Ends the call because a check has failed. Nothing was written, so the last state of a deleted child goes back to
    /// the parent's memory.
    fn withhold(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Failure {
        let record = machine.memory.child(&self.id);
        // The state from a deletion during this call is newer, so it stays.
        record.deleted = record.deleted.take().or(self.deleted.take());
        failure
    }

    /// Takes a step that has passed the checks, and reports the `events` that came with it.
    fn take_step(
        &mut self,
        machine: &mut Machine<'_>,
        step: ApplyStep,
        events: Vec<ApplyEvent>,
    ) -> Result<State, Failure> {
        machine.memory.child(&self.id).memory.clone_from(self.apply.memory());
        for event in events {
            self.report_event(machine, event);
        }
        match step {
            ApplyStep::Send(ApplyRequest::ReadCache) => Ok(State::ReadingCache),
            ApplyStep::Send(request @ ApplyRequest::GetSchema { .. }) => {
                Ok(machine.send_for_child(&self.id, request, State::ReadingImmutableFields))
            }
            ApplyStep::Send(request) => {
                if matches!(request, ApplyRequest::GetChild) {
                    // The object may turn out not to be ours.
                    watch(machine, &self.id);
                }
                let is_apply = is_apply(&request);
                Ok(machine.send_for_child(&self.id, request, State::Sending { is_apply }))
            }
            ApplyStep::Done(applied) => self.finish(machine, applied),
            ApplyStep::Fail(failure) => {
                let failure = self.explain_failure(machine, failure);
                self.skip_terminating_namespace(machine, failure)
            }
        }
    }

    /// Passes an event of [`Apply`] on to the driver, the turn or the parent's memory.
    fn report_event(&self, machine: &mut Machine<'_>, event: ApplyEvent) {
        let key = &self.id.key;
        let kind = &self.kind.resource().kind;
        let name = || ObjectName::new(self.kind.resource(), key.clone());
        let is_planned_change =
            matches!(event, ApplyEvent::Planned(_)) && self.apply.alteration() == Alteration::Change;
        if is_planned_change || event == ApplyEvent::Writing(Alteration::Change) {
            warn_of_unstaged_change(machine, &self.id);
        }
        match event {
            ApplyEvent::Writing(_) => machine.run.turn.child_written(),
            ApplyEvent::Adopted(reason) => machine.child_changed(ChildEffect::Adopted, kind, key, reason),
            ApplyEvent::Repaired(reason) => machine.child_changed(ChildEffect::Repaired, kind, key, reason),
            ApplyEvent::Recreated(reason) => machine.child_changed(ChildEffect::Recreated, kind, key, reason),
            ApplyEvent::PolicyTypesCorrected(message) => {
                machine.run.warn_later(Readiness::failed("PolicyTypesCorrected", message));
            }
            ApplyEvent::Rewritten(rival) => {
                machine.notify(Notice::ChildRewritten { kind: self.id.kind, key: key.clone(), rival });
            }
            ApplyEvent::HasExisted { name, text } => machine.memory.created.insert(machine.parent, name, text),
            ApplyEvent::Warning(warning) => machine.notify(Notice::Mistake(warning)),
            ApplyEvent::RunAfter(delay) => machine.run_after(delay),
            ApplyEvent::NameNotWatched => machine.run_after(NAME_POLL_INTERVAL),
            ApplyEvent::Planned(write) => machine.notify(Notice::Planned(name(), write)),
            ApplyEvent::PlanWarning(warning) => machine.notify(Notice::PlanWarning(name(), warning)),
            ApplyEvent::Unchecked => {
                let cause = self.errors.latest_cause();
                machine.notify(Notice::PlanIncomplete(format!("the dry run of {} failed: {cause}", name())));
            }
            ApplyEvent::UncheckedNulls => {
                let reason = format!("a dry run cannot show how the nulls in {} are stored", name());
                machine.notify(Notice::PlanIncomplete(reason));
            }
        }
    }

    /// Records the applied child, and begins what follows a successful apply.
    fn finish(&mut self, machine: &mut Machine<'_>, applied: Applied) -> Result<State, Failure> {
        machine.memory.child(&self.id).spared = None;
        if self.hides_owner(&applied) {
            self.report_hidden_owners(machine);
        }

        let child = Arc::new(self.child_state(machine, applied));
        if child.was_changed && !child.is_planned {
            self.kind.changed(&child);
        }
        machine.run.children.add_applied(Arc::clone(&child));
        check_applied_password(machine, &self.id)?;
        let replacement = ReplaceStuckPod::start(machine, &child)?;
        Ok(State::ReplacingPod(child, replacement.into()))
    }

    /// The result of the call, from that of [`Apply`].
    fn child_state(&mut self, machine: &Machine<'_>, applied: Applied) -> ChildState {
        let Applied { object, was_changed, is_contested } = applied;
        let content = match object {
            ChildObject::Cached => self.cached.take().map_or(ChildContent::Parsed(Value::Null), ChildContent::Cached),
            ChildObject::Parsed(object) => ChildContent::Parsed(object),
            ChildObject::Response(body) => ChildContent::Response(body),
        };
        let is_planned = was_changed && machine.run.is_plan();
        let child = machine.caches.child_state(self.id.clone(), content);
        let child = ChildState { was_changed, is_contested, is_planned, ..child };
        let readiness = self.kind.final_readiness(&child);
        ChildState { readiness, ..child }
    }

    /// Returns `failure`, unless it only says that another namespace than the parent's is being deleted.
    /// Then the call returns the desired object, so that the reconciler goes on to its other namespaces.
    fn skip_terminating_namespace(&self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let desired = self.apply.desired();
        let is_elsewhere = self.id.key.namespace() != machine.parent.key.namespace();
        // A create-only child may have a generated value, which the reconciler would take for stored.
        let may_skip = is_elsewhere && !desired.is_create_only();
        if !may_skip || failure.refusal() != Refusal::NamespaceTerminating {
            return Err(failure);
        }
        machine.run.children.add_terminating(self.id.key.namespace());
        machine.run_after(WAITING_INTERVAL);
        let content = ChildContent::Parsed(desired.initial().clone());
        Ok(State::ReadingSchema(machine.caches.child_state(self.id.clone(), content).into()))
    }

    /// True if the cached type or its transform drops `ownerReferences`. For example, the server returns version 7 of
    /// the child with an owner, and the cache has version 7 without one.
    fn hides_owner(&self, applied: &Applied) -> bool {
        let Some(cached) = &self.cached else { return false };
        let has_owner_on_server = match &applied.object {
            // `Apply` has found the cached version up to date, which includes its owner.
            ChildObject::Cached => true,
            ChildObject::Parsed(object) => {
                let is_same_version = metadata(object).resource_version() == Some(cached.identity().1.as_str());
                is_same_version && metadata(object).owners().next().is_some() && !applied.is_contested
            }
            // The response to a write says nothing about the cached version.
            ChildObject::Response(_) => false,
        };
        has_owner_on_server && self.apply.desired().has_owner() && !cached.has_controller()
    }

    fn report_hidden_owners(&self, machine: &mut Machine<'_>) {
        let message = format!(
            "{}: the cached type or its transform drops ownerReferences, so these children are not pruned, and \
             their changes run no reconcile",
            self.kind.resource()
        );
        machine.notify(Notice::Limited(Limitation::HiddenOwners(self.id.kind), message));
    }

    /// Makes the error of the call, and arranges a later run if no event would show that the name has become free.
    fn explain_failure(&mut self, machine: &mut Machine<'_>, failure: ApplyFailure) -> Failure {
        let is_name_in_use = matches!(failure, ApplyFailure::NameTaken(_) | ApplyFailure::Terminating);
        // The object may be outside the informer's selector, and a relist does not show that a filtered one has gone.
        if is_name_in_use && self.kind.get(&self.id.key).is_none() {
            machine.memory.child(&self.id).is_left_out = self.kind.is_filtered();
            machine.run_after(NAME_POLL_INTERVAL);
        }
        mem::take(&mut self.errors).explain(machine, &self.id, failure)
    }
}

impl Procedure for ApplyChild<'_> {
    type Output = Arc<ChildState>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Self::Output> {
        loop {
            self.state = match &mut self.state {
                State::Starting => {
                    let step = self.first_step(machine)?;
                    self.begin_step(machine, step)?
                }
                State::CountingClaims(body) => {
                    let listed = ready!(machine.object());
                    let mut body = body.take();
                    let claims = listed.map_err(|failure| self.withhold(machine, failure))?;
                    cover_claims(&mut body, &into_items(claims));
                    let creation = ApplyRequest::Patch { format: PatchFormat::Apply, purpose: Purpose::Write, body };
                    self.check_claims(machine, ApplyStep::Send(creation))?
                }
                State::ReadingClaims(claims, step) => {
                    if let Err(failure) = ready!(claims.advance(machine)) {
                        return Poll::Ready(Err(self.withhold(machine, failure)));
                    }
                    let step = step.take().expect("a state ends once");
                    self.check_rollout(machine, *step)?
                }
                State::AskingRollout(write) => {
                    if let Err(failure) = ready!(write.rollout.advance(machine)) {
                        return Poll::Ready(Err(self.withhold(machine, failure)));
                    }
                    if let Some(notice) = write.creation.take() {
                        machine.notify(notice);
                    }
                    let step = write.step.take().expect("a state ends once");
                    let events = mem::take(&mut write.events);
                    self.take_step(machine, step, events)?
                }
                State::ReadingCache => {
                    let object = self.cached.as_ref().map_or(Ok(Value::Null), |cached| cached.to_json())?;
                    self.resume(machine, ApplyResponse::Cached(object))?
                }
                &mut State::Sending { is_apply } => {
                    let response = self.errors.record(is_apply, ready!(machine.response()));
                    self.resume(machine, ApplyResponse::Server(response))?
                }
                State::ReadingImmutableFields => {
                    // The driver has put the schema into the kind's cache.
                    let fields = ready!(machine.response()).ok().and_then(|_| self.kind.immutable_fields());
                    self.resume(machine, ApplyResponse::Schema(fields))?
                }
                State::ReplacingPod(child, replacement) => {
                    ready!(replacement.advance(machine))?;
                    machine.read_schemas(|kind, _| kind == self.id.kind, State::ReadingSchema(Arc::clone(child)))
                }
                State::ReadingSchema(child) => {
                    ready!(machine.completion())?;
                    machine.run.calls.finish(Some(&self.id));
                    return Poll::Ready(Ok(Arc::clone(child)));
                }
            };
        }
    }
}

/// True for a write or a deletion of the child. Either can remove the Pods of a StatefulSet.
fn may_remove_pods(step: &ApplyStep) -> bool {
    let ApplyStep::Send(request) = step else { return false };
    matches!(request, ApplyRequest::Patch { purpose: Purpose::Write | Purpose::Repair, .. } | ApplyRequest::Delete(_))
}

/// What the step that came with these `events` does to the child's contents, if it writes them.
fn announced_write(events: &[ApplyEvent]) -> Option<Alteration> {
    events.iter().find_map(|event| if let ApplyEvent::Writing(alteration) = event { Some(*alteration) } else { None })
}

/// True for a server-side apply, and for the dry run that stands in for it.
fn is_apply(request: &ApplyRequest) -> bool {
    let ApplyRequest::Patch { format, purpose, .. } = request else { return false };
    matches!(format, PatchFormat::Apply) || matches!(purpose, Purpose::Rehearsal)
}
