//! [`PeerLoop`]: notices parents whose status changes keep running each other. A *peer* is another parent of the same
//! controller.
//!
//! Each parent counts *rounds*. A round has two steps:
//!
//! 1. The parent is enqueued by the update of a peer, whose count is at least as high as its own.
//! 2. A run of the parent changes its status.
//!
//! Two parents that read each other therefore count up together. A parent that only follows a busy peer stops at 1,
//! because the count of that peer stays 0.

use super::throttle::{REPORTED_SCORE, StatusChange};
use alloc::string::String;

/// A status may advance through as many phases with peers as it may alone, where each phase scores one point.
const REPORTED_ROUNDS: u32 = REPORTED_SCORE;

#[derive(Default)]
pub(super) struct PeerLoop {
    /// A run that leaves the status unchanged resets the count.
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
