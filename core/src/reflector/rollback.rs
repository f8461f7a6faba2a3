//! Makes all informers of a server list again when one of them finds a *rollback*: the server's versions went
//! backwards, as after a restore of etcd.
//!
//! The others cannot be left to find out for themselves. Their probes come later, and one whose version the restored
//! server has already passed never finds out. So the informers share a count of rollbacks, which the runtime stores,
//! and each has a count of its own in [`Rollbacks`]. The first row that applies decides:
//!
//! | An informer | Its own count | Which of its reflectors list |
//! |---|---|---|
//! | sees a shared count above its own | becomes the shared one | all |
//! | has found no rollback | stays | none |
//! | has found one, within its budget | rises by one, and so does the shared one | all |
//! | has found one, beyond its budget | stays | only those that have found it |
//!
//! Informers that find the same rollback at once raise the shared count to the same value, so each lists once. A list
//! that was sent because of a rollback does not count as finding another.

use super::backoff::Next;
use super::{Phase, Reflector, State};
use crate::queue::limiter::{Bucket, Tokens};
use crate::time::{Duration, Time};

/// How many times in a row one informer may raise the shared count. An aggregated server with its own versions may go
/// backwards all the time, and must not keep the other informers listing.
const BUDGET: Bucket = Bucket::new(Duration::from_secs(600), 3);

/// Which of an informer's reflectors list again. A multi-namespace informer has one for each namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relist {
    /// Those that have found a rollback. They are listing already.
    Finders,
    /// All of them.
    All,
}

/// One informer's count of rollbacks, and its budget for raising the shared count.
#[derive(Debug, Default)]
pub struct Rollbacks {
    count: u64,
    budget: Tokens,
}

impl Rollbacks {
    /// For how many rollbacks this informer has begun to list. Raise the shared count to it after each decision.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Follows the table of this module. `has_found` is true if this informer has found a rollback since the last call.
    pub fn decide(&mut self, now: Time, shared: u64, has_found: bool) -> Option<Relist> {
        if shared > self.count {
            self.count = shared;
            return Some(Relist::All);
        }
        if !has_found {
            return None;
        }
        if !self.budget.try_take(&BUDGET, now) {
            return Some(Relist::Finders);
        }
        self.count += 1;
        Some(Relist::All)
    }
}

impl Reflector {
    /// Records that this reflector has found a rollback: a probe, list, event or bookmark was older than its cursor.
    /// The next list reads the newest state, and trusts no cached version.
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

    /// Carries out a decision of [`Rollbacks`]. A reflector that has found the rollback itself is listing already.
    pub(crate) fn relist(&mut self, now: Time, relist: Relist) {
        let is_finder = self.cursor.take_found_rollback();
        if is_finder || relist == Relist::Finders || matches!(self.state, State::Idle | State::Stopped) {
            return;
        }
        self.cursor.require_latest();
        self.cursor.distrust_until(self.attempts + 1);
        // If the kind is optional and was not installed, the restored server may have it.
        if let Some(absence) = &mut self.presence.absence {
            absence.confirmed_at = None;
        }
        match &mut self.state {
            // The delay after a failure stays, because the server may have requested it. In any other phase, this
            // state is an ordinary pause, as between two polls.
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
