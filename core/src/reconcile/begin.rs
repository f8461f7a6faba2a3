//! [`Begin`]: what precedes the user's function.
//!
//! ```text
//! SavingReport ─► Rereading ─┬─► ReadingSchemas ─► AddingFinalizer ─► RetiringFinalizers ─► ReadingNotes ─► RewritingNotes
//!                            └─ the parent is leaving ─► FindingFinalizers ─► ReportingFinalizers
//! ```
//!
//! Each state sends a request only if one is needed. A parent is *leaving* if it is being deleted, or if
//! `Controller::only` rejects it. *Notes* are annotations of the parent that record which children were created.

use super::caches::Cached;
use super::failure::{ErrorClass, Failure};
use super::io::{Notice, Request, dynamic};
use super::lifecycle::Task;
use super::machine::{Machine, Outcome, Procedure};
use super::report::WriteReport;
use super::rollout::creation_note;
use super::status_memory::UnsavedReport;
use crate::controller::End;
use crate::object::{DynamicObject, Meta, Obj, Object};
use crate::operator::Readiness;
use crate::operator::children::Parent;
use crate::operator::rollout::{CANARY, CREATION_NOTE, ROLLOUT_ANNOTATION, ROLLOUT_FIELDS};
use crate::operator::status::StatusReport;
use crate::operator::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// The start of a reconcile that the library concludes. Its result is `None` if there is no function to call.
pub struct Begin<'a> {
    cached: &'a dyn Cached,
    /// The parent, once it was read or written.
    newer: Option<Obj<DynamicObject>>,
    state: State<'a>,
}

/// The user's function to call, and its argument.
pub struct Begun {
    /// The function.
    pub function: Function,
    /// The parent, if it was read or written since it was taken from the cache.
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
    /// The status fields that an earlier run could not write are written.
    SavingReport(Box<WriteReport<'a>>, Box<UnsavedReport>),
    /// The parent is read, because the cache may lack some of its status.
    Rereading,
    ReadingSchemas,
    AddingFinalizer {
        has_note: bool,
    },
    RetiringFinalizers,
    /// The parent is read, because it lacks an annotation that records a created child.
    ReadingNotes,
    RewritingNotes,
    /// A leaving parent is read, because its cached finalizers may be outdated or hidden by a transform.
    FindingFinalizers,
    /// `Ready` is written, to name the finalizers of others.
    ReportingFinalizers(Box<WriteReport<'a>>),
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
        let mut begin = Begin { cached, newer: None, state: State::Done };
        begin.state = begin.save_earlier_report(machine)?;
        Ok(begin)
    }

    /// Begins the reconcile of a parent that does not fit its type. No function can be called, but it gets a status.
    pub fn undecodable(machine: &mut Machine<'_>, stored: &'a dyn Cached) -> Self {
        let mut begin = Begin { cached: stored, newer: None, state: State::Done };
        begin.state = if machine.parent.is_terminating { begin.choose_task(machine) } else { rewrite_notes(machine) };
        begin
    }

    /// Writes the status fields that an earlier run could not. Without them, the reconciler would repeat what they
    /// record, such as creating a resource outside the cluster.
    fn save_earlier_report(&mut self, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        if let Some(mut unsaved) = machine.memory.status.take_unsaved(machine.parent) {
            unsaved.report.rebase(&self.cached.to_json()?["status"]);
            if unsaved.report.has_unsaved_fields() {
                *machine.run.reported() = unsaved.report.clone();
                let is_newly_deleted = machine.parent.is_terminating && !unsaved.was_terminating;
                unsaved.predates_edit |= is_newly_deleted || unsaved.generation != machine.parent.generation;
                machine.run.set_report_predates_edit(unsaved.predates_edit);
                return Ok(State::SavingReport(WriteReport::new(self.cached, unsaved.report.clone(), None), unsaved));
            }
        }
        self.read_past_old_schema(machine)
    }

    /// Reads the parent if the cache lacks a field that was once dropped. A watch that began before the CRD was updated
    /// goes on pruning by the old schema for some seconds, and the cache keeps that copy until the parent changes
    /// again.
    fn read_past_old_schema(&mut self, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        if machine.memory.status.lacks_dropped(self.cached)? {
            return Ok(machine.send(Request::ReadParent, State::Rereading));
        }
        Ok(self.choose_task(machine))
    }

    /// Goes on towards the reconciler, or for a leaving parent finds out whether a cleanup is due.
    fn choose_task(&mut self, machine: &mut Machine<'_>) -> State<'a> {
        if !machine.lifecycle().is_leaving() {
            machine.memory.cancel_cleanup();
            // After a restart, a child without a status would otherwise not be ready until it is applied.
            return machine.read_schemas(|_, kind| !kind.is_absent(), State::ReadingSchemas);
        }

        machine.memory.created.observe(machine.parent);
        let cached = self.cached.finalizers();
        // A transform may have dropped the list. The cache may also still show a finalizer that was removed.
        let may_be_hidden = cached.is_empty() && machine.parent.is_terminating;
        let has_cleanup = machine.rules.policy.finalizers().any(|own| may_be_hidden || cached.contains(&own.as_str()));
        if (has_cleanup || owes_cleanup(machine)) && !machine.run.is_plan() {
            if let Some(wait) = machine.run.queue_wait {
                machine.memory.cleanup_time().left_queue(wait);
            }
            return machine.send(Request::ReadParent, State::FindingFinalizers);
        }
        self.report_finalizers(machine, &cached)
    }

    /// Makes this the run of a cleanup, if the parent on the server has one of the controller's finalizers, or if it
    /// [owes a cleanup](owes_cleanup) without one.
    fn finalizers_found(&mut self, machine: &mut Machine<'_>, live: Obj<DynamicObject>) -> State<'a> {
        let present = Cached::finalizers(&live);
        if machine.rules.policy.finalizers().any(|own| present.contains(&own.as_str())) {
            // From now on, removing the finalizer by hand means to skip the cleanup.
            machine.memory.rely_on_finalizer();
        } else if !owes_cleanup(machine) {
            return self.report_finalizers(machine, &present);
        }
        machine.memory.cleanup_time().mark_active(machine.clocks.now);
        machine.run.set_task(Task::Cleanup(live.clone()));
        self.newer = Some(live);
        State::Done
    }

    /// Ends without a cleanup. Nothing reconciles a terminating parent any more, so its `Ready` names the `others`, the
    /// finalizers that it waits for.
    fn report_finalizers(&self, machine: &mut Machine<'_>, others: &[&str]) -> State<'a> {
        if !machine.parent.is_terminating {
            return State::Done;
        }
        machine.run.set_task(Task::Nothing);
        if others.is_empty() {
            return State::Done;
        }
        let message = format!("it is being deleted, and waits for the finalizer {}", others.join(" and "));
        let ready = Readiness::in_progress("Terminating", message).into();
        State::ReportingFinalizers(WriteReport::new(self.cached, StatusReport::default(), Some(ready)))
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

    /// Removes the finalizers of earlier releases. It follows the addition, so that a renamed finalizer is never
    /// missing.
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
        self.newer.clone().map_or_else(|| to_object(machine, &self.cached.to_json()?), Ok)
    }

    /// Chooses the user's function for the task, and its argument.
    fn finish(&mut self, machine: &mut Machine<'_>) -> Result<Option<Begun>, Failure> {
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
        // The function sees the fields that the server keeps dropping or refusing, so that it does not repeat what they
        // record.
        if let Some(newer) = self.newer.as_mut().filter(|_| machine.run.reported().has_unsaved_fields()) {
            let mut parent = newer.to_json()?;
            machine.run.reported().restore_unsaved(&mut parent["status"]);
            *newer = to_object(machine, &parent)?;
        }
        Ok(Some(Begun { function, newer: self.newer.take() }))
    }
}

impl Procedure for Begin<'_> {
    type Output = Option<Begun>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Option<Begun>> {
        let parent = machine.parent;
        loop {
            self.state = match &mut self.state {
                State::SavingReport(write, unsaved) => match ready!(write.advance(machine)) {
                    Ok(_) => {
                        machine.run.set_report_predates_edit(false);
                        machine.send(Request::ReadParent, State::Rereading)
                    }
                    Err(failure) => match after_failed_save(machine, unsaved, &failure) {
                        AfterFailedSave::Fail => return Poll::Ready(Err(failure)),
                        AfterFailedSave::KeepInMemory => machine.send(Request::ReadParent, State::Rereading),
                        AfterFailedSave::Discard => {
                            *machine.run.reported() = StatusReport::default();
                            machine.run.set_report_predates_edit(false);
                            self.read_past_old_schema(machine)?
                        }
                    },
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
                    self.add_finalizer(machine, true)?
                }
                &mut State::AddingFinalizer { has_note } => match ready!(machine.response()) {
                    // The rejection may be of the note alone, and the rollout can do without it.
                    Err(failure) if has_note && failure.is(ErrorClass::Rejected) => {
                        self.add_finalizer(machine, false)?
                    }
                    response => {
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
                State::Done => return Poll::Ready(self.finish(machine)),
            };
        }
    }
}

/// What becomes of the status fields of an earlier run, if they still cannot be written.
enum AfterFailedSave {
    /// The run fails before the user's function, which could otherwise do more work that nothing records.
    Fail,
    /// The user's function is called, and sees the fields in its parent.
    KeepInMemory,
    /// The reconciler is called without the fields.
    Discard,
}

fn after_failed_save(machine: &Machine<'_>, unsaved: &UnsavedReport, failure: &Failure) -> AfterFailedSave {
    let parent = machine.parent;
    let has_cleanup = parent.is_terminating && machine.rules.policy.finalizers().next().is_some();
    if has_cleanup && unsaved.predates_edit {
        // The deletion must not wait for the reconciler's fields. If only the cleanup's own fields are unsaved, they
        // are written first, because it may rely on them, as on the name of a last backup.
        return AfterFailedSave::KeepInMemory;
    }
    if !failure.is(ErrorClass::Rejected) {
        return AfterFailedSave::Fail;
    }

    if unsaved.was_refused {
        // The values are invalid. After an edit, the reconciler may report others.
        let is_edited = unsaved.generation != parent.generation && !parent.is_terminating;
        return if is_edited { AfterFailedSave::Discard } else { AfterFailedSave::KeepInMemory };
    }
    // If the CRD requires a field, `Ready` alone is rejected too, and only the reconciler can replace invalid values.
    // No edit cures a missing permission.
    if unsaved.predates_edit && !failure.is_forbidden() { AfterFailedSave::KeepInMemory } else { AfterFailedSave::Fail }
}

/// True for a canary that has yet to complete the controller's revision.
fn is_outdated_canary(machine: &Machine<'_>, cached: &dyn Cached) -> bool {
    let Some(fleet) = machine.caches.fleet() else { return false };
    cached.label(ROLLOUT_ANNOTATION) == Some(CANARY)
        && !machine.lifecycle().is_leaving()
        && !fleet.state(&machine.parent.key).is_some_and(|state| fleet.rules().has_completed(&state))
}

/// An edit can select a parent again, and a restore of etcd can undo its deletion.
fn is_still_leaving(parent: &Parent, live: &Value) -> bool {
    if parent.is_terminating { parent.confirm_deletion(Some(live)).is_some() } else { parent.confirm(live).is_some() }
}

/// True for a deselected parent whose cleanup is due even if an edit has removed the finalizer.
fn owes_cleanup(machine: &Machine<'_>) -> bool {
    machine.lifecycle().is_deselected() && machine.memory.owes_cleanup(machine.parent)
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
