//! Makes all informers of a server list again when one of them finds that the server's versions went backwards.
//!
//! ```text
//! a probe, list, event or bookmark is older ──► the finder lists, and raises the shared count of rollbacks
//! the shared count is above an informer's own ──► it lists, and raises nothing, whatever that list shows
//! ```
//!
//! The other informers cannot be left to find out for themselves. Their probes come later, and one whose version the
//! restored server has already passed never finds out. Informers that find the same rollback at once raise the count to
//! the same value, so each lists once.

use super::backoff::Next;
use super::{Phase, Reflector, State};
use crate::time::{Duration, Time};

/// How many rollbacks in a row one informer may announce. An aggregated server with its own versions may go backwards
/// all the time, and must not keep the other informers listing.
const BUDGET: u32 = 3;

/// How long it takes to regain one announcement of the budget.
const BUDGET_REFILL: Duration = Duration::from_secs(600);

/// Which of an informer's reflectors list again. A multi-namespace informer has one for each namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relist {
    /// Those that have found a rollback. They are listing already.
    Finders,
    /// All of them.
    All,
}

/// The rollbacks that one informer has followed, and its budget for announcing more.
#[derive(Debug, Default)]
pub struct Rollbacks {
    count: u64,
    /// When the whole budget is available again.
    refilled_at: Time,
}

impl Rollbacks {
    /// The rollbacks for which this informer has begun to list. Raise the shared count to it after each decision.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Decides from the `shared` count, and from whether this informer has found a rollback since the last decision.
    pub fn decide(&mut self, now: Time, shared: u64, has_found: bool) -> Option<Relist> {
        if shared > self.count {
            self.count = shared;
            return Some(Relist::All);
        }
        if !has_found {
            return None;
        }
        if self.refilled_at.since(now) > BUDGET_REFILL * (BUDGET - 1) {
            return Some(Relist::Finders);
        }
        self.refilled_at = self.refilled_at.max(now) + BUDGET_REFILL;
        self.count += 1;
        Some(Relist::All)
    }
}

impl Reflector {
    /// The server's versions went backwards: the next list reads the newest state and trusts no cached version.
    pub(super) fn distrust_versions(&mut self) {
        self.cursor.require_latest();
        self.cursor.rollback_found(self.attempts + 1);
    }

    /// True from when this reflector finds a rollback until [`relist`](Self::relist).
    pub(crate) fn has_found_rollback(&self) -> bool {
        self.cursor.has_found_rollback()
    }

    /// True while the cache may hold objects from before a rollback.
    pub(crate) fn awaits_relist(&self) -> bool {
        !self.cursor.is_trusted()
    }

    /// Carries out a decision of [`Rollbacks`].
    pub(crate) fn relist(&mut self, now: Time, relist: Relist) {
        let is_finder = self.cursor.take_found_rollback();
        if is_finder || relist == Relist::Finders || matches!(self.state, State::Idle | State::Stopped) {
            return;
        }
        self.cursor.require_latest();
        self.cursor.distrust_until(self.attempts + 1);
        if let Some(absence) = &mut self.presence.absence {
            absence.confirmed_at = None;
        }
        match &mut self.state {
            // The delay after a failure stays, because the server may have requested it.
            State::Backoff(backoff) if self.phase == Phase::Backoff => backoff.next = Next::List,
            State::Idle
            | State::Listing(_)
            | State::Streaming(_)
            | State::Opening(_)
            | State::Watching(_)
            | State::Probing(_)
            | State::Checking(_)
            | State::Backoff(_)
            | State::Stopped => {
                self.abandon();
                self.begin_list(now);
            }
        }
        self.check(now);
    }
}
