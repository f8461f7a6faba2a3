//! [`ApplyChild`]: one call of `apply_child`. It runs an [`Apply`], and lets the rollout decide about each of its
//! writes.
//!
//! [`Apply`] chooses the steps. Each one passes up to two checks before it is taken:
//!
//! ```text
//!  ┌─► a step ─► ReadingClaims ─► AskingRollout ─┬─ a request ─► Sending or ReadingCache ─┐
//!  │             if it may        if it writes   ├─ failed ─► the error                   │
//!  │             remove Pods                     └─ done ─► ReplacingPod ─► ReadingSchema │
//!  └───────────────────────────────── the response ───────────────────────────────────────┘
//! ```
//!
//! The PersistentVolumeClaims are read before the rollout is asked, so that a write which they withhold takes no slot.

use super::apply_errors::RequestErrors;
use super::caches::{Cached, Caches, ChildCache, ChildContent, ChildRef, ChildState};
use super::child_call::{NAME_POLL_INTERVAL, cannot_apply, check_installed, check_stable_contents, open_call, watch};
use super::claims::GuardClaims;
use super::failure::Failure;
use super::io::{ChildEffect, Limitation, Notice, Response};
use super::machine::{Machine, Outcome, Procedure};
use super::rollout::AskRollout;
use super::rollout_reports::warn_of_unstaged_change;
use super::stuck_pod::ReplaceStuckPod;
use super::volumes::annotate_generated_secret;
use crate::controller::ending::WAITING_INTERVAL;
use crate::operator::children::{Alteration, Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest};
use crate::operator::children::{ApplyResponse, ApplyStep, CacheEntry, Child, ChildObject, Desired, Parent};
use crate::operator::children::{PatchFormat, Purpose, Refusal, Setting};
use crate::operator::plan::ObjectName;
use crate::operator::rollout::{ChildWrite, RolloutEvent, child_id};
use crate::operator::view::metadata;
use crate::selector::{FieldSelector, LabelSelector};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One call of `apply_child`.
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

/// A state that holds back a step gives it up when it ends, so the step is in an `Option`.
enum State {
    /// The PersistentVolumeClaims of a StatefulSet are read before this step.
    ReadingClaims(Box<GuardClaims>, Option<Box<ApplyStep>>),
    AskingRollout(Box<Gate>),
    /// [`Apply`] needs the whole cached object, which takes no request.
    ReadingCache,
    Sending(Sent),
    /// The child is applied. If it is a StatefulSet, a Pod that blocks its update may be deleted.
    ReplacingPod(Arc<ChildState>, Box<Option<ReplaceStuckPod>>),
    /// The schema of the kind is read if it is due, so that the child can be judged.
    ReadingSchema(Arc<ChildState>),
}

/// A write that awaits the rollout's decision, with what is reported if it goes ahead.
struct Gate {
    rollout: Option<AskRollout>,
    step: Option<ApplyStep>,
    events: Vec<ApplyEvent>,
    creation: Option<Notice>,
}

/// The kinds of requests whose responses are treated differently.
#[derive(Clone, Copy)]
enum Sent {
    /// An apply, or the dry run that stands in for it.
    Apply,
    Schema,
    Other,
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
        let (id, desired) =
            identify(machine, child).map_err(|why| Failure::Refused(format!("invalid child: {why}")))?;
        let kind = caches.kind(id.kind);
        register(machine, &id, &desired)?;
        let mode = if !is_parent_alive || machine.lifecycle().is_leaving() {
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
        let created =
            machine.rules.form.is_reconciler().then(|| machine.memory.created.past(parent, resource, &id.key));
        let parent_resource = &caches.rules().parents;
        let setting = Setting { parent, parent_resource, resource, mode, lists: kind.lists(), created };

        // Tell `Apply` what is known of the child without a request: from the cache, or else from the parent's memory.
        let record = machine.memory.child(&id);
        record.is_disposable = desired.has_disposable_claims();
        let deleted = record.deleted.take();
        let is_left_out = mem::take(&mut record.is_left_out);
        let cached = kind.get(&id.key);
        let entry = match (cached.as_deref().map(Cached::identity), &deleted) {
            _ if kind.is_undecodable(&id.key) => CacheEntry::Undecodable,
            (Some((uid, version)), _) => CacheEntry::Present { uid, version },
            (None, Some(deleted)) => CacheEntry::Deleted(deleted.to_json()?),
            // The cache's filter hides the object. As with one that does not decode, only the server can tell its
            // state.
            (None, None) if is_left_out => CacheEntry::Undecodable,
            (None, None) => CacheEntry::Missing,
        };

        let mut apply = Box::new(Apply::new(setting, desired, record.memory.clone()));
        let step = apply.start(machine.clocks.now, entry);
        let errors = RequestErrors::default();
        // `ReadingCache` is only a placeholder, because `check_claims` needs the call to choose the first state.
        let mut call = ApplyChild { id, kind, apply, state: State::ReadingCache, cached, deleted, errors };
        call.state = call.check_claims(machine, step)?;
        Ok(call)
    }

    /// Gives [`Apply`] a response, and begins the checks of its next step.
    fn resume(&mut self, machine: &mut Machine<'_>, response: ApplyResponse) -> Result<State, Failure> {
        let step = self.apply.resume(machine.clocks.now, response);
        self.check_claims(machine, step)
    }

    /// The first check: a step that may remove Pods waits for a read of their PersistentVolumeClaims.
    fn check_claims(&mut self, machine: &mut Machine<'_>, mut step: ApplyStep) -> Result<State, Failure> {
        let claims = self.protect_data(machine, &mut step);
        if claims.is_empty() {
            return self.check_rollout(machine, step);
        }
        Ok(State::ReadingClaims(claims.into(), Some(step.into())))
    }

    /// The second check: under a rollout, a step that writes the child's contents waits for a decision.
    fn check_rollout(&mut self, machine: &mut Machine<'_>, step: ApplyStep) -> Result<State, Failure> {
        let events = self.apply.take_events();
        let write =
            events.iter().find_map(|event| if let ApplyEvent::Writing(write) = event { Some(*write) } else { None });
        let (Some(alteration), Some(fleet)) = (write, machine.caches.fleet()) else {
            return self.take_step(machine, step, events);
        };

        let resource = self.kind.resource();
        let creation = (alteration == Alteration::Create && self.apply.desired().has_owner()).then(|| {
            let earlier = fleet.state(&machine.parent.key).filter(|state| state.completed != fleet.rules().revision());
            let is_upgrade = earlier.is_some_and(|state| !state.notes.has_kind(resource));
            Notice::CreatesChild { kind: self.id.kind, is_upgrade }
        });
        let id = child_id(&machine.parent.key, resource, &self.id.key);
        let event = RolloutEvent::Write(ChildWrite { id, hash: self.apply.hash(), alteration });
        let rollout = AskRollout::require_slot(machine, event).map_err(|failure| self.withhold(machine, failure))?;
        Ok(State::AskingRollout(Box::new(Gate { rollout, step: Some(step), events, creation })))
    }

    /// Dates a Secret that `step` generates, and returns the guard of a step that may remove Pods.
    fn protect_data(&self, machine: &Machine<'_>, step: &mut ApplyStep) -> GuardClaims {
        match step {
            ApplyStep::Send(ApplyRequest::Patch { purpose: Purpose::Write | Purpose::Repair, body, .. }) => {
                if let Some(parent_created) = self.apply.generates_secret_for() {
                    annotate_generated_secret(machine, parent_created, self.apply.is_renewal, body);
                }
            }
            ApplyStep::Send(ApplyRequest::Delete(_)) => {}
            ApplyStep::Send(_) | ApplyStep::Done(_) | ApplyStep::Fail(_) => return GuardClaims::default(),
        }
        GuardClaims::before_write(machine, &self.id, self.apply.stored(), self.apply.desired().initial())
    }

    /// Ends the call because a check has failed. Nothing was written, so the last state of a deleted child goes back to
    /// the parent's memory.
    fn withhold(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Failure {
        let record = machine.memory.child(&self.id);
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
            self.report(machine, event);
        }
        let request = match step {
            ApplyStep::Send(request) => request,
            ApplyStep::Done(applied) => return self.finish(machine, applied),
            ApplyStep::Fail(failure) => {
                let failure = self.fail(machine, failure);
                return self.skip_namespace(machine, failure);
            }
        };
        let sent = match request {
            ApplyRequest::ReadCache => return Ok(State::ReadingCache),
            ApplyRequest::GetChild => {
                // The object may turn out not to be ours.
                watch(machine, &self.id);
                Sent::Other
            }
            ApplyRequest::Patch { format: PatchFormat::Apply, .. }
            | ApplyRequest::Patch { purpose: Purpose::Rehearsal, .. } => Sent::Apply,
            ApplyRequest::GetSchema { .. } => Sent::Schema,
            ApplyRequest::GetParent
            | ApplyRequest::GetFormerParent(_)
            | ApplyRequest::FindFormerParent(_)
            | ApplyRequest::Patch { .. }
            | ApplyRequest::DryRunCreate(_)
            | ApplyRequest::PatchParent(_)
            | ApplyRequest::Delete(_)
            | ApplyRequest::DryRunDelete(_) => Sent::Other,
        };
        Ok(machine.send_for_child(&self.id, request, State::Sending(sent)))
    }

    /// Converts a response for [`Apply`], and keeps its error for the result of the call.
    fn receive(&mut self, sent: Sent, response: Response) -> ApplyResponse {
        match sent {
            Sent::Apply => ApplyResponse::Server(self.errors.after_apply(response)),
            Sent::Other => ApplyResponse::Server(self.errors.after_other(response)),
            // The driver has put the schema into the kind's cache.
            Sent::Schema => ApplyResponse::Schema(response.ok().and_then(|_| self.kind.immutable_fields())),
        }
    }

    fn report(&self, machine: &mut Machine<'_>, event: ApplyEvent) {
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
            ApplyEvent::Rewritten(rival) => {
                machine.notify(Notice::ChildRewritten { kind: self.id.kind, key: key.clone(), rival });
            }
            ApplyEvent::HasExisted { name, text } => machine.memory.created.insert(machine.parent, name, text),
            ApplyEvent::Warning(warning) => machine.notify(Notice::Mistake(warning)),
            ApplyEvent::RunAfter(delay) => machine.run_after(delay),
            ApplyEvent::NameNotWatched => machine.run_after(NAME_POLL_INTERVAL),
            ApplyEvent::Planned(write) => machine.notify(Notice::Planned(name(), write)),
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
            let message = format!(
                "{}: the cached type or its transform drops ownerReferences, so these children are not pruned, and \
                 their changes run no reconcile",
                self.kind.resource()
            );
            machine.notify(Notice::Limited(Limitation::HiddenOwners(self.id.kind), message));
        }

        let Applied { object, was_changed, is_contested } = applied;
        let content = match object {
            ChildObject::Cached => self.cached.take().map_or(ChildContent::Parsed(Value::Null), ChildContent::Cached),
            ChildObject::Parsed(object) => ChildContent::Parsed(object),
            ChildObject::Response(body) => ChildContent::Response(body),
        };
        let is_planned = was_changed && machine.run.is_plan();
        let child = machine.caches.child_state(self.id.clone(), content);
        let child = ChildState { was_changed, is_contested, is_planned, ..child };
        let readiness = if machine.rules.form.is_reconciler() { self.kind.final_readiness(&child) } else { None };
        let child = Arc::new(ChildState { readiness, ..child });

        if was_changed && !is_planned {
            self.kind.changed(&child);
        }
        machine.run.children.add_applied(Arc::clone(&child));
        let replacement = ReplaceStuckPod::start(machine, &child)?;
        Ok(State::ReplacingPod(child, replacement.into()))
    }

    /// Returns `failure`, unless it only says that the namespace of a cluster-scoped parent's child is being deleted.
    /// Then the call returns the desired object, so that the reconciler goes on to its other namespaces.
    fn skip_namespace(&self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let desired = self.apply.desired();
        let is_cluster_scoped = machine.parent.key.namespace().is_empty();
        // Such a child may have a generated value, which the reconciler would take for stored. Its marker has no hash.
        let is_create_only = || desired.hash() == 0;
        let may_skip = machine.rules.form.is_reconciler() && is_cluster_scoped && !is_create_only();
        if !may_skip || failure.refusal() != Refusal::NamespaceTerminating {
            return Err(failure);
        }
        machine.run.children.add_terminating(self.id.key.namespace());
        machine.run_after(WAITING_INTERVAL);
        let content = ChildContent::Parsed(desired.initial().clone());
        Ok(State::ReadingSchema(machine.caches.child_state(self.id.clone(), content).into()))
    }

    /// True if the cache shows no owner for a state that has one on the server.
    fn hides_owner(&self, applied: &Applied) -> bool {
        let Some(cached) = &self.cached else { return false };
        let has_owner = match &applied.object {
            ChildObject::Cached => true,
            ChildObject::Parsed(object) => {
                let is_cached = metadata(object).resource_version() == Some(cached.identity().1.as_str());
                is_cached && metadata(object).owners().next().is_some() && !applied.is_contested
            }
            ChildObject::Response(_) => false,
        };
        has_owner && self.apply.desired().has_owner() && !cached.has_controller()
    }

    /// Makes the error of the call, and arranges a later run if no event would show that the name has become free.
    fn fail(&mut self, machine: &mut Machine<'_>, failure: ApplyFailure) -> Failure {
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

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Self::Output> {
        loop {
            self.state = match &mut self.state {
                State::ReadingClaims(claims, step) => {
                    if let Err(failure) = ready!(claims.advance(machine)) {
                        return Poll::Ready(Err(self.withhold(machine, failure)));
                    }
                    let step = step.take().expect("a state ends once");
                    self.check_rollout(machine, *step)?
                }
                State::AskingRollout(gate) => {
                    if let Err(failure) = ready!(gate.rollout.advance(machine)) {
                        return Poll::Ready(Err(self.withhold(machine, failure)));
                    }
                    if let Some(notice) = gate.creation.take() {
                        machine.notify(notice);
                    }
                    let step = gate.step.take().expect("a state ends once");
                    let events = mem::take(&mut gate.events);
                    self.take_step(machine, step, events)?
                }
                State::ReadingCache => {
                    let object = self.cached.as_ref().map_or(Ok(Value::Null), |cached| cached.to_json())?;
                    self.resume(machine, ApplyResponse::Cached(object))?
                }
                &mut State::Sending(sent) => {
                    let response = self.receive(sent, ready!(machine.response()));
                    self.resume(machine, response)?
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

/// Completes `child`, and finds the cache that is going to have it.
fn identify(machine: &Machine<'_>, child: Child) -> Result<(ChildRef, Desired), String> {
    let caches = machine.caches;
    let (mut desired, resource) = Desired::new(child, machine.parent, caches.kinds().map(|(_, kind)| kind.resource()))?;
    let key = desired.key.clone();
    let found = caches.kinds().find(|(_, cache)| cache.resource() == resource && would_cache(*cache, &desired));
    let Some((kind, cache)) = found else {
        return Err(format!("the namespace or selector of its informer excludes {} {key}", resource.kind));
    };
    if desired.runs_once() && cache.is_metadata_only() {
        return Err("run_once needs the Job's status, but its informer caches only metadata".into());
    }
    desired.selector = label_selector(cache);
    desired.lease.clone_from(&machine.rules.lease);
    Ok((ChildRef { kind, key }, desired))
}

/// Adds the child to those that the reconcile wants, and fails if it must not be written.
fn register(machine: &mut Machine<'_>, id: &ChildRef, desired: &Desired) -> Result<(), Failure> {
    open_call(machine, id)?;
    let is_first = !machine.run.children.is_stated(id);
    machine.run.children.state(id, desired).map_err(|why| Failure::Refused(cannot_apply(machine, id, why)))?;
    if is_first && machine.rules.form.is_reconciler() {
        let inputs = machine.run.reads.hash() ^ machine.parent.edition();
        check_stable_contents(machine, id, desired.fingerprint, inputs)?;
    }
    check_installed(machine, id)
}

/// True if `kind` would have the child. One outside its informer's scope would never be repaired or pruned.
fn would_cache(kind: &dyn ChildCache, desired: &Desired) -> bool {
    let body = desired.initial();
    let labels = label_selector(kind);
    let fields = kind.field_selector().and_then(|selector| selector.parse::<FieldSelector>().ok());
    kind.covers(desired.key.namespace())
        && labels.is_none_or(|selector| selector.matches_labels(|name| metadata(body).label(name)))
        && fields.iter().flat_map(FieldSelector::requirements).all(|requirement| {
            // The server may default a field that the body lacks.
            let value = requirement.field().split('.').fold(body, |value, name| &value[name]).as_str();
            value.is_none_or(|value| (value == requirement.value()) == requirement.is_equality())
        })
}

fn label_selector(kind: &dyn ChildCache) -> Option<LabelSelector> {
    kind.label_selector()?.parse().ok()
}
