//! [`Reconcile`]: the state of one reconcile, and the calls that need no request.
//!
//! Each part of the state has its own type. `Reconcile` holds them, and has the queries that span several parts.

use super::caches::{Caches, ChildRef};
use super::calls::{Calls, FailedCall, Wait};
use super::children::{Children, is_same_resource};
use super::failure::{DriverError, ErrorClass, Failure};
use super::io::Notice;
use super::latest_parent::LatestParent;
use super::lifecycle::{Lifecycle, Task};
use super::memory::ParentMemory;
use super::status_memory::UnsavedReport;
use super::tracked_reads::TrackedReads;
use super::turn::Turn;
use crate::controller::concurrency::QueueWait;
use crate::controller::ending::ReconcileFacts;
use crate::controller::outcome::describe_failure;
use crate::controller::{End, Verdict};
use crate::object::{Key, KeyRef, Resource};
use crate::operator::Readiness;
use crate::operator::children::{Parent, Refusal};
use crate::operator::status::StatusReport;
use crate::time::Duration;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;

/// What one reconcile has done so far.
#[derive(Default)]
pub struct Reconcile {
    task: Task,
    /// `Controller::only` rejects the parent.
    is_deselected: bool,
    is_plan: bool,
    /// [`Caches::install_changes`] at the start.
    install_changes: u64,
    /// Set if the wait for a worker can extend the deadline of a cleanup.
    pub queue_wait: Option<QueueWait>,

    /// Which calls are unfinished or have failed.
    pub(super) calls: Calls,
    /// Which children are wanted.
    pub(super) children: Children,
    /// Which objects the reconciler has read.
    pub(super) reads: TrackedReads,
    /// Whether the rollout lets the children change.
    pub(super) turn: Turn,
    pub(super) latest_parent: LatestParent,
    /// The recovery instructions, once a write was withheld because a PersistentVolumeClaim is being deleted.
    deleted_claim: Option<String>,

    /// The status fields and conditions from `cx.report`.
    report: StatusReport,
    /// The server has rejected the reported fields.
    is_report_refused: bool,
    /// The report has unsaved fields from a run before the parent's spec was edited or its deletion began.
    report_predates_edit: bool,

    /// What the user's function has returned.
    returned: Option<End>,
    /// The reconcile is over, although a task that it has left behind may still make calls.
    has_ended: bool,

    /// Each one becomes an Event at the end of the reconcile.
    warnings: Vec<Readiness>,
    /// The driver takes them after each step.
    notices: Vec<Notice>,
}

/// How a reconcile of the older form ends under a rollout.
pub enum ManualEnd {
    /// With the reconciler's verdict.
    AsReturned,
    /// It is done, because its error says that the parent waits for a slot.
    Waiting,
    /// It has returned before `may_roll_out`, which counts as a pause.
    Paused,
}

/// What the driver calls.
impl Reconcile {
    /// Begins a reconcile. `caches` is `None` for a controller that keeps no state.
    pub fn new(caches: Option<&dyn Caches>, is_plan: bool) -> Self {
        Reconcile { is_plan, install_changes: caches.map_or(0, Caches::install_changes), ..Reconcile::default() }
    }

    /// Counts a call that has to succeed before anything is pruned, even if it never takes a step.
    pub fn announce_call(&mut self) {
        self.calls.announce();
    }

    /// Implements `cx.skip_child`.
    pub fn skip_child(&mut self, caches: Option<&dyn Caches>, resource: &Resource, key: &Key) -> Result<(), Failure> {
        let mut kinds = caches.iter().flat_map(|caches| caches.kinds());
        let result = match kinds.find(|(_, cache)| is_same_resource(cache.resource(), resource)) {
            None => Err("declare its kind with Controller::manages_kind"),
            Some((kind, cache)) if !cache.resource().namespaced => {
                self.children.skip(ChildRef { kind, key: Key::new("", key.name()) })
            }
            Some(_) if key.namespace().is_empty() => Err("its key needs a namespace"),
            Some((kind, _)) => self.children.skip(ChildRef { kind, key: key.clone() }),
        };
        let Err(why) = result else { return Ok(()) };
        // As after a failed apply, nothing is pruned even if the caller ignores the error.
        self.announce_call();
        Err(self.fail(Failure::Refused(format!("cannot skip {resource} {key}: {why}"))))
    }

    /// Gives access to what the reconciler has reported. An error fails the reconcile, even if it is ignored.
    pub fn report<R>(
        &mut self,
        caches: Option<&dyn Caches>,
        access: impl FnOnce(&mut StatusReport) -> Result<R, String>,
    ) -> Result<R, Failure> {
        let result = if !caches.is_some_and(|caches| caches.rules().form.is_reconciler()) {
            Err("the controller was not started with Controller::reconcile; use set_status".into())
        } else if self.has_ended {
            Err("the reconcile has ended".into())
        } else {
            access(&mut self.report)
        };
        result.map_err(|why| self.fail(Failure::Refused(format!("cannot report a status: {why}"))))
    }

    /// Records an object that any tracked read has returned, since a change of it explains new contents of a child.
    /// A child does not count, because its own writes change it.
    pub fn input_read(&mut self, memory: &ParentMemory, key: KeyRef<'_>, version: &str) {
        if !memory.has_child(key) {
            self.reads.add_to_hash(version);
        }
    }

    /// Records for the rollout that the reconciler reads this [version](super::input_version) of an object by name.
    pub fn read_input(&mut self, resource: &Resource, key: &Key, version: String) {
        self.reads.add_named(resource, key, version);
    }

    /// Makes the reconcile fail because an input could not be read, even if the reconciler goes on.
    pub fn read_failed(&mut self, error: &dyn DriverError) {
        if error.class() != ErrorClass::NotInstalled {
            self.reads.fail();
        }
        self.calls.fail(FailedCall { message: error.to_string(), class: error.class(), wait: None });
    }

    /// The reconciler or the cleanup has returned `end`.
    pub fn returned(&mut self, end: End) {
        self.returned = Some(end);
    }

    /// Decides about the `verdict` of a reconciler that calls `may_roll_out` itself.
    pub fn manual_end(&self, verdict: &Verdict) -> ManualEnd {
        if self.calls.has_deferred() && matches!(verdict, Verdict::Retry(_)) {
            ManualEnd::Waiting
        } else if !self.turn.has_asked() && describe_failure(verdict).is_none() {
            ManualEnd::Paused
        } else {
            ManualEnd::AsReturned
        }
    }

    /// Ends the reconcile. Its key can then run again.
    pub fn end(&mut self) {
        self.has_ended = true;
    }

    /// Takes the notices since the last call.
    pub fn take_notices(&mut self) -> Vec<Notice> {
        mem::take(&mut self.notices)
    }

    /// True if the parent has to wait, for the rollout or because a PersistentVolumeClaim is being deleted.
    pub fn awaits_rollout(&self) -> bool {
        self.turn.is_waiting()
    }

    /// True if a call has failed because the parent has to wait in the rollout.
    pub fn was_refused_a_slot(&self) -> bool {
        self.calls.has_deferred()
    }

    /// True if pruning has succeeded.
    pub fn has_pruned(&self) -> bool {
        self.children.has_pruned()
    }

    /// Each applied or skipped child, and whether it is meant to keep earlier values.
    pub fn wanted_children(&self) -> impl Iterator<Item = (&ChildRef, bool)> {
        self.children.wanted().map(|id| (id, self.children.keeps_values(id)))
    }
}

/// What the procedures see and do.
impl Reconcile {
    /// The status fields and conditions from `cx.report`.
    pub(super) fn reported(&mut self) -> &mut StatusReport {
        &mut self.report
    }

    pub(super) fn is_plan(&self) -> bool {
        self.is_plan
    }

    pub(super) fn task(&self) -> &Task {
        &self.task
    }

    pub(super) fn set_task(&mut self, task: Task) {
        self.task = task;
    }

    /// Records that `Controller::only` rejects the parent. The task may still become a cleanup.
    pub(super) fn deselect(&mut self) {
        self.is_deselected = true;
        self.task = Task::TearDown;
    }

    pub(super) fn lifecycle(&self, parent: &Parent) -> Lifecycle {
        if parent.is_terminating {
            Lifecycle::Terminating { is_deselected: self.is_deselected }
        } else if self.is_deselected {
            Lifecycle::Deselected
        } else {
            Lifecycle::Active
        }
    }

    /// Forgets what a cleanup has applied or tried to apply, so that a leaving parent wants no child.
    pub(super) fn forget_children(&mut self) {
        self.children = Children::default();
        self.calls.forget_unfinished();
    }

    /// Defers a write, because a PersistentVolumeClaim is being deleted. `instructions` say how to save its data.
    pub(super) fn defer_for_deleted_claim(&mut self, instructions: String) {
        self.deleted_claim = Some(instructions);
        self.turn.revoke();
        self.calls.defer();
    }

    /// The instructions from [`defer_for_deleted_claim`](Self::defer_for_deleted_claim).
    pub(super) fn deleted_claim(&self) -> Option<&String> {
        self.deleted_claim.as_ref()
    }

    /// True if the user's function has returned an [`End`].
    pub(super) fn has_returned(&self) -> bool {
        self.returned.is_some()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// True if a kind of children was installed or removed since the start.
    pub(super) fn has_other_kinds(&self, caches: &dyn Caches) -> bool {
        caches.install_changes() != self.install_changes
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        self.notices.push(notice);
    }

    /// Adds a finding that becomes an Event at the end of the reconcile.
    pub(super) fn warn_later(&mut self, finding: Readiness) {
        self.warnings.push(finding);
    }

    pub(super) fn take_warnings(&mut self) -> Vec<Readiness> {
        mem::take(&mut self.warnings)
    }

    /// Records that the server has rejected the reported fields.
    pub(super) fn report_refused(&mut self) {
        self.is_report_refused = true;
    }

    pub(super) fn set_report_predates_edit(&mut self, predates_edit: bool) {
        self.report_predates_edit = predates_edit;
    }

    /// Takes the report if it has fields that a later run has to write.
    pub(super) fn take_unsaved(&mut self, parent: &Parent) -> Option<UnsavedReport> {
        let report = mem::take(&mut self.report);
        (report.has_unsaved_fields() && !matches!(self.task, Task::Nothing)).then(|| UnsavedReport {
            parent_uid: parent.reference.uid.clone(),
            generation: parent.generation,
            report,
            was_refused: self.is_report_refused,
            was_terminating: parent.is_terminating,
            predates_edit: self.report_predates_edit,
        })
    }

    /// True if a wanted child could not be applied, or an unwanted one could not be pruned.
    pub(super) fn has_incomplete_children(&self) -> bool {
        let has_unapplied = !self.calls.unfinished_children().is_empty() || !self.children.terminating().is_empty();
        has_unapplied || self.children.has_leftover()
    }

    /// True if the reconciler has read all inputs and returned complete, although a call has failed.
    pub(super) fn has_ignored_failure(&self) -> bool {
        let has_returned_complete = self.returned.as_ref().is_some_and(End::is_complete);
        let is_complete = has_returned_complete && !self.reads.has_failed() && !self.awaits_rollout();
        is_complete && self.calls.first_failure().is_some()
    }

    /// What decides how the reconcile ends. `verdict` is that of the user's function.
    pub(super) fn facts(
        &self,
        verdict: Verdict,
        is_last_request_transient: bool,
        failing_for: Duration,
    ) -> ReconcileFacts {
        use ErrorClass::{Conflict, OutcomeUnknown, TryAgain, Unavailable};

        let call = self.calls.first_failure();
        let wait = call.and_then(|call| call.wait);
        let is_transient = |call: &FailedCall| matches!(call.class, Conflict | OutcomeUnknown | Unavailable | TryAgain);
        let returned = match &self.returned {
            Some(end) if verdict == Verdict::Done => Ok(end.clone()),
            Some(_) | None => Err(verdict),
        };
        ReconcileFacts {
            returned,
            failed_call: call.map(|call| call.message.clone()),
            is_transient: call.map_or(is_last_request_transient, is_transient),
            failing_for,
            is_namespace_terminating: wait == Some(Wait::NamespaceTerminating),
            awaits_deletion: wait == Some(Wait::Deletion),
            awaits_rollout: self.awaits_rollout(),
            was_refused_a_slot: self.was_refused_a_slot(),
        }
    }

    /// Records the failure of a call, and returns it.
    pub(super) fn fail(&mut self, failure: Failure) -> Failure {
        let wait = (failure.refusal() == Refusal::NamespaceTerminating).then_some(Wait::NamespaceTerminating);
        self.calls.fail(FailedCall { message: failure.to_string(), class: failure.class(), wait });
        failure
    }

    /// Records that `delete_children` has to wait for a child, and returns its error.
    pub(super) fn await_deletion(&mut self, message: String) -> Failure {
        self.calls.fail(FailedCall {
            message: message.clone(),
            class: ErrorClass::TryAgain,
            wait: Some(Wait::Deletion),
        });
        Failure::TryAgain(message)
    }
}
