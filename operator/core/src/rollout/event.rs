//! [`RolloutEvent`] and [`RolloutDecision`]: the input and the result of [`Census::decide`](super::Census::decide).

use super::state::RolloutState;
use crate::children::Alteration;
use crate::readiness::Readiness;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Key;
use informer_core::time::Duration;

/// A call that a reconcile is about to make, or its end.
#[derive(Clone, Debug)]
pub(crate) enum RolloutEvent {
    MayRollOut,
    Write(ChildWrite),
    Prune,
    /// Prunes only ConfigMaps, Secrets and ServiceAccounts, each of which stays while a workload or a Pod needs it.
    PruneConfiguration,
    /// The reconcile has ended, and was refused nothing.
    End(RolloutEnding),
}

#[derive(Clone, Debug)]
pub(crate) struct ChildWrite {
    /// Its [`child_id`](super::child_id).
    pub id: String,
    /// The hash of what the reconciler wants.
    pub hash: u64,
    pub alteration: Alteration,
}

/// How a reconcile has ended.
#[derive(Clone, Debug)]
pub enum RolloutEnding {
    /// It has applied or skipped every child.
    Complete {
        /// Of those children, and of any that is left over.
        readiness: Readiness,
        /// It has skipped a child.
        has_skipped: bool,
        /// It has taken a slot through `may_roll_out`, and then changed nothing.
        is_slot_unused: bool,
    },
    /// It waits for something.
    Waiting,
    /// It leaves the parent alone.
    Paused,
    /// It has failed, and not only for a moment.
    Failed,
}

impl RolloutEnding {
    pub(super) fn is_ready(&self) -> bool {
        matches!(self, RolloutEnding::Complete { readiness, .. } if readiness.is_ready())
    }

    pub(super) fn has_applied_all(&self) -> bool {
        matches!(self, RolloutEnding::Complete { has_skipped: false, .. })
    }

    pub(super) fn is_slot_unused(&self) -> bool {
        matches!(self, RolloutEnding::Complete { is_slot_unused: true, .. })
    }

    pub(super) fn is_failed(&self) -> bool {
        matches!(self, RolloutEnding::Complete { readiness, .. } if readiness.is_failed())
            || matches!(self, RolloutEnding::Failed)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutDecision {
    /// Unless this is empty, nothing is decided yet. Read the restarts of these parents, and decide again.
    pub read_pods_of: Vec<Key>,
    /// The state to write first, unless the parent has it.
    pub write: Option<RolloutState>,
    /// That write changes no later decision of this revision, so it may go with the last write of the status.
    pub may_write_later: bool,
    /// That write takes a slot. [Reserve](super::Slots::reserve) it under the same lock as this decision.
    pub takes_slot: bool,
    /// The call may go ahead.
    pub is_allowed: bool,
    /// So may every later call of this reconcile.
    pub is_admitted: bool,
    /// Why a parent that waits, or that keeps its slot without Pods, is not ready, whatever its children say.
    pub obstacle: Option<Readiness>,
    /// The children that a parent has lost since it began to wait.
    pub missing: Vec<String>,
    /// Reconcile the parent again after this delay.
    pub recheck: Option<Duration>,
}
