//! [`Reconcile`]: the state of one reconcile, and the calls that need no request.

use super::caches::{Caches, ChildRef};
use super::children::{Children, Pruning, is_same_resource};
use super::failure::{DriverError, ErrorClass, Failure};
use super::io::Notice;
use super::memory::ParentMemory;
use crate::controller::outcome::describe_failure;
use crate::controller::{End, Verdict};
use crate::object::{Condition, DynamicObject, Key, KeyRef, Obj, Resource};
use crate::operator::Readiness;
use crate::operator::children::Refusal;
use crate::operator::status::StatusReport;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::Value;
use xxhash_rust::xxh64::xxh64;

/// What one reconcile has done so far.
#[derive(Default)]
pub struct Reconcile {
    pub(super) task: Task,
    /// `Controller::only` rejects the parent, so it gets no `Ready` and has no part in the rollout.
    pub(super) is_excluded: bool,
    pub(super) children: Children,
    pub(super) turn: Turn,
    /// The status fields and conditions from `cx.report`.
    pub(super) report: StatusReport,
    /// The server has refused the reported fields.
    pub(super) is_report_refused: bool,
    /// The first call about children or inputs that has failed.
    pub(super) failed_call: Option<FailedCall>,
    /// A tracked read has failed.
    pub(super) lacks_input: bool,
    /// A hash of the versions that the tracked reads have returned so far.
    pub(super) inputs: u64,
    /// A fresh read has found a claim that is being deleted. This is the message with its rescue.
    pub(super) deleted_claim: Option<String>,
    /// Each one becomes an Event at the end of the reconcile.
    pub(super) warnings: Vec<Readiness>,
    /// What the user's function has returned.
    pub(super) end: Option<End>,
    pub(super) has_ended: bool,
    pub(super) is_plan: bool,
    /// [`Caches::install_changes`] at the start.
    pub(super) install_changes: u64,
    pub(super) notices: Vec<Notice>,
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
pub(super) struct FailedCall {
    pub(super) message: String,
    pub(super) class: ErrorClass,
    pub(super) is_namespace_terminating: bool,
    /// It is a call of `delete_children`, and a child is still being deleted.
    pub(super) awaits_deletion: bool,
}

/// A reconcile's part in the rollout.
#[derive(Default)]
pub(super) struct Turn {
    pub(super) admission: Admission,
    /// `may_roll_out` has returned.
    pub(super) has_asked: bool,
    /// A call has failed because the parent has to wait.
    pub(super) has_refused_a_call: bool,
    /// `may_roll_out` has taken a slot, and no child was written since.
    pub(super) is_untouched: bool,
    /// What the rollout reads of the parent, after its last write in this reconcile.
    pub(super) parent: Option<Value>,
    /// The state in `parent`, if that is still to be written with the status.
    pub(super) condition: Option<Condition>,
    /// Why the parent keeps its slot although its children are ready.
    pub(super) stall: Option<Readiness>,
    /// The version of each input that the reconciler has read.
    pub(super) inputs: BTreeMap<String, String>,
}

/// What the rollout has said to a reconcile.
#[derive(Default, PartialEq)]
pub(super) enum Admission {
    /// Each call is decided on its own.
    #[default]
    Undecided,
    /// Every call may go ahead.
    Admitted,
    /// With the details of the first refusal.
    Refused { obstacle: Option<Readiness>, missing: Vec<String> },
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
        self.children.unfinished_calls += 1;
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
        let result = match caches.map(Caches::rules).filter(|rules| rules.concludes) {
            None => Err("the controller was not started with Controller::reconcile; use set_status".into()),
            Some(_) if self.has_ended => Err("the reconcile has ended".into()),
            Some(_) => access(&mut self.report),
        };
        result.map_err(|why| self.fail(Failure::Refused(format!("cannot report a status: {why}"))))
    }

    /// Records an object that a tracked read has returned. A child does not count, since its own writes change it.
    pub fn input_read(&mut self, memory: &ParentMemory, key: KeyRef<'_>, version: &str) {
        if !memory.has_child(key) {
            self.inputs = self.inputs.wrapping_add(xxh64(version.as_bytes(), 0));
        }
    }

    /// Makes the reconcile fail because an input could not be read, even if the reconciler goes on.
    pub fn read_failed(&mut self, error: &dyn DriverError) {
        self.lacks_input |= error.class() != ErrorClass::NotInstalled;
        self.record(FailedCall {
            message: error.to_string(),
            class: error.class(),
            is_namespace_terminating: false,
            awaits_deletion: false,
        });
    }

    /// The reconciler or the cleanup has returned `end`.
    pub fn returned(&mut self, end: End) {
        self.end = Some(end);
    }

    /// Decides about the `verdict` of a reconciler that calls `may_roll_out` itself.
    pub fn manual_end(&self, verdict: &Verdict) -> ManualEnd {
        if self.turn.has_refused_a_call && matches!(verdict, Verdict::Retry(_)) {
            ManualEnd::Waiting
        } else if !self.turn.has_asked && describe_failure(verdict).is_none() {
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
        core::mem::take(&mut self.notices)
    }

    /// True if the rollout has not admitted the parent.
    pub fn awaits_rollout(&self) -> bool {
        matches!(self.turn.admission, Admission::Refused { .. })
    }

    /// True if a call has failed for that reason.
    pub fn was_refused_a_slot(&self) -> bool {
        self.turn.has_refused_a_call
    }

    /// True if pruning has succeeded.
    pub fn has_pruned(&self) -> bool {
        self.children.pruning == Pruning::Finished
    }

    /// Each applied or skipped child, and whether it is meant to keep earlier values.
    pub fn wanted_children(&self) -> impl Iterator<Item = (&ChildRef, bool)> {
        let Children { stated, skipped, .. } = &self.children;
        self.children.wanted().map(|id| (id, skipped.contains(id) || stated[id].keeps_values))
    }

    /// Records the failure of a call, and returns it.
    pub(super) fn fail(&mut self, failure: Failure) -> Failure {
        let message = failure.to_string();
        let is_namespace_terminating = failure.refusal() == Refusal::NamespaceTerminating;
        self.record(FailedCall { message, class: failure.class(), is_namespace_terminating, awaits_deletion: false });
        failure
    }

    /// Records that `delete_children` has to wait for a child, and returns its error.
    pub(super) fn await_deletion(&mut self, message: String) -> Failure {
        let failure = Failure::TryAgain(message.clone());
        self.record(FailedCall {
            message,
            class: failure.class(),
            is_namespace_terminating: false,
            awaits_deletion: true,
        });
        failure
    }

    /// A reconciler can go on without an optional kind, and waiting for a slot is no failure.
    fn record(&mut self, call: FailedCall) {
        let is_waiting = self.turn.has_refused_a_call && call.class == ErrorClass::TryAgain;
        if call.class != ErrorClass::NotInstalled && !is_waiting {
            self.failed_call.get_or_insert(call);
        }
    }
}
