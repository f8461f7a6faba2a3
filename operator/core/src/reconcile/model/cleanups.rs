//! Cleanups that do not complete: when the operator may give them up, and when it must.

use super::driver::Run;
use super::incidents::Incident;
use super::safety::Witness;
use super::world::{REPAIR_SECONDS, World};
use crate::reconcile::Cached;
use crate::view::metadata;
use informer_core::time::Duration;
use std::prelude::rust_2024::*;

/// How long a new process tries before it gives up, unless the deadline is shorter.
const FIRST_ATTEMPTS: Duration = Duration::from_secs(60);

/// What a cleanup returns in place of doing its work.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Obstacle {
    Error,
    Panic,
    Wait,
    Pause,
    /// It reports the name of a last backup, and waits until it sees that in the parent.
    UnsavedBackup,
}

impl World {
    /// Call it when `run` removes the finalizer without a complete cleanup.
    pub(super) fn check_abandoned_cleanup(&mut self, run: &Run, witness: &Witness) {
        let name = run.cached.key().name();
        let Some((deadline, since)) = self.setup.cleanup_deadline.zip(witness.leaving_since) else {
            std::panic!("safety: {name} has had no cleanup");
        };
        let tried_for = self.now.since(since);
        let deleted_at = metadata(&run.cached.to_json().unwrap()).deleted().seconds();
        let leaving_for = deleted_at.map_or(tried_for, |time| Duration::from_secs(self.seconds() - time));
        assert!(leaving_for >= deadline, "safety: the cleanup of {name} was given up after {leaving_for:?}");
        assert!(tried_for >= deadline.min(FIRST_ATTEMPTS), "safety: the cleanup of {name} was tried for {tried_for:?}");
        assert!(!witness.is_paused, "safety: the cleanup of {name} was paused");
        assert!(witness.has_warned_of_abandoning, "safety: the cleanup of {name} was given up without a warning");
        self.deletions.abandoned_cleanups += 1;
    }

    /// Deletes all parents while their cleanups meet obstacles, requests fail and leaders crash. Each parent goes when
    /// its cleanup completes or is past its deadline, and leaves no shared label.
    pub(super) fn assert_blocked_cleanups_end_at_their_deadline(&mut self) {
        use Obstacle::{Error, Panic, Pause, Wait};

        self.has_faults = true;
        for round in 0..=self.below(4) {
            for index in self.remaining_parents() {
                let obstacle = self.pick(&[None, Some(Error), Some(Error), Some(Panic), Some(Wait), Some(Pause)]);
                self.happen(Incident::BlockCleanup(obstacle), index);
                if round == 0 {
                    self.happen(Incident::Delete, index);
                }
            }
            let seconds = self.pick(&[1, 29, 59, 280, 301]);
            self.run_for(seconds);
            if self.one_in(3) {
                self.happen(Incident::Failover, 0);
            }
        }

        // The labels of the others may stay, if their withdrawal has failed at the deadline.
        let remaining = self.remaining_parents();
        self.end_faults();
        self.run_for(self.setup.cleanup_deadline.map_or(2 * REPAIR_SECONDS, |deadline| deadline.as_secs() + 1));
        for index in self.remaining_parents() {
            let obstacle = self.tenants[index].cleanup_obstacle;
            let may_stay = obstacle == Some(Pause) || (obstacle.is_some() && self.setup.cleanup_deadline.is_none());
            assert!(may_stay, "{index} stays past its deadline: {}", self.parent(index));
            self.happen(Incident::BlockCleanup(None), index);
        }
        self.run_for(1);
        assert_eq!(self.remaining_parents(), [0_usize; 0], "these parents stay");
        for index in remaining {
            assert_eq!(self.labelled_zones(index).next(), None, "{index} has left a label");
        }
    }

    pub(super) fn remaining_parents(&self) -> Vec<usize> {
        (0..self.setup.parents).filter(|index| !self.parent(*index).is_null()).collect()
    }
}
