//! [`Begin`]: what precedes the user's function.
//!
//! ```text
//! SavingReport ─► Rereading ─┬─► ReadingSchemas ─► RecordingInstallation ─► AddingFinalizer ─► RetiringFinalizers
//!                            │                                               ─► ReadingNotes ─► RewritingNotes
//!                            └─ the parent is leaving ─► FindingFinalizers ─► ReportingFinalizers, WarningOfDeletion
//!                                                                                or RestoringRecord ─► RestoringFinalizer
//! ```
//!
//! `ReadingNamespace` ends both paths if the parent may have children elsewhere.
//!
//! Each state sends a request only if one is needed. A parent is *leaving* if it is being deleted, or if
//! `Controller::only` rejects it. No cleanup runs for a living parent of the program's own kind.
//! *Notes* are annotations of the parent that record which children were created.

use super::caches::Cached;
use super::failure::{ErrorClass, Failure};
use super::installation::{hanging_deletion, has_children_to_prune, is_left_to_other, recording};
use super::io::{Limitation, Notice, Request, dynamic};
use super::machine::{Machine, Procedure, StepResult};
use super::report::WriteReport;
use super::rollout::creation_note;
use super::task::Task;
use super::unsaved::{SaveEarlierReport, Saved};
use crate::End;
use crate::Readiness;
use crate::children::Parent;
use crate::rollout::{CANARY, CREATION_NOTE, ROLLOUT_ANNOTATION, ROLLOUT_FIELDS};
use crate::status::StatusReport;
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::object::{DynamicObject, Meta, Obj, Object};
use serde_json::Value;

/// The start of a reconcile that the library concludes. Its result is `None` if there is no function to call.
pub struct Begin<'a> {
    cached: &'a dyn Cached,
    /// The parent for the user's function, once it was read or has got the finalizer.
    newer: Option<Obj<DynamicObject>>,
    /// The parent, if the last write has recorded the installation. The function does not get it, because it has not
    /// passed through the informer's transform.
    recorded: Option<Obj<DynamicObject>>,
    /// Why the earlier report of a leaving parent is not saved. It fails the run once the task is chosen, so that the
    /// deadline of a cleanup applies.
    unsaved: Option<Failure>,
    state: State<'a>,
}

/// The user's function to call, and its argument.
pub struct Begun {
    /// The function.
    pub function: Function,
    /// The parent, if it was read or has got the finalizer since it was taken from the cache.
    pub newer: Option<Obj<DynamicObject>>,
}

/// One of the user's functions.
#[derive(Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Function {
    Reconciler,
    Cleanup,
}

enum State<'a> {
    SavingReport(SaveEarlierReport<'a>),
    /// The parent is read, because the cache may lack some of its status.
    Rereading,
    ReadingSchemas,
    RecordingInstallation,
    AddingFinalizer {
        has_note: bool,
    },
    RetiringFinalizers,
    /// The parent is read, because it lacks an annotation that records a created child.
    ReadingNotes,
    RewritingNotes,
    /// The parent's Namespace is read, because it is the owner of the children elsewhere.
    ReadingNamespace,
    /// A leaving parent is read, because its cached finalizers may be outdated or hidden by a transform.
    FindingFinalizers,
    /// `Ready` is written, to name the finalizers of others.
    ReportingFinalizers(Box<WriteReport<'a>>),
    /// An Event says that a deleted parent waits for another installation.
    WarningOfDeletion,
    /// The installation is recorded on this deselected parent, before it gets its finalizer back.
    RestoringRecord(Obj<DynamicObject>),
    /// The edit that has deselected the parent has also removed the finalizer, which its deletion will need.
    RestoringFinalizer,
    Done,
}

impl<'a> Begin<'a> {
    /// Begins the reconcile of `cached`. `is_selected` is false if `Controller::only` rejects it.
    pub fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached, is_selected: bool) -> Result<Self, Failure> {
        if !is_selected {
            machine.run.deselect();
            if let Some(fleet) = machine.caches.fleet() {
                fleet.with_slots(&mut |slots, _| slots.forget(&machine.parent.key));
            }
        }
        if is_outdated_canary(machine, cached) {
            // A failed run has no rank. In the backlog, its retry could come after the first slot is given out.
            machine.notify(Notice::UrgentRetry);
        }
        let mut begin = Begin { cached, newer: None, recorded: None, unsaved: None, state: State::Done };
        begin.state = match SaveEarlierReport::start(machine, cached)? {
            Some(save) => State::SavingReport(save),
            None => begin.read_past_old_schema(machine)?,
        };
        Ok(begin)
    }

    /// Begins the reconcile of a parent that does not fit its type. No function can be called, but it gets a status.
    pub fn undecodable(machine: &mut Machine<'_>, stored: &'a dyn Cached) -> Self {
        let mut begin = Begin { cached: stored, newer: None, recorded: None, unsaved: None, state: State::Done };
        begin.state = if machine.parent.is_terminating { begin.choose_task(machine) } else { rewrite_notes(machine) };
        begin
    }

    /// Reads the parent if the cache lacks a field that was once dropped. A watch that began before the CRD was updated
    /// goes on pruning by the old schema for some seconds, and the cache keeps that copy until the next change.
    fn read_past_old_schema(&mut self, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        if machine.memory.status.lacks_dropped(self.cached)? {
            return Ok(machine.send(Request::ReadParent, State::Rereading));
        }
        Ok(self.choose_task(machine))
    }

    /// Goes on towards the reconciler, or for a leaving parent finds out whether a cleanup is due.
    fn choose_task(&mut self, machine: &mut Machine<'_>) -> State<'a> {
        if !machine.is_parent_leaving() {
            machine.memory.cancel_cleanup();
            // After a restart, a child without a status would otherwise not be ready until it is applied.
            return machine.read_schemas(|_, kind| !kind.is_absent(), State::ReadingSchemas);
        }
        machine.memory.created.observe(machine.parent);
        if is_left_to_other(machine, self.cached) {
            return leave_to_other_installation(machine, self.cached);
        }

        if machine.rules.policy.defers_cleanup(machine.parent.is_terminating) {
            if has_own_finalizer(machine, self.cached) {
                return defer_cleanup(machine);
            }
            return if owes_cleanup(machine) {
                machine.send(Request::ReadParent, State::FindingFinalizers)
            } else {
                State::Done
            };
        }

        if self.may_need_cleanup(machine) && !machine.run.is_plan() {
            if let Some(since) = machine.run.waiting_since {
                machine.memory.cleanup_time().left_queue(machine.clocks.now, since);
            }
            return machine.send(Request::ReadParent, State::FindingFinalizers);
        }
        self.report_finalizers(machine, &self.cached.finalizers())
    }

    /// False if the cache and the memory show that a leaving parent has no cleanup. Otherwise only the server can tell.
    fn may_need_cleanup(&self, machine: &Machine<'_>) -> bool {
        let cached = self.cached.finalizers();
        // Something holds a terminating parent, so an empty list may be the work of a transform.
        let may_be_hidden = cached.is_empty() && machine.parent.is_terminating;
        let may_have = |own: &String| may_be_hidden || cached.contains(&own.as_str());
        machine.rules.policy.finalizers().any(may_have) || owes_cleanup(machine)
    }

    /// Makes this the run of a cleanup, if the parent on the server has one of the controller's finalizers, or if it
    /// [owes a cleanup](owes_cleanup) without one.
    fn finalizers_found(&mut self, machine: &mut Machine<'_>, live: Obj<DynamicObject>) -> State<'a> {
        if is_left_to_other(machine, &live) {
            return leave_to_other_installation(machine, &live);
        }
        if machine.rules.policy.defers_cleanup(machine.parent.is_terminating) {
            // An edit that removes the finalizer, such as `kubectl replace`, mostly removes the record too.
            return match recording(machine, &live) {
                Some(request) => machine.send(request, State::RestoringRecord(live)),
                None => restore_finalizer(machine, live),
            };
        }
        if has_own_finalizer(machine, &live) {
            // From now on, removing the finalizer by hand means to skip the cleanup.
            machine.memory.rely_on_finalizer();
        } else if !owes_cleanup(machine) {
            return self.report_finalizers(machine, &Cached::finalizers(&live));
        }
        machine.memory.cleanup_time().mark_active(machine.clocks.now);
        machine.run.begin_cleanup(live.clone());
        self.newer = Some(live);
        State::Done
    }

    /// Ends without a cleanup. Nothing reconciles a terminating parent any more, so its `Ready` names the `others`, the
    /// finalizers that it waits for.
    fn report_finalizers(&self, machine: &mut Machine<'_>, others: &[&str]) -> State<'a> {
        if !machine.parent.is_terminating {
            return State::Done;
        }
        machine.run.leave_to_garbage_collector();
        if others.is_empty() {
            return State::Done;
        }
        let message = format!("it is being deleted, and waits for the finalizer {}", others.join(" and "));
        let ready = Readiness::in_progress("Terminating", message).into();
        State::ReportingFinalizers(WriteReport::new(self.cached, StatusReport::default(), Some(ready)))
    }

    /// Records the installation. That precedes the finalizer, for which another installation would run its cleanup.
    fn record_installation(&mut self, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        let parent: &dyn Cached = match &self.newer {
            Some(newer) => newer,
            None => self.cached,
        };
        match recording(machine, parent) {
            Some(request) => Ok(machine.send(request, State::RecordingInstallation)),
            None => self.add_finalizer(machine, true),
        }
    }

    /// Adds the finalizer if it is missing. With `may_note`, the same write stores the creation note of a new parent.
    fn add_finalizer(&mut self, machine: &mut Machine<'_>, may_note: bool) -> Result<State<'a>, Failure> {
        let finalizer = machine.rules.policy.finalizer.as_deref();
        let Some(name) = finalizer.filter(|name| !self.cached.finalizers().contains(name)) else {
            return self.retire_finalizers(machine);
        };
        let parent = self.latest(machine)?;
        // A second controller of the same parents must not replace the note of the first.
        let note = creation_note(machine).filter(|_| may_note && parent.metadata().annotation(CREATION_NOTE).is_none());
        let state = State::AddingFinalizer { has_note: note.is_some() };
        Ok(machine.send(Request::AddFinalizer { parent, name: name.into(), note }, state))
    }

    /// Removes the finalizers of earlier releases. It follows the addition, so a renamed finalizer is never missing.
    fn retire_finalizers(&mut self, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        let mut names: Vec<String> = machine.rules.policy.retired_finalizers.clone();
        names.retain(|name| self.cached.finalizers().contains(&name.as_str()));
        if names.is_empty() {
            return Ok(rewrite_notes(machine));
        }
        let parent = self.latest(machine)?;
        Ok(machine.send(Request::RemoveFinalizers { parent, names }, State::RetiringFinalizers))
    }

    fn latest(&self, machine: &Machine<'_>) -> Result<Obj<DynamicObject>, Failure> {
        let latest = self.recorded.as_ref().or(self.newer.as_ref());
        latest.cloned().map_or_else(|| to_object(machine, &self.cached.to_json()?), Ok)
    }

    /// Chooses the user's function for the task, and its argument.
    fn finish(&mut self, machine: &mut Machine<'_>) -> Result<Option<Begun>, Failure> {
        if let Some(failure) = self.unsaved.take() {
            return Err(failure);
        }
        let function = match machine.run.task() {
            Task::Reconcile => {
                machine.memory.reconciling(machine.parent, machine.rules.policy.finalizer.is_some());
                Function::Reconciler
            }
            Task::Cleanup(_) if machine.rules.policy.finalizer.is_some() => Function::Cleanup,
            Task::Cleanup(_) | Task::TearDown | Task::Nothing => {
                machine.run.returned(End::complete());
                return Ok(None);
            }
        };
        // The function sees the fields that the server keeps dropping, so that it does not repeat what they record. A
        // cleanup also sees those that it refuses.
        if let Some(newer) = self.newer.as_mut().filter(|_| machine.run.reported.has_unsaved_fields()) {
            let mut parent = newer.to_json()?;
            machine.run.reported.restore_unsaved(&mut parent["status"]);
            *newer = to_object(machine, &parent)?;
        }
        Ok(Some(Begun { function, newer: self.newer.take() }))
    }
}

impl Procedure for Begin<'_> {
    type Output = Option<Begun>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Option<Begun>> {
        let parent = machine.parent;
        loop {
            self.state = match &mut self.state {
                State::SavingReport(save) => match ready!(save.advance(machine)) {
                    Ok(Saved::OnServer | Saved::InMemory) => machine.send(Request::ReadParent, State::Rereading),
                    Ok(Saved::Nowhere) => self.read_past_old_schema(machine)?,
                    Err(failure) if machine.is_parent_leaving() => {
                        self.unsaved = Some(failure);
                        self.choose_task(machine)
                    }
                    Err(failure) => return Poll::Ready(Err(failure)),
                },
                State::Rereading => {
                    let stored = ready!(machine.stored_parent())?;
                    let unedited = stored.filter(|stored| metadata(stored).generation() == parent.generation);
                    let unedited = unedited.ok_or_else(|| machine.parent_changed())?;
                    self.newer = Some(to_object(machine, &unedited)?);
                    self.choose_task(machine)
                }
                State::ReadingSchemas => {
                    ready!(machine.completion())?;
                    self.record_installation(machine)?
                }
                State::RecordingInstallation => {
                    self.recorded = ready!(recorded_parent(machine))?;
                    self.add_finalizer(machine, true)?
                }
                &mut State::AddingFinalizer { has_note } => match ready!(machine.response()) {
                    // The rejection may be of the note alone, and the rollout can do without it.
                    Err(failure) if has_note && failure.is(ErrorClass::Rejected) => {
                        self.add_finalizer(machine, false)?
                    }
                    response => {
                        self.recorded = None;
                        let newer = self.newer.insert(dynamic(&response?, &machine.rules.parents)?);
                        if has_note {
                            machine.run.latest_parent.written(newer.masked(ROLLOUT_FIELDS)?);
                        }
                        self.retire_finalizers(machine)?
                    }
                },
                State::RetiringFinalizers => ready!(machine.completion()).map(|()| rewrite_notes(machine))?,
                State::ReadingNotes => {
                    let stored = ready!(machine.stored_parent())?.ok_or_else(|| machine.parent_changed())?;
                    let patch = machine.memory.created.restoration(parent, &stored);
                    patch.map_or(State::Done, |patch| machine.send(Request::PatchParent(patch), State::RewritingNotes))
                }
                State::RewritingNotes => ready!(machine.completion()).map(|()| State::Done)?,
                State::FindingFinalizers => match ready!(machine.stored_parent())? {
                    Some(live) if !is_still_leaving(parent, &live) => {
                        return Poll::Ready(Err(machine.parent_changed()));
                    }
                    Some(live) => self.finalizers_found(machine, to_object(machine, &live)?),
                    None => self.report_finalizers(machine, &[]),
                },
                State::ReportingFinalizers(write) => ready!(write.advance(machine)).map(|_| State::Done)?,
                State::WarningOfDeletion => ready!(machine.completion()).map(|()| State::Done)?,
                State::RestoringRecord(live) => {
                    let recorded = ready!(recorded_parent(machine))?;
                    restore_finalizer(machine, recorded.unwrap_or_else(|| live.clone()))
                }
                State::RestoringFinalizer => ready!(machine.completion()).map(|()| defer_cleanup(machine))?,
                State::Done if needs_namespace(machine) => machine.send(Request::GetNamespace, State::ReadingNamespace),
                State::Done => return Poll::Ready(self.finish(machine)),
                State::ReadingNamespace => {
                    match ready!(machine.object()) {
                        Ok(namespace) => machine.memory.home.remember(parent, &namespace),
                        // Few cleanups apply a child, so the others go on.
                        Err(_) if machine.is_parent_leaving() => {}
                        Err(failure) => return Poll::Ready(Err(failure)),
                    }
                    return Poll::Ready(self.finish(machine));
                }
            };
        }
    }
}

/// True if the user's function may apply a distant child, and the owner of that is not known.
fn needs_namespace(machine: &Machine<'_>) -> bool {
    matches!(machine.run.task(), Task::Reconcile | Task::Cleanup(_))
        && machine.caches.distant_kinds().next().is_some()
        && machine.memory.home.needs_read(machine.parent)
}

/// True for a canary that has yet to complete the controller's revision.
fn is_outdated_canary(machine: &Machine<'_>, cached: &dyn Cached) -> bool {
    let Some(fleet) = machine.caches.fleet() else { return false };
    cached.label(ROLLOUT_ANNOTATION) == Some(CANARY)
        && !machine.is_parent_leaving()
        && !fleet.state(&machine.parent.key).is_some_and(|state| fleet.rules().has_completed(&state))
}

fn has_own_finalizer(machine: &Machine<'_>, parent: &dyn Cached) -> bool {
    let present = parent.finalizers();
    machine.rules.policy.finalizers().any(|own| present.contains(&own.as_str()))
}

/// The response to the write that records the installation, or `None` if that write is not allowed.
fn recorded_parent(machine: &mut Machine<'_>) -> StepResult<Option<Obj<DynamicObject>>> {
    Poll::Ready(match ready!(machine.response()) {
        // The parent may be someone else's object, which a role or a policy protects.
        Err(failure) if failure.is_forbidden() || failure.is(ErrorClass::Rejected) => {
            report_missing_record(machine, &failure);
            Ok(None)
        }
        response => dynamic(&response?, &machine.rules.parents).map(Some),
    })
}

fn restore_finalizer<'a>(machine: &mut Machine<'_>, parent: Obj<DynamicObject>) -> State<'a> {
    let Some(name) = machine.rules.policy.finalizer.clone() else { return State::Done };
    machine.send(Request::AddFinalizer { parent, name, note: None }, State::RestoringFinalizer)
}

/// Goes on to prune the children of a deselected parent, and leaves its cleanup to its deletion.
fn defer_cleanup<'a>(machine: &mut Machine<'_>) -> State<'a> {
    // From now on, removing the finalizer by hand means to skip the cleanup.
    machine.memory.rely_on_finalizer();
    machine.notify(Notice::PlanCleanupDeferred);
    let message = "the operator no longer selects this object, so it prunes its children and does not reconcile it. Its \
                   outside resources stay until it is deleted";
    machine.run.warn_later(Readiness::failed("CleanupDeferred", message));
    State::Done
}

/// Ends without a teardown, because the deselected `parent` records another installation.
fn leave_to_other_installation<'a>(machine: &mut Machine<'_>, parent: &dyn Cached) -> State<'a> {
    machine.memory.rely_on_finalizer();
    machine.memory.cancel_cleanup();
    if has_children_to_prune(machine, parent) {
        return State::Done;
    }
    machine.run.leave_to_other_installation();
    // The other installation keeps the notes, and may remove one.
    machine.memory.created.retain(|_| false);
    match hanging_deletion(machine, parent) {
        Some(message) => machine.warn("OtherInstallation", message, State::WarningOfDeletion),
        None => State::Done,
    }
}

fn report_missing_record(machine: &mut Machine<'_>, failure: &Failure) {
    let message = format!(
        "{} {}: cannot record this installation, so another one with other members would tear the parent down: {failure}. \
         This is reported once",
        machine.rules.parents, machine.parent.key
    );
    machine.notify(Notice::Limited(Limitation::UnrecordedInstallation, message));
}

/// An edit can select a parent again, and a restore of etcd can undo its deletion.
fn is_still_leaving(parent: &Parent, live: &Value) -> bool {
    if parent.is_terminating { parent.confirm_deletion(Some(live)).is_some() } else { parent.confirm(live).is_some() }
}

/// True for a deselected parent whose cleanup is due even if an edit has removed the finalizer.
fn owes_cleanup(machine: &Machine<'_>) -> bool {
    machine.run.is_deselected() && machine.memory.owes_cleanup(machine.parent)
}

/// Writes again the notes of created children that an edit has removed, since the reconciler may end before it applies
/// those.
fn rewrite_notes<'a>(machine: &mut Machine<'_>) -> State<'a> {
    let lacks_a_note = machine.memory.created.observe(machine.parent);
    if lacks_a_note && !machine.run.is_plan() {
        machine.send(Request::ReadParent, State::ReadingNotes)
    } else {
        State::Done
    }
}

fn to_object(machine: &Machine<'_>, parent: &Value) -> Result<Obj<DynamicObject>, Failure> {
    dynamic(parent.to_string().as_bytes(), &machine.rules.parents)
}
