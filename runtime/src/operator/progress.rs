//! [`Progress`]: what one reconcile has done to its children so far.

use super::applied::ChildState;
use crate::observe::ChildChange;
use crate::sync::Arc;
use informer_core::__private::{RolloutState, Setback};
use informer_core::{Key, Version};
use std::collections::{BTreeMap, BTreeSet};

/// What one reconcile has done so far.
#[derive(Default)]
pub(crate) struct Progress {
    /// The fingerprints of the stated children, by the index of their kind.
    pub(super) stated: BTreeMap<(usize, Key), u64>,
    /// The children that were passed to `skip_child`, by the index of their kind.
    pub(super) skipped: BTreeSet<(usize, Key)>,
    /// The stated children that are meant to keep earlier values.
    pub(super) keeping_values: Vec<(usize, Key)>,
    pub(crate) changes: Vec<ChildChange>,
    /// The results of `apply_child`.
    pub(super) applied: Vec<Arc<ChildState>>,
    /// The result of `may_roll_out`.
    pub(super) gate: Option<Gate>,
    /// This reconcile has admitted the parent to a rollout, and has not written a child since.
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
}

impl Progress {
    /// True if `may_roll_out` has returned false.
    pub(crate) fn awaits_rollout(&self) -> bool {
        matches!(self.gate, Some(Gate::Closed { .. }))
    }
}

/// Whether a reconcile may change the parent's children.
#[derive(Clone)]
pub(super) enum Gate {
    /// With the parent's state, unless it is being deleted or this is a plan.
    Open(Option<RolloutState>),
    Closed {
        /// The parent's spec has changed since it last passed the gate.
        has_pending_edit: bool,
        setback: Option<Setback>,
    },
}
