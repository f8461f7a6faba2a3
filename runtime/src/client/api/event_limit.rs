//! [`EventLimit`]: keeps one object from flooding the server with distinct Events, like client-go's spam filter.

use super::event::{Event, Regarding};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How many Events an object gets at once, and how often one more, as in client-go.
const BURST: u32 = 25;
const REFILL: Duration = Duration::from_secs(5 * 60);

/// With this many buckets, the fuller half is forgotten.
const MAX_BUCKETS: usize = 8192;

/// A token bucket for each object and event type, so that normal events cannot crowd out warnings.
#[derive(Default)]
pub(super) struct EventLimit {
    /// When each bucket will be full again.
    full_at: HashMap<(Regarding, &'static str), Instant>,
}

impl EventLimit {
    /// Frees the buckets that are full.
    pub(super) fn sweep(&mut self, now: Instant) {
        self.full_at.retain(|_, full_at| *full_at > now);
    }

    /// Takes a token for a new Event. Returns false if there is none.
    pub(super) fn admit(&mut self, event: &Event, now: Instant) -> bool {
        if self.full_at.len() >= MAX_BUCKETS {
            let mut times: Vec<_> = self.full_at.values().copied().collect();
            let median = *times.select_nth_unstable(MAX_BUCKETS / 2).1;
            self.full_at.retain(|_, full_at| *full_at > median);
        }
        let full_at = self.full_at.entry((event.regarding.clone(), event.type_)).or_insert(now);
        let debt = full_at.saturating_duration_since(now) + REFILL;
        let has_token = debt <= REFILL * BURST;
        if has_token {
            *full_at = now + debt;
        }
        has_token
    }
}
