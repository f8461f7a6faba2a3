//! [`PeerLoop`]: notices parents whose status changes keep running each other. A *peer* is another parent of the same
//! controller.
//!
//! A parent completes a round when it changes its status after an update of a peer that has at least as many rounds.
//! Two parents that read each other therefore count up together. One that only follows a busy peer stops one round
//! ahead of it.

use super::throttle::StatusChange;
use alloc::string::String;

/// A loop with peers is reported after as many rounds as a parent's own loop takes runs at most.
const REPORTED_ROUNDS: u32 = 102;

#[derive(Default)]
pub(super) struct PeerLoop {
    /// Since the last run that has left the status unchanged.
    rounds: u32,
    has_round_begun: bool,
}

impl PeerLoop {
    pub(super) fn rounds(&self) -> u32 {
        self.rounds
    }

    pub(super) fn peer_updated(&mut self, peer_rounds: u32) {
        self.has_round_begun |= peer_rounds >= self.rounds;
    }

    /// Returns the changing field when it is time to report it.
    pub(super) fn run_ended(&mut self, change: Option<&StatusChange>) -> Option<String> {
        let Some(change) = change else {
            *self = PeerLoop::default();
            return None;
        };
        if !self.has_round_begun {
            return None;
        }
        self.has_round_begun = false;
        self.rounds = self.rounds.saturating_add(1);
        (self.rounds == REPORTED_ROUNDS).then(|| change.field.clone())
    }
}
