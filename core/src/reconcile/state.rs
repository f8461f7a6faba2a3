//! [`Reconcile`]: the state of one reconcile, and the calls that need no request.

use super::caches::{Caches, ChildRef};
use super::children::{Children, is_same_resource};
use super::failure::{DriverError, ErrorClass, Failure};
use super::io::Notice;
use super::memory::ParentMemory;
use super::status_memory::UnsavedReport;
use super::turn::Turn;
use crate::controller::concurrency::QueueWait;
use crate::controller::ending::ReconcileFacts;
use crate::controller::outcome::describe_failure;
use crate::controller::{End, Verdict};
use crate::object::{DynamicObject, Key, KeyRef, Obj, Resource};
use crate::operator::Readiness;
use crate::operator::children::{Parent, Refusal};
use crate::operator::status::StatusReport;
use crate::time::Duration;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;
use xxhash_rust::xxh64::xxh64;

/// What one reconcile has done so far.
#[derive(Default)]
pub struct Reconcile {
    task: Task,
    is_excluded: bool,
    children: Children,
    turn: Turn,
    report: StatusReport,
    /// The server has refused the reported fields.
    is_report_refused: bool,
    /// The report has unsaved fields from a run before an edit of the parent's spec, or before its deletion.
    report_predates_edit: bool,
    /// The first call about children or inputs that has failed.
    failed_call: Option<FailedCall>,
    /// A tracked read has failed.
    lacks_input: bool,
    input_hash: u64,
    /// Each one becomes an Event at the end of the reconcile.
    warnings: Vec<Readiness>,
    /// What the user's function has returned.
    end: Option<End>,
    has_ended: bool,
    is_plan: bool,
    /// [`Caches::install_changes`] at the start.
    install_changes: u64,
    notices: Vec<Notice>,
    /// Set if the wait for a worker can extend the deadline of a cleanup.
    pub queue_wait: Option<QueueWait>,
}

/// What a reconcile is for.
#[derive(Default)]
pub(super) enum Task {
    #[default]
    Reconcile,
    /// Holds the parent on the server before the cleanup.
    Cleanup(Obj<DynamicObject>),
    /// The parent is not a member, and needs no cleanup. Any children that it still has are pruned.
    Release,
    /// The parent is being deleted, and has none of the controller's finalizers.
    Nothing,
}

/// The error of a call, which the reconciler may wrap or ignore.
struct FailedCall {
    message: String,
    class: ErrorClass,
    wait: Option<Wait>,
}

/// A cause of a failed call that is waited for, and not retried.
#[derive(Clone, Copy, PartialEq)]
enum Wait {
    NamespaceTerminating,
    /// The call is `delete_children`, and a child is still being deleted.
    Deletion,
}

/// How a reconcile of an older form ends under a rollout.
pub enum ManualEnd {
    /// With the reconciler's verdict.
    AsReturned,
    /// It is done, because its error says that the parent waits for its turn.
    Waiting,
    /// It has returned before `may_roll_out`, which counts as a pause.
    Paused,
}

impl Reconcile {
    /// Begins a reconcile. `caches` is `None` for a controller that keeps no state.
    pub fn new(caches: Option<&dyn Caches>, is_plan: bool) -> Self {
        Reconcile { is_plan, install_changes: caches.map_or(0, Caches::install_changes), ..Reconcile::default() }
    }

    /// Counts a call that has to succeed before anything is pruned, even if it never takes a step.
    pub fn announce_call(&mut self) {
        self.children.announce_call();
    }

    /// Implements `cx.skip_child`.
    pub fn skip_child(&mut self, caches: Option<&dyn Caches>, resource: &Resource, key: &Key) -> Result<(), Failure> {
        let mut kinds = caches.iter().flat_map(|caches| caches.kinds()).map(|(index, kind)| (index, kind.resource()));
        let result = match kinds.find(|(_, managed)| is_same_resource(managed, resource)) {
            None => Err("declare its kind with Controller::manages_kind"),
            Some((kind, managed)) if !managed.namespaced => {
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
        let result = match caches.map(Caches::rules).filter(|rules| rules.form.is_reconciler()) {
            None => Err("the controller was not started with Controller::reconcile; use set_status".into()),
            Some(_) if self.has_ended => Err("the reconcile has ended".into()),
            Some(_) => access(&mut self.report),
        };
        result.map_err(|why| self.fail(Failure::Refused(format!("cannot report a status: {why}"))))
    }

    /// Records an object that a tracked read has returned. A child does not count, since its own writes change it.
    pub fn input_read(&mut self, memory: &ParentMemory, key: KeyRef<'_>, version: &str) {
        if !memory.has_child(key) {
            self.input_hash = self.input_hash.wrapping_add(xxh64(version.as_bytes(), 0));
        }
    }

    /// Makes the reconcile fail because an input could not be read, even if the reconciler goes on.
    pub fn read_failed(&mut self, error: &dyn DriverError) {
        self.lacks_input |= error.class() != ErrorClass::NotInstalled;
        self.record(FailedCall { message: error.to_string(), class: error.class(), wait: None });
    }

    /// The reconciler of a controller with a rollout reads this [version](super::input_version) of an object.
    pub fn read_input(&mut self, resource: &Resource, key: &Key, version: String) {
        // A spec can name anything, but no such object has a long name or a space.
        if key.as_str().len() < 320 && !key.as_str().contains(' ') {
            self.turn.input_read(format!("{resource}/{key}"), version);
        }
    }

    /// The reconciler or the cleanup has returned `end`.
    pub fn returned(&mut self, end: End) {
        self.end = Some(end);
    }

    /// Decides about the `verdict` of a reconciler that calls `may_roll_out` itself.
    pub fn manual_end(&self, verdict: &Verdict) -> ManualEnd {
        if self.turn.has_refused_a_call() && matches!(verdict, Verdict::Retry(_)) {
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

    /// True if the rollout has not admitted the parent.
    pub fn awaits_rollout(&self) -> bool {
        self.turn.is_waiting()
    }

    /// True if a call has failed for that reason.
    pub fn was_refused_a_slot(&self) -> bool {
        self.turn.has_refused_a_call()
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
    pub(super) fn children(&self) -> &Children {
        &self.children
    }

    pub(super) fn children_mut(&mut self) -> &mut Children {
        &mut self.children
    }

    pub(super) fn turn(&self) -> &Turn {
        &self.turn
    }

    pub(super) fn turn_mut(&mut self) -> &mut Turn {
        &mut self.turn
    }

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

    /// The parent is leaving, so the reconciler does not run.
    pub(super) fn leave(&mut self, task: Task) {
        self.is_excluded |= matches!(task, Task::Release);
        self.task = task;
    }

    /// True if `Controller::only` rejects the parent, so that it gets no `Ready` and has no part in the rollout.
    pub(super) fn is_excluded(&self) -> bool {
        self.is_excluded
    }

    /// True if the user's function has returned an [`End`].
    pub(super) fn has_returned(&self) -> bool {
        self.end.is_some()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// A hash of the versions that the tracked reads have returned so far.
    pub(super) fn input_hash(&self) -> u64 {
        self.input_hash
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

    /// The server has refused the reported fields.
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

    pub(super) fn has_failed_call(&self) -> bool {
        self.failed_call.is_some()
    }

    /// True if the reconciler has read all inputs and returned complete, although a call has failed.
    pub(super) fn has_ignored_failure(&self) -> bool {
        let is_complete =
            self.end.as_ref().is_some_and(End::is_complete) && !self.lacks_input && !self.awaits_rollout();
        is_complete && self.has_failed_call()
    }

    /// What decides how the reconcile ends. `verdict` is that of the user's function.
    pub(super) fn facts(
        &self,
        verdict: Verdict,
        is_last_request_transient: bool,
        failing_for: Duration,
    ) -> ReconcileFacts {
        use ErrorClass::{Conflict, OutcomeUnknown, TryAgain, Unavailable};

        let call = self.failed_call.as_ref();
        let wait = call.and_then(|call| call.wait);
        let is_transient = |call: &FailedCall| matches!(call.class, Conflict | OutcomeUnknown | Unavailable | TryAgain);
        ReconcileFacts {
            returned: self.end.clone().filter(|_| verdict == Verdict::Done).ok_or(verdict),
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
        self.record(FailedCall { message: failure.to_string(), class: failure.class(), wait });
        failure
    }

    /// Records that `delete_children` has to wait for a child, and returns its error.
    pub(super) fn await_deletion(&mut self, message: String) -> Failure {
        self.record(FailedCall { message: message.clone(), class: ErrorClass::TryAgain, wait: Some(Wait::Deletion) });
        Failure::TryAgain(message)
    }

    /// A reconciler can go on without an optional kind, and waiting for a slot is no failure.
    fn record(&mut self, call: FailedCall) {
        let is_waiting = self.turn.has_refused_a_call() && call.class == ErrorClass::TryAgain;
        if call.class != ErrorClass::NotInstalled && !is_waiting {
            self.failed_call.get_or_insert(call);
        }
    }
}
