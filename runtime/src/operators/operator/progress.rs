//! [`Progress`]: what one reconcile has done to its children so far.

use super::applied::ChildState;
use crate::error::{Error, ErrorKind};
use crate::observe::ChildChange;
use crate::sync::Arc;
use informer_core::__private::{Parent, StatusReport};
use informer_core::controller::{End, Readiness};
use informer_core::object::Condition;
use informer_core::{Key, Uid, UidRef, Version, VersionRef};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// What one reconcile has done so far.
#[derive(Default)]
pub(crate) struct Progress {
    /// The parent that the last call was given, with its version. Describing it reads all of its annotations.
    pub(super) parent: Option<(Version, Arc<Parent>)>,
    /// The fingerprints of the stated children, by the index of their kind.
    pub(super) stated: BTreeMap<(usize, Key), u64>,
    /// The children that were passed to `skip_child`, by the index of their kind.
    pub(super) skipped: BTreeSet<(usize, Key)>,
    /// The stated children that are meant to keep earlier values.
    pub(super) keeping_values: Vec<(usize, Key)>,
    pub(crate) changes: Vec<ChildChange>,
    /// The results of `apply_child`.
    pub(super) applied: Vec<Arc<ChildState>>,
    pub(super) admission: Admission,
    /// `may_roll_out` has returned.
    pub(crate) has_called_may_roll_out: bool,
    /// A call has failed because the parent has to wait for a rollout.
    pub(crate) was_refused_a_slot: bool,
    /// What the rollout reads of the parent, after its last write in this reconcile.
    pub(super) rollout_parent: Option<Value>,
    /// The state in `rollout_parent`, if that is still to be written with the status.
    pub(super) rollout_condition: Option<Condition>,
    /// `may_roll_out` has taken a slot in this reconcile, and no child was written since.
    pub(super) is_untouched: bool,
    /// Calls of `apply_child` that have not succeeded.
    pub(crate) unapplied: usize,
    pub(super) has_pruned: bool,
    /// `prune_children` has also succeeded.
    pub(crate) has_finished_pruning: bool,
    /// The version after the last write to the reconciled object itself.
    pub(crate) parent_version: Option<Version>,
    /// The response to that write, until it has replaced one read of the parent.
    pub(crate) parent_response: Option<Box<[u8]>>,
    /// The reconciler has returned or was cancelled.
    pub(crate) has_ended: bool,
    /// What a `Reconciler`'s function has returned.
    pub(crate) end: Option<End>,
    /// What it has reported.
    pub(crate) report: StatusReport,
    /// The server has refused the reported fields.
    pub(super) is_report_refused: bool,
    /// The first call about children or inputs that has failed.
    pub(super) failed_call: Option<FailedCall>,
    /// The last request met a conflict, or got no usable response.
    pub(crate) is_last_request_transient: bool,
    /// Describes the first child that pruning had to leave.
    pub(super) leftover: Option<String>,
    /// Why the parent keeps its slot although its children are ready.
    pub(super) rollout_stall: Option<Readiness>,
}

/// The error of a call, which the reconciler may wrap or ignore.
pub(super) struct FailedCall {
    pub(super) message: String,
    /// A retry is likely to succeed.
    pub(super) is_transient: bool,
    pub(super) is_namespace_terminating: bool,
}

impl Progress {
    /// Records the error of a call. A reconciler can go on without an optional kind, and waiting for a slot is no failure.
    pub(crate) fn fail(&mut self, error: &Error) {
        use ErrorKind::{Conflict, NotSent, OutcomeUnknown, TooManyRequests, TryAgain};

        let is_waiting = self.was_refused_a_slot && error.kind() == TryAgain;
        if error.is_not_installed() || is_waiting || self.failed_call.is_some() {
            return;
        }
        let message = error.to_string();
        self.failed_call = Some(FailedCall {
            is_transient: matches!(error.kind(), Conflict | NotSent | OutcomeUnknown | TooManyRequests | TryAgain),
            is_namespace_terminating: error.has_status(403) && message.contains("because it is being terminated"),
            message,
        });
    }

    /// The description of this state of the parent, if an earlier call has made one.
    pub(super) fn described_parent(&self, uid: UidRef<'_>, version: VersionRef<'_>) -> Option<Arc<Parent>> {
        let (known_version, parent) = self.parent.as_ref()?;
        (version == *known_version && uid == Uid::new(&parent.reference.uid)).then(|| Arc::clone(parent))
    }

    /// True if the rollout has refused a call.
    pub(crate) fn awaits_rollout(&self) -> bool {
        matches!(self.admission, Admission::Refused { .. })
    }
}

/// What the rollout has said to a reconcile.
#[derive(Default, PartialEq)]
pub(super) enum Admission {
    /// Each call is decided on its own.
    #[default]
    Undecided,
    Admitted,
    /// With the details of the core's first refusal.
    Refused {
        obstacle: Option<Readiness>,
        missing: Vec<String>,
    },
}
