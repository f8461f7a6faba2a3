//! [`ApplyChild`]: one call of `apply_child`. It runs an [`Apply`], and lets the rollout decide about each of its writes.
//!
//! ```text
//! Guarding ─► Gating ─► Sending, and again for each step
//!                └─► ReplacingPod ─► ReadingSchema ─► done
//! ```

use super::caches::{Cached, Caches, ChildCache, ChildContent, ChildRef, ChildState};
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
use crate::operator::children::{PERMISSION, PatchFormat, Purpose, Refusal, Setting};
use crate::operator::plan::ObjectName;
use crate::operator::rollout::{ChildWrite, RolloutEvent, child_id};
use crate::operator::view::metadata;
use crate::selector::{FieldSelector, LabelSelector};
use crate::time::Duration;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// How often to check whether a name has become free, if no event would show it.
pub(super) const NAME_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// One call of `apply_child`.
pub struct ApplyChild<'a> {
    id: ChildRef,
    kind: &'a dyn ChildCache,
    apply: Box<Apply<'a>>,
    state: State,
    cached: Option<Box<dyn Cached>>,
    /// The last state of the child before its deletion.
    deleted: Option<Box<dyn Cached>>,
    /// The failure of the last request, unless that was an apply.
    last_failure: Option<Failure>,
    /// The failure of the last apply, or of the dry run that stands in for it.
    apply_failure: Option<Failure>,
}

enum State {
    /// The claims of a StatefulSet are read before this step.
    Guarding(Box<GuardClaims>, Box<ApplyStep>),
    /// The rollout decides about the next step.
    Gating(Box<Gate>),
    Sending(Sent),
    ReplacingPod(Arc<ChildState>, Box<Option<ReplaceStuckPod>>),
    ReadingSchema(Arc<ChildState>),
}

/// A step that is a write, with the notices that are due if it goes ahead.
struct Gate {
    rollout: Option<AskRollout>,
    step: ApplyStep,
    events: Vec<ApplyEvent>,
    creation: Option<Notice>,
}

/// The kinds of requests whose responses are treated differently.
#[derive(Clone, Copy, PartialEq)]
enum Sent {
    Apply,
    Schema,
    Other,
}

impl<'a> ApplyChild<'a> {
    /// Starts an [announced](super::Reconcile::announce_call) call. `caches` and `parent` are those of `machine`, for the whole
    /// call. `is_parent_alive` is false if the cache has shown since that the parent is gone or being deleted.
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
        admit(machine, &id, &desired)?;
        let mode = match machine.run.is_plan() {
            _ if !is_parent_alive || machine.lifecycle().is_leaving() => ApplyMode::ReadOnly,
            true => ApplyMode::Plan,
            false => ApplyMode::Write,
        };
        if !desired.has_owner() {
            watch(machine, &id);
        }
        let resource = kind.resource();
        let created =
            machine.rules.form.is_reconciler().then(|| machine.memory.created().past(parent, resource, &id.key));
        let parent_resource = &caches.rules().parents;
        let setting = Setting { parent, parent_resource, resource, mode, lists: kind.lists(), created };
        let record = machine.memory.child(&id);
        record.is_disposable = desired.has_disposable_claims();
        let deleted = record.deleted.take();
        let is_left_out = mem::take(&mut record.is_left_out);
        let cached = kind.get(&id.key);
        let entry = match (cached.as_deref().map(Cached::identity), &deleted) {
            _ if kind.is_undecodable(&id.key) => CacheEntry::Undecodable,
            (Some((uid, version)), _) => CacheEntry::Present { uid, version },
            (None, Some(deleted)) => CacheEntry::Deleted(deleted.to_json()?),
            // As with an object that does not decode, only the server can tell its state.
            (None, None) if is_left_out => CacheEntry::Undecodable,
            (None, None) => CacheEntry::Missing,
        };
        let mut apply = Box::new(Apply::new(setting, desired, record.memory.clone()));
        let step = apply.start(machine.clocks.now, entry);
        let state = State::Sending(Sent::Other);
        let mut call = ApplyChild { id, kind, apply, state, cached, deleted, last_failure: None, apply_failure: None };
        call.state = call.guard(machine, step)?;
        Ok(call)
    }

    /// Reads the claims before the rollout is asked, so that a write which is withheld takes no slot.
    fn guard(&mut self, machine: &mut Machine<'_>, mut step: ApplyStep) -> Result<State, Failure> {
        let claims = self.protect_data(machine, &mut step);
        if claims.is_empty() { self.gate(machine, step) } else { Ok(State::Guarding(claims.into(), step.into())) }
    }

    /// Asks the rollout about `step` if it is a write, and otherwise takes it.
    fn gate(&mut self, machine: &mut Machine<'_>, step: ApplyStep) -> Result<State, Failure> {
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
        let rollout = AskRollout::require_slot(machine, event).inspect_err(|_| self.keep_deleted(machine))?;
        Ok(State::Gating(Box::new(Gate { rollout, step, events, creation })))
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

    /// Nothing was written, so the last state of a deleted child is still needed.
    fn keep_deleted(&mut self, machine: &mut Machine<'_>) {
        let record = machine.memory.child(&self.id);
        record.deleted = record.deleted.take().or(self.deleted.take());
    }

    fn take_step(
        &mut self,
        machine: &mut Machine<'_>,
        step: ApplyStep,
        events: Vec<ApplyEvent>,
    ) -> Result<State, Failure> {
        machine.memory.child(&self.id).memory.clone_from(self.apply.memory());
        for event in events {
            self.handle(machine, event);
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
            ApplyRequest::ReadCache => {
                let object = self.cached.as_ref().map_or(Ok(Value::Null), |cached| cached.to_json())?;
                return self.resume(machine, ApplyResponse::Cached(object));
            }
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

    /// Keeps the failure in a response for the result of the call.
    fn receive(&mut self, sent: Sent, response: Response) -> ApplyResponse {
        if sent == Sent::Schema {
            return ApplyResponse::Schema(response.ok().and_then(|_| self.kind.immutable_fields()));
        }
        self.last_failure = None;
        ApplyResponse::Server(response.map_err(|failure| {
            let place = if sent == Sent::Apply { &mut self.apply_failure } else { &mut self.last_failure };
            place.insert(failure).refusal()
        }))
    }

    fn resume(&mut self, machine: &mut Machine<'_>, response: ApplyResponse) -> Result<State, Failure> {
        let step = self.apply.resume(machine.clocks.now, response);
        self.guard(machine, step)
    }

    fn handle(&self, machine: &mut Machine<'_>, event: ApplyEvent) {
        let key = &self.id.key;
        let kind = &self.kind.resource().kind;
        let name = || ObjectName::new(self.kind.resource(), key.clone());
        let is_planned_change =
            matches!(event, ApplyEvent::Planned(_)) && self.apply.alteration() == Alteration::Change;
        if is_planned_change || event == ApplyEvent::Writing(Alteration::Change) {
            warn_of_unstaged_change(machine, &self.id);
        }
        match event {
            ApplyEvent::Writing(_) => machine.run.turn_mut().child_written(),
            ApplyEvent::Adopted(reason) => machine.child_changed(ChildEffect::Adopted, kind, key, reason),
            ApplyEvent::Repaired(reason) => machine.child_changed(ChildEffect::Repaired, kind, key, reason),
            ApplyEvent::Recreated(reason) => machine.child_changed(ChildEffect::Recreated, kind, key, reason),
            ApplyEvent::Rewritten(rival) => {
                machine.notify(Notice::ChildRewritten { kind: self.id.kind, key: key.clone(), rival });
            }
            ApplyEvent::HasExisted { name, text } => machine.memory.created_mut().insert(machine.parent, name, text),
            ApplyEvent::Warning(warning) => machine.notify(Notice::Mistake(warning)),
            ApplyEvent::RunAfter(delay) => machine.run_after(delay),
            ApplyEvent::NameNotWatched => machine.run_after(NAME_POLL_INTERVAL),
            ApplyEvent::Planned(write) => machine.notify(Notice::Planned(name(), write)),
            ApplyEvent::Unchecked => {
                let failure = self.last_failure.as_ref().or(self.apply_failure.as_ref());
                let cause = failure.map(Failure::cause).unwrap_or_default();
                machine.notify(Notice::PlanIncomplete(format!("the dry run of {} failed: {cause}", name())));
            }
            ApplyEvent::UncheckedNulls => {
                let reason = format!("a dry run cannot show how the nulls in {} are stored", name());
                machine.notify(Notice::PlanIncomplete(reason));
            }
        }
    }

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
        machine.run.children_mut().add_applied(Arc::clone(&child));
        let replacement = ReplaceStuckPod::start(machine, &child)?;
        Ok(State::ReplacingPod(child, replacement.into()))
    }

    /// Lets a cluster-scoped parent go on after a namespace that is being deleted. The call returns the desired object,
    /// unless that may have a generated value, which the reconciler would take for stored.
    fn skip_namespace(&self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let desired = self.apply.desired();
        let may_skip =
            machine.rules.form.is_reconciler() && machine.parent.key.namespace().is_empty() && desired.hash() != 0;
        if !may_skip || failure.refusal() != Refusal::NamespaceTerminating {
            return Err(failure);
        }
        machine.run.children_mut().add_terminating(self.id.key.namespace());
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

    fn fail(&mut self, machine: &mut Machine<'_>, failure: ApplyFailure) -> Failure {
        let is_name_in_use = matches!(failure, ApplyFailure::NameTaken(_) | ApplyFailure::Terminating);
        // The object may be outside the informer's selector, and a relist does not show that a filtered one has gone.
        if is_name_in_use && self.kind.get(&self.id.key).is_none() {
            machine.memory.child(&self.id).is_left_out = self.kind.is_filtered();
            machine.run_after(NAME_POLL_INTERVAL);
        }
        let last = self.last_failure.take();
        let refused = self.apply_failure.take();
        let mut refused = refused.unwrap_or_else(|| Failure::Refused("the request for a child has failed".into()));
        let cannot = |why: &str| cannot(machine, &self.id, why);
        let not_recreated =
            |why: &str| Failure::Refused(cannot(&format!("it was not recreated, because {why}; {refused}")));
        match failure {
            ApplyFailure::Request => last.unwrap_or(refused),
            ApplyFailure::Refused(advice) => {
                if let (Failure::Driver(error), Some(advice)) = (&mut refused, advice) {
                    error.advise(advice);
                }
                refused
            }
            ApplyFailure::NotRecreated(why) => not_recreated(why),
            ApplyFailure::InvalidReplacement => {
                not_recreated(&format!("a dry run failed: {}", last.as_ref().unwrap_or(&refused)))
            }
            ApplyFailure::NameTaken(why) => Failure::NameTaken(cannot(&why)),
            ApplyFailure::Terminating => {
                Failure::TryAgain(cannot("it is being deleted, and is created again afterwards"))
            }
            ApplyFailure::Lost { note } => {
                let message = cannot(&format!(
                    "it is missing, and a new one would not have its data; restore it, or allow a new one with \
                     `kubectl annotate --overwrite {} {note}={PERMISSION}`",
                    machine.kubectl_name()
                ));
                machine.run.children_mut().add_lost(note, message.clone());
                Failure::Refused(message)
            }
            ApplyFailure::ParentChanged => machine.parent_changed(),
            ApplyFailure::TryAgain(why) => Failure::TryAgain(cannot(&why)),
            ApplyFailure::BadResponse => Failure::Refused(cannot("the response is not an object")),
        }
    }
}

impl Procedure for ApplyChild<'_> {
    type Output = Arc<ChildState>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Self::Output> {
        loop {
            self.state = match &mut self.state {
                State::Guarding(claims, step) => {
                    let result = ready!(claims.advance(machine));
                    let step = mem::replace(&mut **step, ApplyStep::Fail(ApplyFailure::Request));
                    result.inspect_err(|_| self.keep_deleted(machine))?;
                    self.gate(machine, step)?
                }
                State::Gating(gate) => {
                    let result = ready!(gate.rollout.advance(machine));
                    let step = mem::replace(&mut gate.step, ApplyStep::Fail(ApplyFailure::Request));
                    let events = mem::take(&mut gate.events);
                    let creation = gate.creation.take();
                    result.inspect_err(|_| self.keep_deleted(machine))?;
                    if let Some(notice) = creation {
                        machine.notify(notice);
                    }
                    self.take_step(machine, step, events)?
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
                    machine.run.calls_mut().finish(Some(&self.id));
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
fn admit(machine: &mut Machine<'_>, id: &ChildRef, desired: &Desired) -> Result<(), Failure> {
    open_call(machine, id)?;
    let is_first = !machine.run.children().is_stated(id);
    machine.run.children_mut().state(id, desired).map_err(|why| Failure::Refused(cannot(machine, id, why)))?;
    if is_first && machine.rules.form.is_reconciler() {
        check_churn(machine, id, desired.fingerprint, machine.run.reads().hash() ^ machine.parent.edition())?;
    }
    check_installed(machine, id)
}

pub(super) fn open_call(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    if machine.rules.form.is_reconciler() && (machine.run.has_returned() || machine.run.has_ended()) {
        return Err(refuse_late_call(machine, id));
    }
    machine.run.calls_mut().name_child(id);
    Ok(())
}

pub(super) fn check_churn(machine: &mut Machine<'_>, id: &ChildRef, contents: u64, inputs: u64) -> Result<(), Failure> {
    let record = machine.memory.child(id);
    if record.churn.is_explained(contents, inputs) {
        record.memory.writes = None;
    }
    let why = "each reconcile gives it other contents; a generated value needs Child::create_only";
    if record.churn.admit(contents, inputs) { Ok(()) } else { Err(Failure::TryAgain(cannot(machine, id, why))) }
}

pub(super) fn check_installed(machine: &mut Machine<'_>, id: &ChildRef) -> Result<(), Failure> {
    let absent = match machine.caches.kind(id.kind) {
        kind if kind.is_absent() => kind.resource(),
        _ if machine.caches.are_parents_absent() => &machine.rules.parents,
        _ => return Ok(()),
    };
    machine.run.calls_mut().finish(Some(id));
    Err(Failure::NotInstalled(absent.to_string()))
}

/// A reconciler that has returned before this call was not complete, so its parent runs again, and fails. After an error or a
/// timeout, a task that it would have awaited may rightly be left.
fn refuse_late_call(machine: &mut Machine<'_>, id: &ChildRef) -> Failure {
    if machine.run.has_returned() && !machine.parent.is_terminating && machine.memory.add_late_call(machine.parent, id)
    {
        machine.run_after(Duration::ZERO);
    }
    late_call(machine, id)
}

pub(super) fn late_call(machine: &Machine<'_>, id: &ChildRef) -> Failure {
    let why = "the reconcile has ended before the call of apply_child; await the task that makes it";
    Failure::Refused(cannot(machine, id, why))
}

pub(super) fn watch(machine: &Machine<'_>, id: &ChildRef) {
    if !machine.run.has_ended() {
        machine.caches.kind(id.kind).watch(&machine.parent.key, &id.key);
    }
}

pub(super) fn cannot(machine: &Machine<'_>, id: &ChildRef, why: &str) -> String {
    format!("cannot apply {} {}: {why}", machine.caches.resource(id).kind, id.key)
}

/// A child outside its informer's scope would never be repaired or pruned.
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
