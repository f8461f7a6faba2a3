//! [`ProbeBudget`]: paces the version probes of all informers of a server after an outage.
//!
//! One broken HTTP/2 connection ends hundreds of watches. One informer that finds a restore makes all of them list, so few
//! have to probe at once. The others keep watching, for long enough to get a bookmark.

use crate::object::Version;
use crate::queue::limiter::{Bucket, Tokens};
use crate::time::{Duration, Time};

/// How many probes may start at once: enough for every informer of a usual operator.
const BURST: u32 = 20;

/// How long it takes to regain one probe.
const REFILL: Duration = Duration::from_secs(1);

/// A [`ProbeBudget`] behind a lock, for informers that have the same server and clock.
pub trait SharedProbeBudget: Send + Sync + core::panic::RefUnwindSafe {
    /// Calls [`ProbeBudget::try_start`].
    fn try_start(&self, now: Time, cursor: &Version) -> bool;
}

/// A token bucket for probes.
#[derive(Debug, Default)]
pub struct ProbeBudget {
    tokens: Tokens,
    /// The newest cursor that was checked since the budget was last whole.
    newest: Version,
}

impl ProbeBudget {
    /// Returns true if the informer at `cursor` may probe now.
    ///
    /// A restored server passes the newest cursor last, so a cursor that is newer than all checked ones may overdraw the
    /// budget by another burst.
    pub fn try_start(&mut self, now: Time, cursor: &Version) -> bool {
        let is_newest = self.tokens.full_at() <= now || self.newest.is_before(cursor);
        let burst = if is_newest { 2 * BURST } else { BURST };
        if !self.tokens.try_take(&Bucket::new(REFILL, burst), now) {
            return false;
        }
        if is_newest {
            self.newest = cursor.clone();
        }
        true
    }
}
