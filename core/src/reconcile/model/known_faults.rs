//! Faults of the library that the oracles pass over, if [`Setup::allows_known_faults`](super::world::Setup) says so.

use super::app::is_member;
use super::world::World;
use crate::operator::rollout::RolloutPhase;
use std::format;

impl World {
    /// A waiting parent says `Ready` without its StatefulSet. Either a Database was restored without that, and passes
    /// for the workload, or the StatefulSet was deleted while it had no owner, which runs no parent.
    pub(super) fn may_be_ready_without_workload(&self, index: usize) -> bool {
        let waits = self.state(index).is_some_and(|it| matches!(it.phase, RolloutPhase::Waiting | RolloutPhase::Held));
        self.has_unadopted_workload(index) && waits
    }

    /// An excluded parent deletes a Secret that it has adopted, although the Pods of its StatefulSet need that.
    pub(super) fn may_delete_mounted_secret(&self, index: usize) -> bool {
        self.has_unadopted_workload(index) && !is_member(self.parent(index))
    }

    /// After a rollback, each reconcile that skips the StatefulSet can take a slot and give it back, in two writes of
    /// the status.
    pub(super) fn may_write_at_rest(&self) -> bool {
        let has_gone_back = |index| self.has_note(index, &format!(" before:{} ", self.release.revision));
        self.setup.allows_known_faults && self.is_frozen && (0..self.setup.parents).any(has_gone_back)
    }

    /// True for a parent that was restored from a backup under a rollout, and owns no StatefulSet.
    fn has_unadopted_workload(&self, index: usize) -> bool {
        let has_no_owner = self.stateful_set(index)["metadata"]["ownerReferences"].is_null();
        self.setup.allows_known_faults && self.setup.has_rollout && self.tenants[index].is_restored && has_no_owner
    }
}
