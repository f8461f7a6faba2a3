//! [`Reconcile`]: the state of one reconcile, and the calls that need no request.
//!
//! Its open members are types that guard their own state. The rest changes only through the methods here.

use super::caches::{Caches, ChildRef};
use super::calls::{Calls, FailedCall, Wait};
use super::children::{Children, is_same_resource};
use super::failure::{DriverError, ErrorClass, Failure};
use super::io::Notice;
use super::latest_parent::LatestParent;
use super::memory::ParentMemory;
use super::task::Task;
use super::tracked_reads::TrackedReads;
use super::turn::Turn;
use super::unsaved_report::SaveHistory;
use crate::End;
use crate::Readiness;
use crate::children::Refusal;
use crate::status::StatusReport;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Weak;
use alloc::vec::Vec;
use core::mem;
use informer_core::object::{DynamicObject, Key, KeyRef, Obj, Resource};
use informer_core::time::Time;

/// What one reconcile has done so far.
#[derive(Default)]
pub struct Reconcile {
    task: Task,
    /// `Controller::only` rejects the parent, so it gets no `Ready` and has no part in the rollout.
    is_deselected: bool,
    is_plan: bool,
    /// [`Caches::install_changes`] at the start.
    install_changes: u64,
    /// Since when the parent had waited for a worker. Set if that can extend the deadline of a cleanup.
    pub waiting_since: Option<Time>,

    pub(super) calls: Calls,
    pub(super) children: Children,
    pub(super) reads: TrackedReads,
    pub(super) turn: Turn,
    pub(super) latest_parent: LatestParent,
    /// The recovery instructions, once a write was withheld because a PersistentVolumeClaim is being deleted.
    deleted_claim: Option<String>,

    /// The status fields and conditions from `cx.report`.
    pub(super) reported: StatusReport,
    pub(super) save_history: SaveHistory,

    /// What the user's function has returned.
    returned: Option<End>,
    /// Each clone of the reconciler's context holds a strong reference.
    contexts: Weak<()>,
    /// A task has made a call about children after the reconciler returned.
    has_late_call: bool,
    /// The reconcile is over, although a task that it has left behind may still make calls.
    has_ended: bool,

    /// Each one becomes an Event at the end of the reconcile.
    warnings: Vec<Readiness>,
    /// The driver takes them after each step.
    notices: Vec<Notice>,
}

/// What the driver calls.
impl Reconcile {
    /// Begins a reconcile. `caches` is `None` for a controller that keeps no state.
    pub fn new(caches: Option<&dyn Caches>, is_plan: bool) -> Self {
        Reconcile { is_plan, install_changes: caches.map_or(0, Caches::install_changes), ..Reconcile::default() }
    }

    /// Counts a call that has to succeed before anything is pruned, even if it never takes a step.
    pub fn announce_call(&mut self) {
        self.record_if_late();
        self.calls.announce();
    }

    /// Implements `cx.skip_child`.
    pub fn skip_child(&mut self, caches: Option<&dyn Caches>, resource: &Resource, key: &Key) -> Result<(), Failure> {
        self.record_if_late();
        let Err(why) = child_to_skip(caches, resource, key).and_then(|id| self.children.skip(id)) else {
            return Ok(());
        };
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
        let result = if !caches.is_some_and(|caches| caches.rules().has_reconciler) {
            Err("the controller was not started with Controller::reconcile; use Api::apply_status".into())
        } else if self.has_ended {
            Err("the reconcile has ended".into())
        } else {
            access(&mut self.reported)
        };
        result.map_err(|why| self.fail(Failure::Refused(format!("cannot report a status: {why}"))))
    }

    /// Records an object that any tracked read has returned, since a change of it explains new contents of a child.
    /// A child does not count, because its own writes change it.
    pub fn hash_read(&mut self, memory: &ParentMemory, key: KeyRef<'_>, version: &str) {
        if !memory.has_child(key) {
            self.reads.add_to_hash(version);
        }
    }

    /// Records for the rollout that the reconciler reads this [version](super::input_version) of an object by name.
    pub fn record_named_read(&mut self, resource: &Resource, key: &Key, version: String) {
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

    /// Lets pruning find out whether a task still holds the reconciler's context, and so may yet apply a child.
    pub fn track_contexts(&mut self, contexts: Weak<()>) {
        self.contexts = contexts;
    }

    fn record_if_late(&mut self) {
        self.has_late_call |= self.returned.is_some() && matches!(self.task, Task::Reconcile);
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

    /// True if pruning has succeeded.
    pub fn has_pruned(&self) -> bool {
        self.children.has_pruned()
    }

    /// Each applied or skipped child, and whether it is meant to keep earlier values.
    pub fn wanted_children(&self) -> impl Iterator<Item = (&ChildRef, bool)> {
        self.children.wanted().map(|id| (id, self.children.keeps_values(id)))
    }
}

/// What the procedures see.
impl Reconcile {
    pub(super) fn is_plan(&self) -> bool {
        self.is_plan
    }

    pub(super) fn task(&self) -> &Task {
        &self.task
    }

    /// True if `Controller::only` rejects the parent, even while it is being deleted.
    pub(super) fn is_deselected(&self) -> bool {
        self.is_deselected
    }

    /// The instructions from [`defer_for_deleted_claim`](Self::defer_for_deleted_claim).
    pub(super) fn deleted_claim(&self) -> Option<&String> {
        self.deleted_claim.as_ref()
    }

    /// What the user's function has returned. `None` while it runs, and after its error.
    pub(super) fn returned_end(&self) -> Option<&End> {
        self.returned.as_ref()
    }

    /// True if a task holds the context of the reconciler that has returned, or has made a call with it since then.
    pub(super) fn has_left_task(&self) -> bool {
        self.has_late_call || self.contexts.strong_count() > 0
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// True if a kind of children was installed or removed since the start.
    pub(super) fn has_other_kinds(&self, caches: &dyn Caches) -> bool {
        caches.install_changes() != self.install_changes
    }
}

/// What the procedures do.
impl Reconcile {
    /// Records that `Controller::only` rejects the parent. The task may still become a cleanup.
    pub(super) fn deselect(&mut self) {
        self.is_deselected = true;
        self.task = Task::TearDown;
    }

    /// Makes this the cleanup of a leaving parent. `live` is that parent as the server has it.
    pub(super) fn begin_cleanup(&mut self, live: Obj<DynamicObject>) {
        self.task = Task::Cleanup(live);
    }

    /// Records that the parent is being deleted, and has no cleanup due.
    pub(super) fn leave_to_garbage_collector(&mut self) {
        self.task = Task::Nothing;
    }

    /// Records that the deselected parent is another installation's.
    pub(super) fn leave_to_other_installation(&mut self) {
        self.task = Task::Nothing;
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

    /// Goes on from the `report` that an earlier run could not write.
    pub(super) fn resume_report(&mut self, report: StatusReport) {
        self.reported = report;
    }

    /// Takes what was reported, and leaves an empty report.
    pub(super) fn take_report(&mut self) -> StatusReport {
        mem::take(&mut self.reported)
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

    /// Records the failure of a call, and returns it.
    pub(super) fn fail(&mut self, failure: Failure) -> Failure {
        let wait = (failure.refusal() == Refusal::NamespaceTerminating).then_some(Wait::NamespaceTerminating);
        self.calls.fail(FailedCall { message: failure.to_string(), class: failure.class(), wait });
        failure
    }

    /// Records that `delete_children` has to wait for a child, and returns its error.
    pub(super) fn await_deletion(&mut self, message: String) -> Failure {
        let wait = Some(Wait::Deletion);
        self.calls.fail(FailedCall { message: message.clone(), class: ErrorClass::TryAgain, wait });
        Failure::TryAgain(message)
    }
}

fn child_to_skip(caches: Option<&dyn Caches>, resource: &Resource, key: &Key) -> Result<ChildRef, &'static str> {
    let mut kinds = caches.iter().flat_map(|caches| caches.kinds());
    match kinds.find(|(_, cache)| is_same_resource(cache.resource(), resource)) {
        None => Err("declare its kind with Controller::manages_kind"),
        Some((kind, cache)) if !cache.resource().namespaced => Ok(ChildRef { kind, key: Key::new("", key.name()) }),
        Some(_) if key.namespace().is_empty() => Err("its key needs a namespace"),
        Some((kind, _)) => Ok(ChildRef { kind, key: key.clone() }),
    }
}
